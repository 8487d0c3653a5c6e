"""`Tally`: what is kept of the *attempts* (the runs) of a search, in memory that does not grow with
their number. Pure.

Counts and facts are running sums. A whole record is kept only if it is the first with one of its
*traits*, such as a cause or a goal that it has covered. So the first attempt that shows something
is always among `Tally.records`, but these records say nothing about how many have shown it.

A new question about "the first seed that ..." needs its trait in `_traits_of_seed`, and one about
"how many" needs a sum.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable
from math import inf
from typing import Any, Final

import msgspec

from reprise.commands.campaign.judge.fact_sums import sum_facts
from reprise.commands.campaign.judge.fault_kinds import KindsTried
from reprise.commands.campaign.judge.run_record import (
    COUNTED,
    FAULT_ROUND,
    OF_RECORDINGS,
    AttemptOutcome,
    AttemptState,
    RunRecord,
)
from reprise.commands.campaign.run.outcome import fact_total
from reprise.harness.checkers.run.crash_facts import fired_kinds
from reprise.harness.checkers.signature import Cause

SEEDS_LISTED_MAX: Final = 1000
"""So many seeds that are not valid are named. Further ones are only counted."""


class Alike(msgspec.Struct):
    """So many `runs` besides the seeds differ from the `first` in nothing that a search reports."""

    first: RunRecord
    runs: int = 0


class PassedWaits(msgspec.Struct):
    """How many attempts have passed after a wait, and the longest of these waits."""

    runs: int = 0
    longest_s: float = 0.0


class Tally:
    """Adds up attempts. A *seed* is one that gives its seed a verdict."""

    def __init__(self, records: Iterable[RunRecord] = ()) -> None:
        self.ended: Counter[tuple[AttemptState, AttemptOutcome]] = Counter()
        self.waits: defaultdict[bool, PassedWaits] = defaultdict(PassedWaits)
        """By whether the attempts began from a crash in a recording."""
        self.slowest_start_s = 0.0
        self._others: dict[Hashable, Alike] = {}
        self.kinds = KindsTried()
        self.traceback_runs: dict[str, str] = {}
        """A traceback that the program has survived -> the first stored run that has it."""

        # All that follows is of the seeds alone. The facts include those of fault rounds.
        self.telling_seeds: list[RunRecord] = []
        """Each is the first with some trait."""
        self.seeds = self.not_valid = self.masked = self.checked_twice = 0
        self.first_not_valid: list[int] = []
        self.causes: Counter[Cause] = Counter()
        self.accepted: Counter[Cause] = Counter()
        self.seeds_with: Counter[str] = Counter()
        """Fact -> the number of seeds in which it was above zero."""
        self.opened: dict[int, int] = {}
        """The position of a seed -> how many cells it was the first to cover, if any."""
        self.cpu_s = 0.0
        self.cpu_parts: defaultdict[str, float] = defaultdict(float)
        self.passed_facts: dict[str, Any] = {}
        self._further_facts: dict[str, Any] = {}
        self._traits: defaultdict[Hashable, set[Hashable]] = defaultdict(set)
        self._longest_waits: list[RunRecord] = []
        for record in records:
            self.add(record)

    @property
    def others(self) -> list[Alike]:
        """The attempts that are no seeds, in the order in which they came."""
        return [*self._others.values()]

    @property
    def records(self) -> list[RunRecord]:
        """The whole records that are kept, the seeds first."""
        return [*self.telling_seeds, *(alike.first for alike in self.others)]

    @property
    def states_and_seeds(self) -> list[RunRecord]:
        """The `telling_seeds`, and a record for each attempt that began from a crash, so that these
        can be counted. Those that are alike share one.
        """
        return self.telling_seeds + [
            alike.first
            for alike in self.others
            if alike.first.kind in OF_RECORDINGS
            for _ in range(alike.runs)
        ]

    @property
    def facts(self) -> dict[str, Any]:
        """The sums of the facts of the seeds. Nothing has held through a masked one."""
        total: dict[str, Any] = {}
        sum_facts(total, self.passed_facts)
        sum_facts(total, self._further_facts)
        return total

    def count(self, state: AttemptState) -> int:
        """Return how many attempts have this state."""
        return sum(runs for (own, _), runs in self.ended.items() if own == state)

    def add(self, record: RunRecord) -> None:
        """Count one more attempt."""
        self.ended[record.state, record.outcome] += 1
        self.slowest_start_s = max(self.slowest_start_s, record.first_start_s)
        if record.outcome == "passed" and record.waited_s:
            waits = self.waits[record.kind in OF_RECORDINGS]
            waits.runs += 1
            waits.longest_s = max(waits.longest_s, record.waited_s)
        if record.state in (COUNTED, FAULT_ROUND):
            self.kinds.add(record)
        for traceback in record.tracebacks if record.run else ():
            self.traceback_runs.setdefault(traceback, record.run)
        if (record.state, record.outcome) == (FAULT_ROUND, "passed"):
            sum_facts(self.passed_facts, record.facts)
        if record.state == COUNTED:
            self._keep_if_telling(record)
            self._add_to_sums(record)
        else:
            self._others.setdefault(_likeness_of_other(record), Alike(record)).runs += 1

    def _keep_if_telling(self, seed: RunRecord) -> None:
        known, traits = self._traits[_ending_of(seed)], _traits_of_seed(seed)
        has_longest_wait = (
            seed.outcome == "unknown"
            and seed.waited_s > 0
            and not any(_is_as_stuck(other, seed) for other in self._longest_waits)
        )
        if has_longest_wait:
            self._longest_waits.append(seed)
        # One with goals was made for them. Such seeds are few, and their source reports on each.
        if seed.goals or has_longest_wait or not traits <= known:
            self.telling_seeds.append(seed)
            known |= traits

    def _add_to_sums(self, seed: RunRecord) -> None:
        if seed.opened:
            self.opened[self.seeds] = len(seed.opened)
        self.seeds += 1
        self.masked += seed.is_masked
        self.checked_twice += seed.checked
        if seed.valid is not True:
            self.not_valid += 1
            if self.not_valid <= SEEDS_LISTED_MAX:
                self.first_not_valid.append(seed.seed)
        self.causes.update(seed.causes)
        self.accepted.update(seed.accepted_causes)
        self.cpu_s += seed.cpu_s
        for name, seconds in seed.cpu_parts.items():
            self.cpu_parts[name] += seconds
        for name, value in seed.facts.items():
            self.seeds_with[name] += fact_total(value) > 0
        if not seed.is_masked:
            sum_facts(self.passed_facts if seed.valid is True else self._further_facts, seed.facts)


def _ending_of(seed: RunRecord) -> Hashable:
    """Return what two seeds must share before one can stand for a trait of the other."""
    return (
        seed.kind,
        seed.valid,
        seed.is_masked,
        seed.is_complete,
        seed.blocks_pass,
        bool(seed.run),
        bool(seed.accepted_causes),
    )


def _traits_of_seed(seed: RunRecord) -> set[Hashable]:
    has_faults = bool(fired_kinds(seed.facts))
    return {has_faults, *seed.covered, *seed.causes, *seed.sightings, *_kinds_of_sign(seed)}


def _likeness_of_other(record: RunRecord) -> Hashable:
    """Return all that a search reports of an attempt that is no seed, except for its seed."""
    return (
        _ending_of(record),
        record.state,
        record.run,
        record.spare_run,
        record.covered,
        record.goals,
        "" if record.signs and record.kind in OF_RECORDINGS else record.what,
        record.waited_out,
        record.causes,
        record.sightings,
        _kinds_of_sign(record),
        record.crash,
    )


def _kinds_of_sign(record: RunRecord) -> tuple[Hashable, ...]:
    return tuple(
        (sign.signature, sign.guarantee, sign.promise, sign.is_accepted, bool(sign.follows))
        for sign in record.signs
    )


def _is_as_stuck(one: RunRecord, other: RunRecord) -> bool:
    """Return whether `one` is suspect whenever `other` is, whatever the search sees later."""
    has_quicker_start = (one.first_start_s or inf) <= (other.first_start_s or inf)
    return has_quicker_start and one.waited_s >= other.waited_s
