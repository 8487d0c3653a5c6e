"""`Checklist`: hands out the *planned faults* of a search to its seeds, and tracks which were
tried.

A planned fault is a short script that a search wants to have run on a system, such as a power loss
of all nodes, or a crash at one fsync. The list grows as runs reveal *crash sites*, the file
operations and messages at which a program can be crashed. The progress carries over between seeds,
jobs and nights. Pure.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import deepcopy
from functools import cached_property
from itertools import islice
from math import inf
from typing import Any, Final

import msgspec

from reprise.cluster.node_names import OWN
from reprise.cluster.raft_events import KINDS
from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.judge.fact_sums import sum_facts
from reprise.commands.campaign.judge.goals import turn_by_age
from reprise.commands.campaign.judge.run_record import TRIAL, RunRecord
from reprise.commands.campaign.seeds.seed_plan import ListRank
from reprise.harness.checkers.run.episode_facts import (
    EVENTS_SEEN,
    MESSAGES_TRIED,
    PLANNED_BEGUN,
    PLANNED_DONE,
    PLANNED_FIRED,
    PLANNED_IN_PART,
    PLANNED_MISSED,
    PLANNED_WITHOUT_TARGET,
    SITES_SEEN,
)
from reprise.harness.planned_fault_names import (
    TRANSFER,
    EventSite,
    fault_and_site,
    target_and_fault,
)
from reprise.nemesis.episodes.listed_faults import FIRST_POWER_LOSS, fault_of, is_at_event
from reprise.nemesis.episodes.planned_fault_steps import AT_MESSAGE
from reprise.nemesis.episodes.planned_faults import SeenSites

TRIES_MAX: Final = 5
"""A planned fault that is never completed must not keep the search from all other faults."""
MISSES_MAX: Final = 2
"""Nor must one whose fault has no effect, or misses one of its rounds."""
EVENT_SEEDS_FOR_EACH_CORE: Final = 2
"""This is half of the runs that a search has at once."""
_KNOWN_SHARE: Final = 2 / 3
"""A repeatable seed knows the results of this share of the listed seeds before it. The share is
fixed so that ``--jobs`` changes nothing, and below 1 so that seeds can run in parallel.
"""
_UNKNOWN_MAX: Final = 256
"""But it lacks the results of no more than so many, since these wait in memory."""
AGES: Final = "nights since the last try"
"""The part of `ChecklistProgress` with the `Ages` of all kinds of goal."""
_TRIES: Final = "tries"
_ENDED_A_RUN: Final = "ended a run"
"""The planned faults during which a run has failed. Another try would meet the same bug."""
_TURNS: Final = "turns of the draws"
_OF_JUDGED_RUNS: Final = (
    PLANNED_BEGUN,
    PLANNED_DONE,
    PLANNED_MISSED,
    PLANNED_FIRED,
    PLANNED_IN_PART,
    PLANNED_WITHOUT_TARGET,
    MESSAGES_TRIED,
)

ChecklistProgress = Mapping[str, dict[str, Any]]
"""The sums of those facts that say what was seen and tried."""
Costs = Mapping[str, float]
"""Planned faults in their order, with the seconds that each takes."""


class _Turn(msgspec.Struct):
    """A seed with `planned_faults`, and its `progress` once it has ended."""

    planned_faults: Sequence[str]
    is_repeat: bool
    progress: ChecklistProgress | None = None


class Checklist:
    """Hands out the planned faults that `list_with` gives for the crash sites seen.

    If it `is_repeatable`, what a seed gets does not depend on how many others run beside it. It
    goes on from the progress of `earlier` searches.

    A planned crash at messages first gets a few kinds of message, so that it keeps no other planned
    fault waiting, and then a seed of its own for the rest. If the list has the first `rank` and
    there are several `cores`, it gets its own seed at once.
    """

    def __init__(
        self,
        list_with: Callable[[SeenSites], Costs],
        *,
        is_repeatable: bool,
        cores: int = 1,
        rank: ListRank = "usual",
        earlier: ChecklistProgress | None = None,
    ) -> None:
        self.rank = rank
        self._goes_first = rank == "first" and cores > 1 and not is_repeatable
        self._list_with, self._is_repeatable, self._cores = list_with, is_repeatable, cores
        self._earlier = earlier or {}
        self.is_of_a_night = earlier is not None
        self._progress = deepcopy({**self._earlier})
        # A planned fault that was tried and has no age counts as tried in the last night.
        done = self._earlier.get(PLANNED_DONE, ())
        tried = [fault for fault in done if _state(fault, self._earlier) == "tried"]
        tried = [fault for fault in tried if not _lacks_a_round(fault, self._earlier)]
        self.earlier_ages = dict.fromkeys(tried, 1) | self._progress.pop(AGES, {})
        self._turns: dict[int, _Turn] = {}
        """The seeds whose results do not count yet, by their number."""
        self._handed_out = 0
        self._unknown: deque[int] = deque()
        """The last seeds that got planned faults. No repeatable seed has waited for them yet."""
        self.failed: list[str] = []
        """The planned faults of the runs that were invalid. A fix must meet them again."""
        self._open_faults: Costs | None = None
        """Kept until a seed begins or ends, since a search asks for them several times a second."""
        self.is_repeating = False
        """Whether the planned faults that were last `due` have all had their turn."""

    @cached_property
    def is_empty(self) -> bool:
        """Whether the search has no planned faults."""
        return not self._list_with({})

    @property
    def has_open_faults(self) -> bool:
        """Whether a planned fault waits for a seed."""
        return bool(self._open())

    @property
    def has_seen_events(self) -> bool:
        """Whether a run has printed Raft events."""
        return EVENTS_SEEN in self._progress

    @property
    def awaited(self) -> list[int]:
        """The seeds whose results may leave planned faults open, or bring new ones."""
        return [number for number, turn in self._turns.items() if not turn.is_repeat]

    @property
    def needs_all_cores(self) -> bool:
        """Whether a further run would slow down a list that goes first."""
        return self._goes_first and len(self.awaited) >= self._cores

    def due(self, draw: Stream) -> Costs | None:
        """Return the planned faults that the next seed may take; None if it must wait for
        results.
        """
        if not (found := self.new_at_events()):
            if not self._take_known_share():
                return None
            if not (self._open() or self._take_results(self.awaited)):
                return None
            found = self.new_at_events() or self._open()
        if not self._has_core_for_events():
            found = {fault: found[fault] for fault in found if not is_at_event(fault)} or found
        self.is_repeating = not found
        if found:
            return found
        costs, failed = self._planned_faults(self._progress), self._progress.get(_ENDED_A_RUN, ())
        again = [fault for fault in costs if fault_of(fault) is not FIRST_POWER_LOSS]
        return _shuffled({fault: costs[fault] for fault in again if fault not in failed}, draw)

    def new_at_events(self) -> Costs:
        """Return the open crashes after events that have not had their chance, also on an earlier
        night. One that the end of its seed has cut short gets a second.
        """
        if not (self.has_seen_events and self._has_core_for_events()):
            return {}
        old = {*self._progress.get(PLANNED_MISSED, ()), *self.earlier_ages}
        old |= {fault for fault, tries in self._progress.get(_TRIES, {}).items() if tries > 1}
        new = {fault: cost_s for fault, cost_s in self._open().items() if fault not in old}
        return {fault: cost_s for fault, cost_s in new.items() if is_at_event(fault)}

    def hand_out(self, number: int, planned_faults: Sequence[str]) -> dict[str, tuple[str, ...]]:
        """Give `planned_faults` to a seed. Return the kinds of message that were tried, for each
        of them that now gets all its remaining ones.
        """
        self._turns[number], self._open_faults = _Turn(planned_faults, self.is_repeating), None
        self._handed_out += 1
        if self._is_repeatable:
            self._unknown.append(number)
        tried = self._progress.get(MESSAGES_TRIED, {})
        whole = [] if self.is_repeating else filter(self._fills_a_seed, planned_faults)
        return {fault: tuple(sorted(tried.get(fault, ()))) for fault in whole}

    def reserve(self, number: int, planned_faults: Sequence[str]) -> None:
        """Note that a seed has `planned_faults` anyway. No later seed waits for its result."""
        self._turns[number], self._open_faults = _Turn(planned_faults, is_repeat=False), None

    def learn(self, number: int, record: RunRecord) -> None:
        """Take the `record` of a seed. What it has not completed, or not judged, is due again."""
        if number not in self._turns:
            self.learn_events(record)
            return
        turn, facts = self._turns[number], record.facts
        begun = facts.get(PLANNED_BEGUN, {})
        names = (SITES_SEEN, EVENTS_SEEN, *(_OF_JUDGED_RUNS if record.is_judged else ()))
        progress = {name: facts[name] for name in names if name in facts}
        progress[_TRIES] = dict.fromkeys([*turn.planned_faults[:1], *begun], 1)
        if record.valid is False:
            self.failed += [fault for fault in begun if fault not in self.failed]
            progress[_ENDED_A_RUN] = dict.fromkeys([*begun][-1:], 1)
        turn.progress = progress
        if not self._is_repeatable:
            self._add(self._turns.pop(number).progress or {})

    def learn_events(self, record: RunRecord) -> None:
        """Take the kinds of event from a run without planned faults. A repeatable search takes only
        those of a trial, which it waits for: which seeds have ended depends on the number of jobs.
        """
        counts = EVENTS_SEEN in record.facts and (record.state == TRIAL or not self._is_repeatable)
        self._add({EVENTS_SEEN: record.facts[EVENTS_SEEN]} if counts else {})

    def learn_from_recording(self, turn: int, record: RunRecord) -> None:
        """Take the snapshot transfer of a recorded seed, if it had one with the draws of `turn`."""
        facts = record.facts
        if record.is_judged and facts.get(PLANNED_DONE):
            self._progress.setdefault(_TURNS, {TRANSFER: turn})
            names = [name for name in (SITES_SEEN, *_OF_JUDGED_RUNS) if name in facts]
            self._add({name: facts[name] for name in names})

    @property
    def transfer_turn(self) -> int:
        """The turn of the draws that have brought a transfer, or else the next to try."""
        missed = self._progress.get(PLANNED_MISSED, {})
        misses = sum(count for planned, count in missed.items() if _is_transfer(planned))
        return int(self._progress.get(_TURNS, {}).get(TRANSFER, misses))

    @property
    def kinds_of_event(self) -> frozenset[str]:
        """The kinds of Raft event that the system's own nodes have printed."""
        seen = self._progress.get(EVENTS_SEEN, {}).get(OWN, ())
        return frozenset(kind for kind in KINDS if str(EventSite(kind)) in seen)

    def _take_known_share(self) -> bool:
        """Let the results count that a repeatable seed knows; return whether they have all come."""
        unknown = min(self._handed_out - int(_KNOWN_SHARE * self._handed_out), _UNKNOWN_MAX)
        known = [*islice(self._unknown, max(0, len(self._unknown) - unknown))]
        if not self._take_results(known):
            return False
        for _ in known:
            self._unknown.popleft()
        return True

    def _take_results(self, numbers: Iterable[int]) -> bool:
        """Let the results of these seeds count, and return whether they have all come."""
        awaited = [earlier for earlier in numbers if earlier in self._turns]
        if any(self._turns[earlier].progress is None for earlier in awaited):
            return False
        for earlier in awaited:
            self._add(self._turns.pop(earlier).progress or {})
        return True

    def _add(self, progress: ChecklistProgress) -> None:
        sum_facts(self._progress, progress)
        self._open_faults = None

    def _planned_faults(self, progress: ChecklistProgress) -> Costs:
        seen = {**progress.get(SITES_SEEN, {})}
        for service, sites in progress.get(EVENTS_SEEN, {}).items():
            seen[service] = seen.get(service, {}) | sites
        return self._list_with(seen)

    def _open(self) -> Costs:
        if self._open_faults is None:
            self._open_faults = self._find_open()
        return self._open_faults

    def _find_open(self) -> Costs:
        """Return the planned faults that wait for a seed, the least recently tried first."""
        taken = {fault for turn in self._turns.values() for fault in turn.planned_faults}
        tries, costs = Counter(self._progress.get(_TRIES, {})), self._planned_faults(self._progress)
        left = [fault for fault in costs if fault not in taken and _may_come(fault, self._progress)]
        if not left:  # what earlier nights have done comes before what this one has
            before = self._earlier.get(_TRIES, {})
            old = [fault for fault in costs if fault in self.earlier_ages and fault not in taken]
            left = [fault for fault in old if tries[fault] == before.get(fault, 0)]
        # Many planned faults are known only after a transfer, so its next try does not wait.
        left.sort(key=lambda planned: 0 if _is_transfer(planned) else tries[planned])
        left.sort(key=lambda planned: turn_by_age(planned, self.earlier_ages))
        # This planned fault begins its seed. If it fails for an accepted cause, no other gets its
        # turn.
        alone = {fault for fault in left if tries[fault] and fault_of(fault) is FIRST_POWER_LOSS}
        return {
            fault: inf if fault in alone or self._fills_a_seed(fault) else costs[fault]
            for fault in left
        }

    def _has_core_for_events(self) -> bool:
        """The others keep the rest of the list and random episodes going."""
        turns = self._turns.values()
        busy = sum(any(map(is_at_event, turn.planned_faults)) for turn in turns)
        return self._is_repeatable or busy < EVENT_SEEDS_FOR_EACH_CORE * self._cores

    def _fills_a_seed(self, planned: str) -> bool:
        is_begun = planned in self._progress.get(MESSAGES_TRIED, ())
        fault = fault_of(planned)
        return is_begun or (self._goes_first and fault is not None and AT_MESSAGE in fault.needs)

    def _all_progress(self) -> ChecklistProgress:
        progress = deepcopy(self._progress)
        for turn in self._turns.values():
            sum_facts(progress, turn.progress or {})
        return progress

    def wanted(self) -> Costs:
        """Return the list as all results show it, without what more time would not bring."""
        progress = self._all_progress()
        return {
            planned: cost_s
            for planned, cost_s in self._planned_faults(progress).items()
            if _state(planned, progress) != "no effect"
            and _state(planned, self._earlier) != "nothing to strike"
            and not (_lacks_a_round(planned, progress) and _is_settled(planned, progress))
        }

    def tried_now(self) -> list[str]:
        """Return the planned faults that have taken effect in this search."""
        progress = self._all_progress()
        done = progress.get(PLANNED_DONE, {})
        new = [fault for fault in done if done[fault] > _count(self._earlier, PLANNED_DONE, fault)]
        tried = [fault for fault in new if _state(fault, progress) == "tried"]
        return [fault for fault in tried if not _lacks_a_round(fault, progress)]

    def table(self) -> dict[str, dict[str, str]]:
        """Return how far each planned fault has come, see `Summary.everyday`."""
        progress, table = self._all_progress(), dict[str, dict[str, str]]()
        earlier = self.earlier_ages.keys() - self.tried_now()
        for planned in self._planned_faults(progress):
            state = _state(planned, progress)
            target, fault = target_and_fault(planned)
            is_earlier = planned in earlier and state in ("tried", "in part", "not yet")
            if _lacks_a_round(planned, progress):
                state = "in part"
            elif is_earlier:
                state = "tried earlier"
            table.setdefault(target, {})[fault] = state
        return table

    def for_next_search(self) -> ChecklistProgress:
        """Return where the next search goes on. After the last planned fault it begins anew, so
        that the crash sites of an earlier build are forgotten.
        """
        progress = {**self._all_progress()}
        progress.pop(_ENDED_A_RUN, None)
        for planned in self.failed:
            for fact in (PLANNED_DONE, PLANNED_IN_PART):
                progress.get(fact, {}).pop(planned, None)
        return (
            progress
            if any(_may_come(fault, progress) for fault in self._planned_faults(progress))
            else {}
        )


def _is_transfer(planned: str) -> bool:
    return target_and_fault(planned)[1] == TRANSFER


def _count(progress: ChecklistProgress, fact: str, planned: str) -> int:
    return int(progress.get(fact, {}).get(planned, 0))


def _is_settled(planned: str, progress: ChecklistProgress) -> bool:
    """Return whether a planned fault is done, or more time would not bring its effect."""
    done, in_part = (_count(progress, fact, planned) for fact in (PLANNED_DONE, PLANNED_IN_PART))
    return done > in_part or _count(progress, PLANNED_MISSED, planned) + in_part >= MISSES_MAX


def _lacks_a_round(planned: str, progress: ChecklistProgress) -> bool:
    """Return whether a planned fault is done, but never with an effect in each of its rounds."""
    return 0 < _count(progress, PLANNED_DONE, planned) <= _count(progress, PLANNED_IN_PART, planned)


def _may_come(planned: str, progress: ChecklistProgress) -> bool:
    if _is_settled(planned, progress) or _count(progress, _ENDED_A_RUN, planned):
        return False
    return _count(progress, _TRIES, planned) < TRIES_MAX


def _state(planned: str, progress: ChecklistProgress) -> str:
    done, fired, missed = (
        _count(progress, fact, planned) for fact in (PLANNED_DONE, PLANNED_FIRED, PLANNED_MISSED)
    )
    if done > _count(progress, PLANNED_WITHOUT_TARGET, planned) or (done and fired):
        return "tried"
    if _is_settled(planned, progress):
        return "no effect" if missed else "nothing to strike"
    if not _may_come(planned, progress):
        return "never completed"
    return "in part" if fired else "not yet"


def _shuffled(costs: Costs, draw: Stream) -> Costs:
    """Return `costs` in a random order that does not favour faults with many crash sites."""

    def without_site(planned: str) -> tuple[str, str]:
        target, fault = target_and_fault(planned)
        return target, fault_and_site(fault)[0]

    site_counts = Counter(map(without_site, costs))
    order = sorted(costs, key=lambda fault: draw.fraction() * site_counts[without_site(fault)])
    return {fault: costs[fault] for fault in order}
