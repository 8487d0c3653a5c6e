"""The last steps of a test in any world: `judge_run` runs the checkers on the history and the
trace, and returns a `Finished` run with its verdict. `store_run` writes that to a run folder.

The checkers see the run as it was. A `Finished` run gets stored and shown, so it has no secrets.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from heapq import merge
from pathlib import Path
from types import MappingProxyType
from typing import Any, BinaryIO

import msgspec

from reprise.cluster.entry_writes import WritesByIncarnation
from reprise.cluster.ledger import LedgerPart
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.masking.recognition import is_generated
from reprise.cluster.masking.records import masked_record
from reprise.cluster.masking.written import without_passwords
from reprise.cluster.trace import Backtrace, Event, Fault, Reported
from reprise.cluster.worlds.masked_folder import mask_folder
from reprise.cluster.worlds.world import World
from reprise.commands.campaign.project.extensions import keep_files
from reprise.commands.campaign.project.keeping import UsedFiles, keep_project
from reprise.commands.campaign.project.masked_copies import is_closed
from reprise.commands.campaign.run.shared_plan import PlannedTest
from reprise.commands.campaign.run.stages import CHECKERS, report_stage
from reprise.harness.checkers.acceptance import EVERY_CAUSE, MASKED, Acceptance
from reprise.harness.checkers.checker import Checker, Run, Valid, Verdict
from reprise.harness.checkers.composition import compose_checkers
from reprise.harness.checkers.run.cut_off import Unfinished
from reprise.harness.checkers.run.fired_faults import fired_faults
from reprise.harness.checkers.traits import Traits
from reprise.harness.code_version import environment
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import Operation
from reprise.harness.history.stores import StoreThreads, history_of_store
from reprise.harness.records.armed_crashes import stacks_of_crashes
from reprise.harness.records.cause_groups import groups_of_run
from reprise.harness.records.explanation import (
    CodePlaces,
    CrashStack,
    StackFrame,
    add_to_explanation,
)
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.harness.store import RunFolder
from reprise.harness.verdict import Annotate, Explain, judge, results

__all__ = ["Finished", "environment", "final_state", "judge_run", "store_run", "store_stacks"]

_RECORDS = ("*.json", "*.jsonl", "activity.msgpack")
"""The files of a run that quote what programs have said."""


class Finished(msgspec.Struct, frozen=True, kw_only=True):
    """A run with its verdict. `results` is the content of results.json, `draws` that of
    the tape.
    """

    scenario: Scenario
    results: RunResult
    history: Sequence[Operation]
    trace: Sequence[Event]
    draws: dict[str, list[int]]
    replayable: bool = False
    """Whether ``reprise replay`` repeats it although it ran in real time."""
    cpu_parts: dict[str, float] = {}
    """The processor time of the other processes of a simulation, by what it was used for."""
    used: UsedFiles = UsedFiles()
    stores: tuple[StoreThreads, ...] = ()
    stacks: Sequence[CrashStack] | None = None
    """Those at its armed crashes, if they were taken."""
    places: CodePlaces | None = None


def judge_run(
    *,
    plan: PlannedTest,
    journal: HistoryJournal,
    trace: Sequence[Event],
    state: Mapping[str, Any],
    raft: Checker | None,
    draws: dict[str, list[int]],
    raft_events: Sequence[Reported] = (),
    ledgers: Mapping[str, Iterable[LedgerPart]] = MappingProxyType({}),
    entry_writes: WritesByIncarnation = MappingProxyType({}),
    unmet_faults: Sequence[Fault] = (),
    refused_disks: Mapping[str, Mapping[str, Any]] = MappingProxyType({}),
    acceptance: Acceptance | None = None,
    explain: Explain | None = None,
    annotate: Annotate | None = None,
    **about_the_run: Any,
) -> Finished:
    """Judge a finished run. `raft` checks the Raft invariants: during a simulated run, after a real
    one, and is None for other systems. `ledgers` are records of disks that outlive their world.
    """
    report_stage(CHECKERS, "checking the history")
    scenario = plan.scenario
    run = Run(
        nodes=plan.test.nodes,
        history=journal.operations,
        trace=trace,
        raft_events=raft_events,
        options=plan.test.options,
        final_state=state,
        ledgers=ledgers,
        entry_writes=entry_writes,
        unmet_faults=unmet_faults,
        refused_disks=refused_disks,
        is_cut_off=any(isinstance(checker, Unfinished) for checker in plan.test.checkers),
    )
    judgement = judge(
        compose_checkers([*plan.test.checkers, *([raft] if raft else ())], reserved=[MASKED]),
        run,
        stimuli=plan.test.stimuli,
        harness_facts=journal.facts,
        harness_error=masked(journal.first_error),
        acceptance=acceptance or Acceptance(scenario.accept),
        explain=explain,
        annotate=partial(_as_shown, annotate),
    )
    finished = Finished(
        scenario=_for_replays(scenario, judgement.valid),
        results=results(
            judgement,
            name=plan.test.name,
            workload=scenario.workload,
            world=scenario.world,
            seed=scenario.seed,
            nodes=list(plan.test.nodes),
            groups=scenario.groups,
            plan=plan.drawn,
            bug=scenario.bug,
            compat=scenario.compat,
            environment=environment(),
            notes=[[time_ns, masked(text)] for time_ns, text in journal.notes],
            faults_struck=masked_record(msgspec.to_builtins(fired_faults(run))),
            **about_the_run,
        ),
        history=masked_record(journal.operations),
        trace=masked_record(_as_stored(trace, raft_events)),
        draws=draws,
    )
    return _with_accepted(finished)


def _as_shown(annotate: Annotate | None, verdict: Verdict, traits: Traits) -> Verdict:
    """Mask a verdict before its findings get their signatures, which are stored and compared."""
    return masked_record(annotate(verdict, traits) if annotate else verdict)


def _as_stored(trace: Sequence[Event], raft_events: Sequence[Reported]) -> list[Event]:
    """A node's last line comes before its exit, which may have the same time."""
    events = [event for event in trace if type(event) is not Backtrace]
    return [*merge(raft_events, events, key=lambda event: event.at_ns)] if raft_events else events


def _for_replays(scenario: Scenario, valid: Valid) -> Scenario:
    """Return the scenario to store, from which replays and regression tests are made.

    After a fix, their crash point may never come again. An unknown run keeps ``must_strike``, so
    that its replay is the same.
    """
    return scenario if valid == "unknown" else msgspec.structs.replace(scenario, must_strike=False)


def _with_accepted(finished: Finished) -> Finished:
    """List the accepted causes in the results. A scenario that accepted every cause gets their
    entries instead, so that it repeats this run and yet fails for a new cause.
    """
    scenario, judged = finished.scenario, finished.results
    if accepted := groups_of_run(judged, accepted=True):
        judged = judged.replace(accepted=accepted)
    if EVERY_CAUSE in scenario.accept:
        entries = {*scenario.accept, *judged.accepted_entries} - {EVERY_CAUSE}
        scenario = msgspec.structs.replace(scenario, accept=sorted(entries))
    return msgspec.structs.replace(finished, scenario=scenario, results=judged)


async def final_state(world: World, groups: int) -> dict[str, dict[str, Any]]:
    """Return the live state of every node that still answers: node -> group -> state."""
    found: dict[str, dict[str, Any]] = {}
    for node in world.nodes:
        for group in range(groups):
            state = await world.inspect(node, group) if world.running(node) else None
            if state is not None:
                found.setdefault(node, {})[str(group)] = state
    return found


def store_run(finished: Finished, folder: RunFolder) -> None:
    """Write the run to `folder`. The results come last: a folder with results is complete.

    The disks of real nodes are removed if the run passed, unless its scenario keeps them.
    """
    folder.write_scenario(stored_text(finished.scenario))
    store_stacks(finished, folder)
    if finished.places:
        add_to_explanation(folder.path, places=finished.places)
    copies = finished.scenario.keep_program
    keep_files(folder, copies=copies)
    passed = finished.results.valid is True
    may_be_replayed = not passed or bool(finished.results.accepted)
    in_files = keep_project(
        finished.scenario, finished.used, folder, copies=copies and may_be_replayed
    )
    if not folder.history.exists():
        with folder.open_history() as file:
            _write_history(finished.history, file)
    for store in finished.stores if len(finished.stores) > 1 else ():
        path = history_of_store(folder.history, store.name)
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            _write_history(store.part_of(finished.history, places=False), file)
    folder.write_trace(finished.trace)
    folder.write_tape(finished.draws)
    folder.settle_disks(keep=finished.scenario.keep_disks or not passed)
    folder.write_results(finished.results)
    # Which files a run opens is known only now. Stars in JSON must not hit a name or a number.
    mask_folder(folder.path, in_files)
    mask_folder(folder.path, Secrets((*filter(is_generated, in_files.passwords),)), _RECORDS)
    if any(in_files):
        folder.sync()  # or a power loss would bring the secrets back


def stored_text(scenario: Scenario) -> str:
    """Return the TOML of `scenario` without the passwords in its options."""
    options = without_passwords(scenario.options)
    return dump_scenario(msgspec.structs.replace(scenario, options=options))


def _write_history(history: Sequence[Operation], file: BinaryIO) -> None:
    journal = HistoryJournal(file)
    for operation in history:
        journal.record(operation, operation.time_ns)
    journal.close()


def fact_total(value: Any) -> int:
    """Return a fact as a number; a table counts as its sum."""
    if isinstance(value, dict):
        return sum(fact_total(entry) for entry in value.values())
    return int(value) if isinstance(value, int) else 0


def store_stacks(finished: Finished, folder: RunFolder) -> None:
    """Store where a failed system stood at its crashes; `folder` has this run or an equal one."""
    is_real_crash = not finished.results.crash_state
    if finished.results.system and finished.results.valid is False and is_real_crash:
        stacks = stacks_of_crashes(finished.results, finished.trace, finished.stacks)
        stacks = tuple(_without_unkept_source(stack, finished.scenario, folder) for stack in stacks)
        add_to_explanation(folder.path, stacks=stacks)


def _without_unkept_source(stack: CrashStack, scenario: Scenario, run: RunFolder) -> CrashStack:
    """A stack quotes no file of which the run may keep no copy."""

    def stored(frame: StackFrame) -> StackFrame:
        file = Path(frame.file)
        if scenario.keep_program and not is_closed(file, file.parent, run.scenario):
            return frame
        return msgspec.structs.replace(frame, source="", excerpt=None)

    return msgspec.structs.replace(stack, frames=tuple(map(stored, stack.frames)))
