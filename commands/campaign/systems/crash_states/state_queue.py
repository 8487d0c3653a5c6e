"""The queue of the crashes that are still to be tried for one recorded run of a cluster, in their
order. It builds their crash states (the disks that each crash leaves) a batch at a time, to bound
the memory. Pure.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final, NamedTuple

from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.commands.campaign.systems.crash_states.states import (
    ClusterState,
    PlannedCrash,
    build_states,
)

_BUILT_MAX, _BUILT_BYTES = 100, 1 << 31
"""So many states are built at once; fewer if their sizes would add up to more."""


class Turn(NamedTuple):
    """When a crash is due. `age` is that of `commands.campaign.judge.goals.turn_by_age`."""

    age: float
    is_dear: bool = False
    rank: int = 0

    @property
    def is_repeat(self) -> bool:
        """Whether this search has tried its goal, at another moment."""
        return self == REPEAT


NEW_AND_CHEAP: Final = Turn(float("-inf"))
REPEAT: Final = Turn(float("inf"))
"""The earliest of all turns, and the latest."""


class QueuedCrash(NamedTuple):
    """A crash, with its turn and the goal that it is for."""

    turn: Turn
    goal: str
    crash: PlannedCrash


class StateQueue:
    """Builds the states of `recording` a batch at a time."""

    def __init__(self, recording: ClusterRecording, planned: Iterable[QueuedCrash]) -> None:
        self.recording = recording
        self.planned = deque(sorted(planned, key=lambda crash: crash.turn))
        self.digests: set[str] = set()
        """The digests of the states that were handed out."""
        self._built: deque[ClusterState] = deque()

    def take(self) -> tuple[QueuedCrash, ClusterState]:
        """Return the next crash, and its state."""
        if not self._built:
            size = sum(len(disk.data) for disk in self.recording.disks.values())
            count = min(_BUILT_MAX, _BUILT_BYTES // (size + 1) + 1)
            crashes = [planned.crash for planned in [*self.planned][:count]]
            self._built += build_states(self.recording, crashes)
        return self.planned.popleft(), self._built.popleft()
