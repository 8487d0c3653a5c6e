"""Commit timestamps: at the leased ceiling, never twice, and never above it."""

import pytest

from reprise.cluster.reference.machine.hybrid_clock import CeilingExpired, HybridClock

CEILING_MS = 1_700_000_000_000
FIRST = CEILING_MS << 16


def test_timestamps_count_up_at_the_ceiling():
    """The first one is ceiling ‖ 0, whatever the time; time alone changes nothing."""
    clock = HybridClock(CEILING_MS, 0)

    assert [clock.next(now_ms) for now_ms in (CEILING_MS - 1, 5, 0)] == [
        FIRST,
        FIRST + 1,
        FIRST + 2,
    ]


def test_an_expired_lease_stamps_nothing():
    """From the ceiling on the clock refuses, until a higher one is leased."""
    clock = HybridClock(CEILING_MS, 0)
    with pytest.raises(CeilingExpired):
        clock.next(CEILING_MS)

    clock.raise_ceiling(clock.next_ceiling_ms(CEILING_MS, 10_000))

    assert clock.next(CEILING_MS) == CEILING_MS + 10_000 << 16


def test_a_lease_has_65536_timestamps():
    """The counter never runs over into a millisecond that is not leased."""
    clock = HybridClock(CEILING_MS, FIRST + 0xFFFE)

    assert clock.next(0) == FIRST + 0xFFFF
    with pytest.raises(CeilingExpired):
        clock.next(0)


def test_the_ceiling_never_falls():
    """An older lease changes nothing, and a clock that is set back still leases a higher one."""
    clock = HybridClock(CEILING_MS, 0)
    clock.raise_ceiling(5)

    assert clock.ceiling_ms == CEILING_MS
    assert clock.next_ceiling_ms(0, 10_000) == CEILING_MS + 1


def test_a_clock_continues_after_what_it_has_seen():
    """Timestamps of earlier leaders are never issued again."""
    assert HybridClock(CEILING_MS, FIRST + 7).next(0) == FIRST + 8
