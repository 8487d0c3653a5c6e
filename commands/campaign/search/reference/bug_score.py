"""Measure how many of the seeded bugs are found: the regression test of the harness itself.

Each bug has a scenario and a number of seeds (`cluster.reference.bugs.bug.BugScenario`). It counts
as found when a run is invalid and one of the checkers that must catch this bug reports a violation;
a violation of another kind does not count.

A *blind* score uses a mixed search of the bug's workload instead, with nothing aimed at the bug.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from types import MappingProxyType
from typing import Any

import msgspec

from reprise.cluster.reference.bugs.bug import Bug, BugScenario
from reprise.cluster.reference.bugs.catalogue import get
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.executor import RemoteWorkers, executor_for
from reprise.commands.campaign.search.attempt import Attempt, finish
from reprise.commands.campaign.search.mode import MIXED, fresh_attempt
from reprise.harness.scenario import Scenario

BLIND_SEEDS = 200
"""How many seeds of the default search may look for a bug."""


class BugScore(msgspec.Struct, frozen=True, kw_only=True):
    """The result for one bug: `seeds` runs were made, the last with `seed`; `cpu_s` is the time of
    all together.
    """

    id: str
    found: bool
    seeds: int
    seed: int
    cpu_s: float
    checkers: tuple[str, ...] = ()
    """The checkers that caught the bug, of those that must."""
    what: str = ""
    """The first finding of these checkers."""


class Score(msgspec.Struct, frozen=True, kw_only=True):
    """The totals over `bugs`. Medians and worst values are over the bugs that were found, None if
    there are none.
    """

    total: int
    found: int
    median_seeds: float | None
    worst_seeds: int | None
    median_cpu_s: float | None
    worst_cpu_s: float | None
    cpu_s: float
    bugs: list[BugScore]


def scenario_of(bug: Bug, trigger: BugScenario, seed: int) -> Scenario:
    """Return the scenario that triggers `bug`, with `seed`."""
    plain = {name: getattr(trigger, name) for name in trigger.__struct_fields__ if name != "seeds"}
    return msgspec.convert({**msgspec.to_builtins(plain), "bug": bug.id, "seed": seed}, Scenario)


def search_bug(bug_id: str, budget_s: float | None) -> BugScore:
    """Run seeds until one of the right checkers finds the bug, or its seeds or `budget_s` seconds
    of CPU are used up.
    """
    bug = get(bug_id)
    trigger = bug.scenario
    if trigger is None:
        raise ValueError(f"{bug_id} has no scenario")
    return _search(bug, trigger.seeds, budget_s, lambda seed: scenario_of(bug, trigger, seed))


def search_blind(
    bug_id: str, budget_s: float | None, size: Mapping[str, Any] = MappingProxyType({})
) -> BugScore:
    """Run a mixed search of the bug's workload, with the `size` and first seed given, until one of
    the right checkers finds the bug, or `BLIND_SEEDS` or `budget_s` seconds of CPU are used up.
    """
    bug = get(bug_id)
    if bug.scenario is None:
        raise ValueError(f"{bug_id} has no workload")
    usual = Scenario(workload=bug.scenario.workload, bug=bug_id, **size)
    return _search(
        bug, BLIND_SEEDS, budget_s, lambda seed: fresh_attempt(usual, seed, MIXED).scenario
    )


def _search(
    bug: Bug, seeds: int, budget_s: float | None, scenario: Callable[[int], Scenario]
) -> BugScore:
    began_s = time.process_time()

    def interrupt() -> None:
        if budget_s is not None and time.process_time() - began_s >= budget_s:
            raise OutOfTime

    number = seed = 0
    for number in range(seeds):
        attempt = Attempt(number, scenario(number))
        seed = attempt.scenario.seed
        try:
            results = finish(attempt, interrupt).results
        except OutOfTime:
            break
        judged = results.checkers
        caught_by = tuple(
            name for name in bug.caught_by if name in judged and judged[name].valid is False
        )
        spent_s = time.process_time() - began_s
        if results.valid is False and caught_by:
            what = judged[caught_by[0]].evidence[0]["what"]
            return BugScore(
                id=bug.id,
                found=True,
                seeds=number + 1,
                seed=seed,
                cpu_s=spent_s,
                checkers=caught_by,
                what=what,
            )
        if budget_s is not None and spent_s >= budget_s:
            break
    spent_s = time.process_time() - began_s
    return BugScore(id=bug.id, found=False, seeds=number + 1, seed=seed, cpu_s=spent_s)


def score(
    bugs: Sequence[Bug],
    *,
    budget_s: float | None,
    jobs: int,
    progress: Callable[[BugScore], None],
    blind: Mapping[str, Any] | None = None,
    workers: RemoteWorkers | None = None,
) -> Score:
    """Search for each of `bugs` that has a scenario, `jobs` at a time or on `workers`; `progress`
    is called with each result. A `blind` score uses `search_blind`, with runs of this size.
    """
    wanted = [bug.id for bug in bugs if bug.scenario is not None]
    scores = []
    with closing(executor_for(jobs, workers, preload=[__name__])) as executor:
        for bug_score in executor.map(partial(_score_of, budget_s=budget_s, blind=blind), wanted):
            scores.append(bug_score)
            progress(bug_score)
    return _sum(scores)


def _score_of(bug_id: str, budget_s: float | None, blind: Mapping[str, Any] | None) -> BugScore:
    return search_bug(bug_id, budget_s) if blind is None else search_blind(bug_id, budget_s, blind)


def _sum(scores: list[BugScore]) -> Score:
    found = [bug for bug in scores if bug.found]
    return Score(
        total=len(scores),
        found=len(found),
        median_seeds=statistics.median(bug.seeds for bug in found) if found else None,
        worst_seeds=max((bug.seeds for bug in found), default=None),
        median_cpu_s=statistics.median(bug.cpu_s for bug in found) if found else None,
        worst_cpu_s=max((bug.cpu_s for bug in found), default=None),
        cpu_s=sum(bug.cpu_s for bug in scores),
        bugs=scores,
    )
