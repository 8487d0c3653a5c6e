"""Check the crash states of one recorded run, which are the disks that a crash at some moment could
leave. Equal states are checked only once, and the failures are kept. Pure: the check is handed in.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator

from reprise.cluster.worlds.disks.crash_images.crash_states import Candidate, kills_among
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.commands.campaign.explore.symptom import Symptom

Check = Callable[[Iterator[CrashState]], Iterator[tuple[CrashState, Symptom | None]]]
"""Yields each state with what is wrong with it, or None, in any order."""

_Key = tuple[int, int]
_OVERDUE_MAX = 100
"""So many states that were tried are still passed over at the end: they may be the last ones."""


class CheckedStates:
    """The states of `disk` that were tried. Two are equal if image and output are."""

    def __init__(self, disk: ReplayedDisk, check: Check, *, only_kills: bool = False) -> None:
        self.disk, self._only_kills = disk, only_kills
        self.tried: Counter[str] = Counter()
        self.failures: list[tuple[CrashState, Symptom]] = []
        self.passed: list[Candidate] = []
        """Those with at most one loss."""
        self._check = check
        self._symptoms: dict[_Key, Symptom | None] = {}
        self._kills: dict[CrashState, _Key] = {}
        """Causes look at these in any order, and the disk is slow to go back."""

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

    def known(self, state: CrashState) -> Symptom | None:
        """Return what is wrong with `state`; None also if it was not tried."""
        return self._symptoms.get(self._key(state))

    def was_tried(self, state: CrashState) -> bool:
        """Return whether `state`, or one that equals it, was tried."""
        return self._key(state) in self._symptoms

    def try_for(self, state: CrashState, message: str) -> Symptom | None:
        """Try `state` while a failure with `message` is reduced; return what is wrong with it.

        It counts only if it fails in another way: that failure needs a cause of its own.
        """
        if (key := self._key(state)) not in self._symptoms:
            [(_, symptom)] = self._check(iter([state]))
            self._symptoms[key] = symptom
            if symptom and symptom.message != message:
                self.tried["more" if state.lost else "kill"] += 1
                self.failures.append((state, symptom))
        return self._symptoms[key]

    def _key(self, state: CrashState) -> _Key:
        key = self._kills.get(state) or (image_of(self.disk, state).digest, len(self.disk.output))
        if not state.lost:
            self._kills[state] = key
        return key
