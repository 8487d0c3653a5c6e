"""Tries crash states, equal ones once, and keeps the failures. Pure: the check is handed in."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator

from cluster.worlds.host.crash_images.losses import CrashState, image_of
from cluster.worlds.host.crash_images.replayed_disk import ReplayedDisk
from commands.campaign.explore.crash_states import Candidate, kills_among

Check = Callable[[Iterator[CrashState]], Iterator[tuple[CrashState, str]]]
"""Yields each state with what is wrong with it, or ``""``, in any order."""

_Key = tuple[int, int]
_OVERDUE_MAX = 100
"""So many states that were tried are still passed over at the end: they may be the last ones."""


class CheckedStates:
    """The states of `disk` that were tried. Two are equal if image and output are."""

    def __init__(self, disk: ReplayedDisk, check: Check, *, only_kills: bool = False) -> None:
        self.disk, self._only_kills = disk, only_kills
        self.tried: Counter[str] = Counter()
        self.failures: list[tuple[CrashState, str]] = []
        self.passed: list[Candidate] = []
        """Those with at most one loss."""
        self._check = check
        self._symptoms: dict[_Key, str] = {}

    def try_all(self, candidates: Iterable[Candidate], go_on: Callable[[], bool]) -> bool:
        """Try the `candidates` as long as `go_on` says so; return whether all were tried."""
        waiting: dict[CrashState, tuple[_Key, str]] = {}
        complete = True

        def new_states() -> Iterator[CrashState]:
            nonlocal complete
            overdue = 0
            for kind, state in kills_among(candidates) if self._only_kills else candidates:
                key = self._key(state)
                is_new = key not in self._symptoms and all(key != k for k, _ in waiting.values())
                if not go_on() and (is_new or (overdue := overdue + 1) > _OVERDUE_MAX):
                    complete = False
                    return
                if is_new:
                    waiting[state] = (key, kind)
                    yield state

        for state, symptom in self._check(new_states()):
            key, kind = waiting.pop(state)
            self._symptoms[key] = symptom
            self.tried[kind] += 1
            if symptom:
                self.failures.append((state, symptom))
            elif len(state.lost) <= 1:
                self.passed.append((kind, state))
        return complete

    def count_different(self, candidates: Iterable[Candidate]) -> int:
        """Return how many different states there are among `candidates`."""
        return len({self._key(state) for _, state in candidates})

    def known(self, state: CrashState) -> str:
        """Return what is wrong with `state`; ``""`` also if it was not tried."""
        return self._symptoms.get(self._key(state), "")

    def has_passed(self, state: CrashState) -> bool:
        """Return whether `state` was tried, and nothing is wrong with it."""
        return self._symptoms.get(self._key(state)) == ""

    def symptom(self, state: CrashState) -> str:
        """Return what is wrong with `state`, or ``""``. A check for this is not counted."""
        if (key := self._key(state)) not in self._symptoms:
            [(_, self._symptoms[key])] = self._check(iter([state]))
        return self._symptoms[key]

    def _key(self, state: CrashState) -> _Key:
        return image_of(self.disk, state).digest, len(self.disk.output)
