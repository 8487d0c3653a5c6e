"""The monotonic clock and the wall clock of a node in the deterministic simulator. Pure.

Both are offsets from the *time of the world*, the true simulated time. Clock faults change the rate
of the first, or set the second wrong.
"""

from __future__ import annotations

SECOND_NS, MILLISECOND_NS = 10**9, 10**6
START_NS = 1000 * SECOND_NS
"""The time of the world, and of monotonic clocks, when a simulation starts."""
EPOCH_NS = 1_800_000_000 * SECOND_NS
"""What wall clocks add to the time of the world: every run takes place on 15 January 2027."""
WALL_CLOCKS, MONOTONIC_CLOCKS = (0, 5, 8, 11), (1, 4, 6, 7, 9)
"""Ids: CLOCK_REALTIME, CLOCK_MONOTONIC, and the other forms of each."""
_MILLION = 1_000_000


class GuestClock:
    """A monotonic clock that may run at a wrong rate, and a wall clock that may be wrong."""

    def __init__(self) -> None:
        self.right = True
        """Whether neither has ever been wrong."""
        self.latest_ns = 0
        """The latest reading of the monotonic clock, below which it must not fall."""
        self._monotonic = (0, 0, 0)
        self._wall = (0, 0, 0)
        """Of each: an error, the time at which it had that, and its drift in parts per million."""

    def set_rate(self, now_ns: int, drift_ppm: int) -> None:
        """Let the monotonic clock drift from now on, without a jump."""
        self._monotonic = (_error_ns(self._monotonic, now_ns), now_ns, drift_ppm)
        self.right = False

    def set_wall(self, now_ns: int, offset_ns: int, drift_ppm: int) -> None:
        """Set the wall clock wrong; zeros: right."""
        self._wall = (offset_ns, now_ns, drift_ppm)
        self.right = False

    def offsets(self, now_ns: int) -> tuple[int, int]:
        """Return what the monotonic clock and the wall clock add to the time of the world."""
        monotonic = max(_error_ns(self._monotonic, now_ns), self.latest_ns - now_ns)
        return monotonic, EPOCH_NS + _error_ns(self._wall, now_ns)

    def lasting(self, duration_ns: int) -> int:
        """Return how much time of the world passes while the monotonic clock
        counts `duration_ns`.
        """
        drift_ppm = self._monotonic[2]
        if not drift_ppm:
            return duration_ns
        return -(-duration_ns * _MILLION // max(1, _MILLION + drift_ppm))


def _error_ns(clock: tuple[int, int, int], now_ns: int) -> int:
    error_ns, since_ns, drift_ppm = clock
    return error_ns + (now_ns - since_ns) * drift_ppm // _MILLION
