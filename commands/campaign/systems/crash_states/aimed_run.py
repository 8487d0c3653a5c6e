"""The test of a fix for a failed crash state (the disks that a crash of all nodes could leave). The
run records the cluster's file operations again, and tries all crash states of the *stage* in which
the failure was, such as a failover.

A fix may prevent a state rather than survive it, so the stored state cannot tell. This run ends as
the state that has not passed, or else as the recorded run.
"""

from __future__ import annotations

import multiprocessing
import os
import secrets
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from contextlib import ExitStack, closing
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.disks.crash_images.image_files import remove
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import CONTROL, CauseAndAcceptance, RunRecord
from reprise.commands.campaign.judge.second_tries import after_second_try, needs_second_try
from reprise.commands.campaign.judge.verdict import SearchVerdict, judge
from reprise.commands.campaign.project.extensions import add_project, project_folders
from reprise.commands.campaign.run.cutting_off import cutting_off, is_cut
from reprise.commands.campaign.run.executor import STOP_S, Inline, Processes
from reprise.commands.campaign.run.interrupts import interruptible
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.stages import CHECKERS, report_stage
from reprise.commands.campaign.systems.crash_states.crash_variants import (
    VARIANTS,
    goal_of,
    is_aimed_at,
)
from reprise.commands.campaign.systems.crash_states.recorded_run import RecordedRun
from reprise.commands.campaign.systems.crash_states.recording import RecordingStage
from reprise.commands.campaign.systems.crash_states.resumed_run import is_worth_keeping, tried_state
from reprise.commands.campaign.systems.crash_states.states import StateOrder
from reprise.commands.campaign.systems.crash_states.survey import Survey
from reprise.commands.campaign.systems.execution import execute_system
from reprise.commands.campaign.systems.testbed import OF_REAL_RUNS
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.evidence import untested
from reprise.harness.checkers.run.cut_off import Unfinished
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.records.cause_groups import groups_of_run
from reprise.harness.records.cluster_states import STAGES_PASSED, StateCounts
from reprise.harness.scenario import Scenario, StateAim
from reprise.harness.store import RunFolder

_KEPT: Final = "kept-states"
"""Has their runs, until one of them takes the place of the recorded run."""


def execute_scenario(
    scenario: Scenario,
    folder: RunFolder,
    reach: SshAccess | None = None,
    system: System | None = None,
) -> Finished:
    """Like `execute_system`, with the crash states that `scenario` aims at."""
    aim = scenario.drawn.states
    if aim is None:
        return execute_system(scenario, folder, reach, system=system)
    recorded = RecordedRun(os.getpid())
    finished = recorded.execute(scenario, folder)
    if recorded.recording is None or finished.results.valid is not True:
        return finished
    survey, attempts = Survey(power=aim.loss != "kill"), list[RunRecord]()
    survey.take(recorded.recording)
    try:
        kept = _try_states(survey, aim, attempts, folder.path / _KEPT)
        verdict = judge(_goals_of(aim, survey, recorded.recording.stages), attempts)
        shown = next((attempt for attempt in attempts if _shows(attempt, aim)), verdict.first)
        if shown and shown.run and shown.outcome != "cut off" and shown.kind != CONTROL:
            _replace_files(folder.path, Path(shown.run))
            return kept[shown.run]
    finally:
        remove(str(folder.path / _KEPT))
    checker: Checker = StagePassed(aim.stage, verdict, survey.counts(attempts))
    # A state that was still under way may have been waiting for a node with the bug.
    results = recorded.judged_with(Unfinished("the time was up") if is_cut() else checker)
    seen = [*results.sightings, *(sighting for state in attempts for sighting in state.sightings)]
    if accepted := [sighting for sighting in dict.fromkeys(seen) if sighting.is_accepted]:
        results = results.replace(sightings=accepted)
        results = results.replace(accepted=groups_of_run(results, accepted=True))
    return replace(finished, results=results.replace(environment=finished.results.environment))


def _goals_of(aim: StateAim, survey: Survey, stages: Sequence[RecordingStage]) -> Goals:
    """The crash that has failed must pass. If a fix has changed its kind, it may be any other."""
    effects = next((stage.effects for stage in stages if stage.name == aim.stage), None)
    aimed = {goal_of(aim.kind, variant.name) for variant in VARIANTS if is_aimed_at(variant, aim)}
    needed = aimed.intersection(survey.newest) or survey.newest
    message = f"not each kind of crash in the stage {aim.stage!r} has passed"
    wanted = [
        replace(goal, if_missing=message) if goal.name in needed else goal for goal in survey.goals
    ]
    if effects is None:
        message = f"the stage {aim.stage!r} was not recorded to its end"
    elif missing := [effect for effect in aim.effects if effect not in effects]:
        message = f"the stage {aim.stage!r} took no effect: it had no {missing[0]}"
    elif wanted and not survey.is_blocked:
        return Goals(wanted=wanted)
    return Goals(wanted=[Goal(aim.stage, if_missing=message)])


class StagePassed:
    """Gives a run the verdict on the crash states of its `stage`. It must have tried all."""

    name = "crash states"
    traits = Traits(
        promise="none",
        ticks=(
            Tick(
                "crash states recovered",
                "{crash_states:state} of {crash_kinds:kind}",
                counter="crash_states",
            ),
        ),
    )

    def __init__(self, stage: str, verdict: SearchVerdict, counts: StateCounts) -> None:
        self._stage, self._verdict, self._counts = stage, verdict, counts

    def check(self, _run: Run) -> Verdict:
        """See `Checker`."""
        counts, verdict = self._counts, self._verdict
        facts = {"crash_states": counts.states - counts.accepted, "crash_kinds": counts.kinds_tried}
        if verdict.valid is True and not verdict.thin:
            return Verdict(valid=True, facts={**facts, STAGES_PASSED: {self._stage: 1}})
        tried = f"{counts.kinds_tried} of {counts.kinds} kinds of crash state were tried"
        return untested(self.name, facts, "; ".join([*verdict.reasons, tried, *counts.gaps]))


def _shows(state: RunRecord, aim: StateAim) -> bool:
    """Return whether it has a cause that is aimed at, accepted or not; without such, any."""
    if not aim.causes:
        return state.is_failure
    seen = {sighting.signature.words for sighting in state.sightings}
    return state.speaks_of_program and not seen.isdisjoint(aim.causes)


def _try_states(
    survey: Survey, aim: StateAim, attempts: list[RunRecord], base: Path
) -> dict[str, Finished]:
    """Add to `attempts` until one `_shows` the cause. Return the runs kept below `base`."""
    report_stage(CHECKERS, "trying the crash states")
    kept: dict[str, Finished] = {}
    # A worker of dask may not have processes of its own.
    is_worker = multiprocessing.current_process().daemon
    executor = Inline() if is_worker else Processes(0, [__name__, *OF_REAL_RUNS], reuse=False)

    def start(order: StateOrder, first: RunRecord | None = None) -> None:
        known = {seen for state in attempts for seen in state.seen}
        executor.start((order, first), partial(_try, order, known, base, project_folders()))

    with closing(executor), ExitStack() as cleanup:
        cleanup.callback(executor.stop, STOP_S)
        while not (is_cut() or any(_shows(attempt, aim) for attempt in attempts)):
            while executor.can_start_short_call() and (order := survey.next_order()):
                start(order)
            if not executor.running:
                break
            for ended in executor.wait():
                (order, first), (record, finished) = ended.task, ended.result()
                kept |= {record.run: finished} if finished else {}
                if first is None and needs_second_try(record):
                    start(order, record)
                    continue
                tries = [after_second_try(first, record), record] if first else [record]
                attempts += tries
                survey.learn(*tries)
    return kept


def _try(
    order: StateOrder, known: AbstractSet[CauseAndAcceptance], base: Path, project: list[str]
) -> tuple[RunRecord, Finished | None]:
    add_project(project)
    cut = cutting_off(inf, is_first=False, when_stopped=True)
    with cut, interruptible(), tried_state(order) as (record, keep):
        if not is_worth_keeping(record, known):
            return record, None
        (path := base / secrets.token_hex(8)).mkdir(parents=True)
        return replace(record, run=str(path)), keep(RunFolder(path))


def _replace_files(run: Path, other: Path) -> None:
    for entry in other.iterdir():
        remove(str(run / entry.name))
        entry.rename(run / entry.name)
