"""How far a search has come with its list of everyday faults, across seeds and jobs. Pure."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, Final

from harness.checkers.run.episode_facts import ENTRIES_BEGUN, ENTRIES_DONE, MESSAGES_TRIED

TRIES_MAX: Final = 5
"""An entry that is never completed must not keep the search from all other faults."""


class Checklist:
    """Hands out the `entries`, which are in their order.

    If it `is_repeatable`, what a seed gets does not depend on how many others run beside it.
    """

    def __init__(self, entries: Sequence[str], *, is_repeatable: bool) -> None:
        self._open = [*entries]
        self._is_repeatable = is_repeatable
        self._handed_out: set[str] = set()
        self._running: dict[int, Sequence[str]] = {}
        self._tries: Counter[str] = Counter()
        self._messages: defaultdict[str, set[str]] = defaultdict(set)

    def due(self) -> tuple[str, ...] | None:
        """Return the entries that the next seed may take; None if it must wait for results."""
        if self._is_repeatable:
            if fresh := tuple(one for one in self._open if one not in self._handed_out):
                return fresh
            if self._running:
                return None
        taken = {one for entries in self._running.values() for one in entries}
        left = [one for one in self._open if one not in taken and self._tries[one] < TRIES_MAX]
        return tuple(sorted(left, key=self._tries.__getitem__))

    def hand_out(self, number: int, entries: Sequence[str]) -> dict[str, tuple[str, ...]]:
        """Give `entries` to a seed. Return the kinds of message that each has had already."""
        self._running[number] = entries
        self._handed_out.update(entries)
        return {one: tuple(sorted(self._messages[one])) for one in entries if self._messages[one]}

    def learn(self, number: int, facts: Mapping[str, Any], *, is_judged: bool) -> None:
        """Take the `facts` of a seed. What it has not completed, or not judged, is due again."""
        begun = {*self._running.pop(number, ())[:1], *facts.get(ENTRIES_BEGUN, ())}
        self._tries.update(begun)
        self._handed_out |= begun
        if is_judged:
            self._open = [one for one in self._open if one not in facts.get(ENTRIES_DONE, ())]
            for entry, messages in facts.get(MESSAGES_TRIED, {}).items():
                self._messages[entry].update(messages)
