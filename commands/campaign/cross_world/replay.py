"""Run a failure of a stored run in another world, or search for it in simulation, and report
whether it fails alike.

`event_order` converts the run. Runs fail alike if the same checker reports the same anomaly after
the same crash point (`harness.records.failure_cause`); any other failure does not count.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.cross_world.similarity import main_events, similarity_of
from reprise.commands.campaign.project.copies import ProgramCopy, choose_copy
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.real_worlds import Say
from reprise.commands.campaign.run.replay import chosen_cause
from reprise.commands.campaign.search.attempt import Attempt, finish
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.single_run import prepare, run_seed
from reprise.harness.errors import RunStuck, UserMistake
from reprise.harness.records.failure_cause import Cause, causes_of, fails_for
from reprise.harness.run_result import Reproduction, Summary
from reprise.harness.scenario import Known, Scenario, load_scenario
from reprise.harness.store import RunFolder, Store, open_run


class NothingToReproduce(UserMistake):
    """The run has no failure to look for in another world."""


class FailureToReproduce(msgspec.Struct, frozen=True, kw_only=True):
    """A failure to reproduce in another world: its scenario there, the cause that must appear
    again, and the events of the first run.
    """

    run: str
    scenario: Scenario
    cause: Cause
    events: list[str]


def failure_for_world(
    folder: RunFolder,
    known: Known,
    world: str,
    copy: ProgramCopy | None = None,
    signature: str = "",
) -> FailureToReproduce:
    """Return the failure in `folder` as a scenario for `world`, after checking that `world`
    supports it.

    Raises NothingToReproduce, NotARunFolder, ScenarioError, HistoryDamaged, UnsupportedByWorld.
    """
    cause = chosen_cause(folder, signature)
    if cause is None:
        raise NothingToReproduce(
            f"{folder.path}: the run is not invalid; there is no failure to reproduce"
        )
    scenario = load_scenario(folder.read_scenario(), known)
    scenario = (copy or choose_copy(folder)).in_place(scenario, folder)
    subject = subject_of(scenario.system)
    converted = subject.repeating.in_world(folder, scenario, world)
    subject.check(converted)
    history, trace = folder.read_history().operations, folder.read_trace()
    return FailureToReproduce(
        run=str(folder.path), scenario=converted, cause=cause, events=main_events(history, trace)
    )


def reproduce_failure(
    failure: FailureToReproduce,
    store: Store,
    start_time: str,
    say: Say,
    reach: SshAccess | None = None,
) -> Reproduction:
    """Run `failure` once in the world of its scenario, store the run and return its summary. Raises
    RunFailed, UserMistake.

    In the summary ``again`` says whether the run failed alike, ``causes_there`` why it failed.
    """
    prepare(failure.scenario, say, reach)
    return _compared(failure, run_seed(failure.scenario, store, start_time, reach))


def search_reproduction(
    failure: FailureToReproduce,
    store: Store,
    start_time: str,
    *,
    seeds: int | None,
    budget_s: float | None,
    progress: Callable[[int], None],
) -> Reproduction:
    """Simulate `failure` with one seed after the other until a run fails alike, and store that run.

    Ends after `seeds` runs or `budget_s` seconds; only the first run is never cut off. Returns the
    summary of the run that failed alike, else of the first seed; its ``seeds`` is the number of
    runs.
    """
    began_s, end_s = time.monotonic(), math.inf

    def interrupt() -> None:
        if time.monotonic() >= end_s:
            raise OutOfTime

    tried, found = 0, False
    with suppress(OutOfTime):
        while not found and (seeds is None or tried < seeds):
            interrupt()
            found = _fails_alike(failure, tried, interrupt)
            tried += 1
            if tried == 1 and budget_s is not None:
                # One more run is made at the end, to be stored.
                end_s = began_s + budget_s - (time.monotonic() - began_s)
            progress(tried)
    seed = tried - 1 if found else 0
    summary = run_seed(_with_seed(failure.scenario, seed), store, start_time)
    return _compared(failure, summary).replace(seeds=tried)


def _fails_alike(failure: FailureToReproduce, seed: int, interrupt: Callable[[], None]) -> bool:
    try:
        finished = finish(Attempt(seed, _with_seed(failure.scenario, seed)), interrupt)
    except (RunStuck, UserMistake):
        return False
    return fails_for(failure.cause, finished.results, finished.history)


def _compared(failure: FailureToReproduce, summary: Summary) -> Reproduction:
    """Return the `summary` of a run with its comparison to the first run."""
    folder = open_run(Path(summary.run))
    history = folder.read_history().operations
    return Reproduction.of_run(
        summary,
        again=fails_for(failure.cause, summary, history),
        cause=failure.cause,
        causes_there=causes_of(summary),
        likeness=round(similarity_of(failure.events, main_events(history, folder.read_trace())), 3),
        carried_from=failure.run,
    )


def _with_seed(scenario: Scenario, seed: int) -> Scenario:
    return msgspec.structs.replace(scenario, seed=seed)
