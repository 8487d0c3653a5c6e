"""Clocks of a node: a monotonic clock with drift, a wall clock that faults can set wrong, and
timestamps.

A simulated node reads only these; a real node puts `NodeClock` on top of CLOCK_MONOTONIC, and the
harness can change its rate. No decision of a node needs a correct wall clock. All arithmetic is on
integers, so that a deadline converted to world time and back is never early.
"""

from collections.abc import Callable

import msgspec

_MILLION = 1_000_000


def no_wall_clock() -> int:
    """Return the time of a node without a wall clock; its timestamps only count."""
    return 0


class NodeClock:
    """A monotonic clock that runs `drift_ppm` parts per million fast. It never jumps."""

    __slots__ = ("_drift_ppm", "_local_ns", "_world_ns")

    def __init__(self, *, offset_ns: int = 0, drift_ppm: int = 0) -> None:
        self._local_ns = offset_ns
        self._world_ns = 0
        self._drift_ppm = drift_ppm

    def local_ns(self, world_ns: int) -> int:
        """Return the clock's reading at world time `world_ns`."""
        elapsed = world_ns - self._world_ns
        return self._local_ns + elapsed + elapsed * self._drift_ppm // _MILLION

    def world_ns(self, local_ns: int) -> int:
        """Return the first world time at which the clock reads at least `local_ns`."""
        wanted = local_ns - self._local_ns
        if wanted <= 0:
            return self._world_ns
        rate = _MILLION + self._drift_ppm
        return self._world_ns + -(-wanted * _MILLION // rate)

    def set_drift(self, drift_ppm: int, world_ns: int) -> None:
        """Change the rate from `world_ns` on."""
        self._local_ns = self.local_ns(world_ns)
        self._world_ns = world_ns
        self._drift_ppm = drift_ppm


class WallClock:
    """A wall clock that faults can change: world time since `epoch_ns` plus offset and drift."""

    __slots__ = ("_drift_ppm", "_epoch_ns", "_offset_ns", "_since_ns")

    def __init__(self, epoch_ns: int) -> None:
        self._epoch_ns = epoch_ns
        self._offset_ns = 0
        self._drift_ppm = 0
        self._since_ns = 0

    def read_ns(self, world_ns: int) -> int:
        """Return nanoseconds since 1970 by this clock."""
        drifted = (world_ns - self._since_ns) * self._drift_ppm // _MILLION
        return self._epoch_ns + world_ns + self._offset_ns + drifted

    def set(self, offset_ns: int, drift_ppm: int, world_ns: int) -> None:
        """Add `offset_ns` and `drift_ppm` from `world_ns` on; zeros correct the clock."""
        self._offset_ns = offset_ns
        self._drift_ppm = drift_ppm
        self._since_ns = world_ns


class NodeTimestamp(msgspec.Struct, frozen=True):
    """A node's reading of its wall clock, and the timestamp made from it."""

    wall_ns: int
    stamp_ns: int


class TimestampSource:
    """Timestamps of one incarnation: each is later than the one before, even if the wall clock
    jumps back.

    They follow the wall clock while it advances, and count up by one while it is behind (the local
    half of a hybrid logical clock; Kulkarni et al. 2014).
    """

    __slots__ = ("_latest_ns", "_wall_ns")

    def __init__(self, wall_ns: Callable[[], int]) -> None:
        self._wall_ns = wall_ns
        self._latest_ns = 0

    def take(self) -> NodeTimestamp:
        wall_ns = self._wall_ns()
        self._latest_ns = max(self._latest_ns + 1, wall_ns)
        return NodeTimestamp(wall_ns, self._latest_ns)
