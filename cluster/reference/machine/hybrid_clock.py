"""`HybridClock`: commit timestamps of 64 bits, milliseconds u48 ‖ counter u16.

Timestamps lie at the *ceiling*, which the leader leases ahead of its wall clock with log entries
(opcode 0x02). Only the counter grows between two leases, so a clock that is set back or that
differs between nodes cannot make timestamps fall. Pure: the wall clock is an argument.
"""

from typing import Final

COUNTER_BITS: Final = 16


class CeilingExpired(Exception):
    """The lease has run out, or all timestamps at its ceiling are used; lease a higher ceiling."""


class HybridClock:
    """Issues timestamps that are later than `last` and not above the ceiling."""

    __slots__ = ("ceiling_ms", "last")

    def __init__(self, ceiling_ms: int, last: int) -> None:
        """Continue after the timestamp `last`, which any node may have issued."""
        self.ceiling_ms = ceiling_ms
        self.last = last

    def raise_ceiling(self, ceiling_ms: int) -> None:
        """Use a newer lease; the ceiling never falls."""
        self.ceiling_ms = max(self.ceiling_ms, ceiling_ms)

    def next_ceiling_ms(self, now_ms: int, lease_ms: int) -> int:
        """Return the ceiling to lease at the wall clock time `now_ms`. It is always a
        higher one.
        """
        return max(now_ms + lease_ms, self.ceiling_ms + 1)

    def next(self, now_ms: int) -> int:
        """Return the next timestamp. Raise CeilingExpired."""
        timestamp = max(self.ceiling_ms << COUNTER_BITS, self.last + 1)
        if now_ms >= self.ceiling_ms or timestamp >> COUNTER_BITS > self.ceiling_ms:
            raise CeilingExpired(f"the clock ceiling {self.ceiling_ms} ms has expired")
        self.last = timestamp
        return timestamp
