"""The search loop: run seeds of one scenario until enough runs are made, the budget is used up, or
a run is invalid.

Run number n has the scenario's seed plus n. A run whose verdict is unknown proved nothing: it is
counted, and the search goes on. `commands.campaign.search.accounts` has the runs beside the seeds.

A *wide* search also draws the settings that nobody chose
(`commands.campaign.seeds.swarm_config`); a *steered* one repeats and varies runs that reached rare
situations (`commands.campaign.search.steering`), and its attempts depend on its first seed only.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Sequence
from collections.abc import Set as AbstractSet
from contextlib import closing
from math import inf
from typing import Any

import msgspec

from cluster.reference.old_fields import OldFields
from cluster.worlds.tape import Tape
from commands.campaign.run.places import Say, ignore
from commands.campaign.run.worker_process import Workers, noted_interrupts
from commands.campaign.search.accounts import is_stuck, kind_of
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import budget_from
from commands.campaign.search.joint_workloads import WorkloadTurns
from commands.campaign.search.parallel_runs import SeedRunner
from commands.campaign.search.run_brief import (
    CUT_OFF,
    LATE,
    NOT_STARTED,
    TRIAL,
    UNCHECKED,
    AttemptResult,
    RunBrief,
)
from commands.campaign.search.simulated_runs import SimulatedRuns
from commands.campaign.search.steering import Steering
from commands.campaign.seeds.kinds_of_run import CRASH, FULL_SPEED, QUIET
from commands.campaign.seeds.seed_plan import Place, plan_trial
from commands.campaign.subjects.catalogue import subject_of
from harness.checkers.checker import Valid
from harness.checkers.run.episode_facts import LAST_EPISODE
from harness.records.cause_groups import CAUSES_KEPT_MAX, Group, grouped
from harness.records.coverage import Cell
from harness.scenario import Scenario, workloads_in

SELF_CHECK_SHARE = 0.01
"""Fraction of the runs that are carried out twice."""
UNKNOWN_SHARE_MAX = 0.01
"""Fraction of runs that may prove nothing in a valid search."""
_NOT_SUMMED = ("latency_ns", "ok_fraction", LAST_EPISODE)


class SearchMode(msgspec.Struct, metaclass=OldFields, frozen=True, kw_only=True):
    """How a search chooses and checks its runs.

    `chosen` are the fields of the scenario that the user set; a `wide` search draws the others.
    With `profiles` each seed draws one of `commands.campaign.seeds.profiles`, unless the scenario
    names its faults. `self_check` is the fraction of runs that are carried out twice. Seeds take
    turns at the `workloads`, if there are any, in place of the scenario's. For `is_long` see
    `Place`.
    """

    steered: bool = False
    wide: bool = False
    profiles: bool = False
    chosen: AbstractSet[str] = frozenset()
    self_check: float = SELF_CHECK_SHARE
    workloads: tuple[str, ...] = ()
    is_long: bool = False
    said = property(lambda self: self.chosen)  # its old name


PLAIN = SearchMode()
"""Run the scenario as it is, seed after seed."""

MIXED = SearchMode(profiles=True)
"""Let each seed draw a profile of faults."""


class SearchState(msgspec.Struct, frozen=True):
    """The state of a search that can be killed at any time and continue in another process:
    finished runs and the time used.

    `remember(brief, spent_s)` is called after each further run; `spent_s` counts the seconds of all
    processes so far.
    """

    briefs: Sequence[RunBrief]
    spent_s: float
    remember: Callable[[RunBrief, float], None]


NOTHING_YET = SearchState((), 0.0, ignore)
"""The memory of a new search."""


class Search(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a search.

    `briefs` has a run for each seed, `aside` all others. `valid` is explained in `verdict_of`; but
    a run that was stuck when it was cut off, or that did not start, lets no search pass. `facts`
    are summed over the seeds. `first` is the first seed with the verdict of the search, if that is
    not valid. `interrupted` says whether the user ended the search.
    """

    valid: Valid
    briefs: list[RunBrief]
    aside: list[RunBrief] = []
    lost: AttemptResult | None = None
    """The run that did not start, and so ended the search."""
    facts: dict[str, Any]
    seeds_with: dict[str, int]
    """Fact -> number of runs in which it was above zero."""
    first: RunBrief | None
    causes: list[Group]
    cells: dict[Cell, int]
    """Cell -> number of runs that reached it."""
    passed: dict[str, dict[str, Any]] = {}
    """Workload -> the checkers' verdicts on its newest run that passed."""
    workloads: dict[int, str] = {}
    """The number of a seed -> the workload whose turn it was, if they take turns."""
    owed: list[str] = []
    """Workloads that still need a seed before the search may pass."""
    wall_s: float
    cpu_s: float
    interrupted: bool


class _Progress:
    """The runs made so far; decides on the next one."""

    def __init__(
        self, scenario: Scenario, seeds: int | None, mode: SearchMode, memory: SearchState, say: Say
    ) -> None:
        self._scenario, self._mode, self._say = scenario, mode, say
        self.briefs = [brief for brief in memory.briefs if not brief.aside]
        self.aside = [brief for brief in memory.briefs if brief.aside]
        # Seeds that were cut off have no verdict.
        done = max([len(self.briefs), *(one.seed - scenario.seed + 1 for one in self.briefs)])
        self.passed: dict[str, dict[str, Any]] = {}
        self.failed = sum(brief.valid is not True for brief in self.briefs)
        self.stops = any(brief.valid is False for brief in self.briefs)
        self.lost: AttemptResult | None = None
        self._causes = {brief.cause for brief in self.briefs if brief.cause}
        self._kept = Counter(brief.valid for brief in self.briefs if brief.run)
        self._examples = {kind_of(brief) for brief in self.aside if brief.run}
        self.steering = Steering(Tape(scenario.seed + done).stream("steering"))
        for number, brief in enumerate(self.briefs):
            self.steering.remember(number, brief.opened)
        self._number = done
        self._seeds = inf if seeds is None else seeds
        self._turns = WorkloadTurns(mode.workloads, scenario.system)
        self._kinds: list[str] = []
        self._trials: list[str] = []
        self.workloads: dict[int, str] = {}

    def decide(self, left_s: float = inf) -> Attempt | None:
        """See `Decide`."""
        if self._number >= self._seeds:
            return None
        workload = self._turns.workload(self._number)
        given = msgspec.structs.replace(
            self._scenario, workload=workload or self._scenario.workload
        )
        fresh = fresh_attempt(given, self._number, self._mode, left_s)
        if fresh.scenario.time_limit_s > left_s and not fresh.is_first:
            return None
        if fresh.scenario.workload == self._turns.untried:
            if workload in self._trials:
                return None
            self._trials.append(workload)
            return Attempt(-len(self._trials), plan_trial(given))
        if workload:
            self.workloads[self._number] = workload
        self._number += 1
        return self.steering.attempt(fresh) if self._mode.steered else fresh

    def take(
        self,
        reached: AttemptResult,
        runner: SeedRunner,
        keep: Callable[[Attempt], str],
        *,
        is_early: bool,
    ) -> RunBrief:
        """Record any result and return its brief; `is_early` says that the search has stopped
        before the end of its budget.
        """
        if reached.brief.aside == TRIAL:
            return self._take_trial(reached, runner)
        if reached.attempt.is_trial and reached.brief.is_failure:
            self._turns.learn(reached.brief.valid, reached.checkers, self._number)
        is_cut = reached.brief.aside in (CUT_OFF, UNCHECKED)
        if is_cut and not is_early and self._must_count(reached):
            reached = reached.with_brief(aside="", run=runner.keep_aside(reached))
        # The seeds of a simulated search must not depend on how far its workers were ahead.
        is_ahead = is_early and runner.is_exact and (self.stops or reached.brief.valid is not False)
        if is_ahead and not reached.brief.aside:
            reached = reached.with_brief(aside=LATE)
        if not reached.brief.aside:
            return self._record(reached, keep)
        keeps = not is_early or (bool(self.briefs) and not runner.is_exact)
        return self._set_aside(reached, runner, keeps=keeps)

    def _take_trial(self, trial: AttemptResult, runner: SeedRunner) -> RunBrief:
        if (
            apart := self._turns.learn(trial.brief.valid, trial.checkers, self._number)
        ) and not self.stops:
            self._say(
                f"seeds of their own for {', '.join(apart)}: a trial of "
                f"{trial.attempt.scenario.workload} without faults did not pass; "
                "perhaps they share keys or a table, or need more time"
            )
        return self._set_aside(trial, runner, keeps=bool(apart))

    def owed(self) -> list[str]:
        """Return the workloads without which the search cannot pass: those that a trial found
        invalid, and those of the first seed if only kinds of run with one workload have ended.
        """
        needed = {*self._turns.suspects}
        if sum(kind in (CRASH, FULL_SPEED, QUIET) for kind in self._kinds) == len(self.briefs):
            needed.update(workloads_in(self.workloads.get(0, self._scenario.workload)))
        return sorted(needed.difference(*map(workloads_in, self.passed)))

    def _must_count(self, cut: AttemptResult) -> bool:
        """Return whether a run that the budget cut off counts as an unknown seed: it was stuck, or
        it is the first and no other has a verdict.
        """
        is_only = not self.briefs and cut.attempt.is_first
        return is_only or is_stuck(cut.brief, [*self.briefs, *self.aside])

    def _set_aside(self, reached: AttemptResult, runner: SeedRunner, *, keeps: bool) -> RunBrief:
        """Record a run that gives its seed no verdict, and return its brief. If the search `keeps`
        examples, the first of its kind is one.
        """
        kind, run = kind_of(reached.brief), ""
        if keeps and kind not in self._examples and len(self._examples) < CAUSES_KEPT_MAX:
            run = runner.keep_aside(reached)
            self._examples.add(kind)
        else:
            runner.drop(reached)
        if reached.brief.aside == NOT_STARTED:
            self.lost = self.lost or reached
        self.aside.append(msgspec.structs.replace(reached.brief, run=run, facts={}))
        return self.aside[-1]

    def _record(self, reached: AttemptResult, keep: Callable[[Attempt], str]) -> RunBrief:
        """Record the verdict of a seed and return its brief. The first run of each cause is
        stored, unless it already is.
        """
        attempt, brief = reached.attempt, reached.brief
        plan = reached.plan if brief.valid is True else None
        opened = tuple(self.steering.took(attempt, reached.cells, plan))
        brief = msgspec.structs.replace(brief, opened=opened)
        if brief.cause:
            self.failed += 1
            is_new = not brief.run and brief.cause not in self._causes
            if is_new and self._kept[brief.valid] < CAUSES_KEPT_MAX:
                brief = msgspec.structs.replace(brief, run=keep(attempt))
                self._kept[brief.valid] += 1
            self._causes.add(brief.cause)
        if brief.valid is True:
            self._kinds.append(attempt.scenario.kind)
            self.passed[attempt.scenario.workload] = reached.checkers
        self.stops = self.stops or brief.valid is False
        self.briefs.append(brief)
        return brief


def fresh_attempt(
    scenario: Scenario, number: int, mode: SearchMode, left_s: float = inf
) -> Attempt:
    """Return run `number` of a search of `scenario` that is not steered."""
    plan = msgspec.structs.replace(scenario, seed=scenario.seed + number)
    if mode.wide or mode.profiles:
        place = Place(number, left_s, mode.is_long)
        plan = subject_of(plan.system).searching.plan_seed(plan, mode.chosen, place, wide=mode.wide)
    return Attempt(number, plan, may_be_longer=mode.profiles and "time_limit_s" not in mode.chosen)


def search(
    scenario: Scenario,
    *,
    seeds: int | None,
    budget_s: float | None,
    jobs: int,
    stop_at_first: bool,
    progress: Callable[[int, int], None],
    keep: Callable[[Attempt], str],
    mode: SearchMode = PLAIN,
    memory: SearchState = NOTHING_YET,
    workers: Workers | None = None,
    runner: SeedRunner | None = None,
    say: Say = ignore,
) -> Search:
    """Run until `seeds` runs are made, `budget_s` seconds have passed, or a run is invalid.

    A run whose nodes do not start ends it too.

    `progress(done, not_valid)` is called after each run, `keep(attempt)` for the first run of each
    cause; it returns the run's folder. With a `memory` an earlier search continues. `workers`
    replace the `jobs` processes of this machine. The `runner` runs the seeds, by default in
    simulation. Ctrl-C ends the search; the result covers the runs made so far, if there are any.
    Raises NotDeterministic, WorkerDied, and the errors of an invalid plan.
    """
    began_s = time.monotonic() - memory.spent_s
    budget = budget_from(time.time(), budget_s, memory.spent_s)
    runs = _Progress(scenario, seeds, mode, memory, say)
    runner = runner or SimulatedRuns(
        self_check=mode.self_check, steered=mode.steered, stop_at_first=stop_at_first
    )

    def take(reached: AttemptResult, *, is_early: bool) -> None:
        brief = runs.take(reached, runner, keep, is_early=is_early)
        memory.remember(brief, time.monotonic() - began_s)
        if not brief.aside:
            progress(len(runs.briefs), runs.failed)
            runner.settle(runs.briefs)

    def is_stopped() -> bool:
        return interrupted or runs.lost is not None or (runs.stops and stop_at_first)

    interrupted = False
    was_over = is_stopped() or (bool(runs.briefs) and time.time() >= budget.end_s)
    results = runner.results(runs.decide, jobs, budget, workers)
    try:
        # Runs in real time need Python's own handler, which their event loops replace.
        with noted_interrupts(wanted=runner.is_exact) as noted, closing(results):
            for reached in () if was_over else results:
                take(reached, is_early=False)
                interrupted = bool(noted)
                if is_stopped():
                    break
    except KeyboardInterrupt:
        interrupted = True
    except Exception:
        _drop_those_aside(runner)
        raise
    is_early = is_stopped()
    for reached in sorted(runner.late, key=lambda one: bool(one.brief.aside)):
        take(reached, is_early=is_early)
    if interrupted and not runs.briefs:
        raise KeyboardInterrupt
    return _summed(runs, time.monotonic() - began_s, interrupted=interrupted)


def _drop_those_aside(runner: SeedRunner) -> None:
    """Remove the runs that an error of the search has cut off: no summary could name them."""
    for reached in runner.late:
        if reached.brief.aside:
            runner.drop(reached)


def verdict_of(verdicts: Sequence[Valid]) -> Valid:
    """Return the verdict of a search: invalid if a run is, ``unknown`` if more than
    `UNKNOWN_SHARE_MAX` of the runs proved nothing.
    """
    if False in verdicts:
        return False
    unknown = sum(valid == "unknown" for valid in verdicts)
    return "unknown" if unknown > UNKNOWN_SHARE_MAX * len(verdicts) else True


def _summed(runs: _Progress, wall_s: float, *, interrupted: bool) -> Search:
    briefs = runs.briefs
    valid = verdict_of([brief.valid for brief in briefs])
    stuck = [
        one for one in briefs if one.valid == "unknown" and is_stuck(one, [*briefs, *runs.aside])
    ]
    if valid is True and (stuck or runs.lost or not briefs):
        valid = "unknown"
    alike = [brief for brief in [*stuck, *briefs] if valid is not True and brief.valid == valid]
    facts: dict[str, Any] = {}
    seeds_with: dict[str, int] = {}
    for brief in briefs:
        sum_facts(facts, brief.facts)
        for name, value in brief.facts.items():
            seeds_with[name] = seeds_with.get(name, 0) + (fact_total(value) > 0)
    return Search(
        valid=valid,
        briefs=briefs,
        aside=runs.aside,
        lost=runs.lost,
        facts=facts,
        seeds_with=seeds_with,
        first=next(iter(alike), None),
        causes=grouped(briefs),
        cells=runs.steering.runs_by_cell(),
        passed=runs.passed,
        owed=runs.owed(),
        workloads=runs.workloads,
        wall_s=wall_s,
        cpu_s=sum(brief.cpu_s for brief in briefs),
        interrupted=interrupted,
    )


def sum_facts(total: dict[str, Any], facts: dict[str, Any]) -> None:
    """Add `facts` to `total`, tables entry by entry; skip facts that cannot be summed."""
    for name, value in facts.items():
        if name in _NOT_SUMMED or isinstance(value, str | float | list):
            continue
        if isinstance(value, dict):
            sum_facts(total.setdefault(name, {}), value)
        else:
            total[name] = total.get(name, 0) + int(value)


def fact_total(value: Any) -> int:
    """Return a fact as a number; a table counts as its sum."""
    if isinstance(value, dict):
        return sum(fact_total(entry) for entry in value.values())
    return int(value) if isinstance(value, int) else 0
