"""Checks that every read of a counter is within the bounds that the adds allow (Jepsen's counter).

Operations: ``add`` n (n may be negative), ``read`` -> n; the counter starts at 0. An add that ended
ok before the read was invoked is included in its value. An add that was invoked before the read
returned and did not fail may be included; a crashed one in any later read. The bounds are the sum
of the former, plus all negative or all positive amounts of the latter.

Each read is checked alone; linearizability also detects reads that contradict each other. Jepsen's
checker has no negative adds; for positive ones the bounds are the same.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown


class _Reading(msgspec.Struct, frozen=True):
    """A read and the bounds of its value."""

    low: int
    high: int
    read: Paired

    @property
    def fits(self) -> bool:
        """Whether the value is within the bounds."""
        return bool(self.low <= self.read.result <= self.high)


class CounterBounds:
    """Checks the bounds of a counter; see the module."""

    name = "counter"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "reads of the counter matched its additions",
                "{counter_reads:read}",
                counter="counter_reads",
            ),
        ),
    )

    def __init__(self, *, any_initial: bool = False) -> None:
        """With `any_initial` the counter starts at some value, the same for all reads."""
        self._any_initial = any_initial

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``counter_adds``, ``counter_adds_indeterminate``, ``counter_reads``,
        ``counter_reads_wrong``.
        """
        operations = [
            operation for operation in paired(run.history) if operation.f in ("add", "read")
        ]
        readings = _readings(operations)
        if self._any_initial and readings:
            readings = _from_any_start(readings)
        wrong = [reading for reading in readings if not reading.fits]
        adds = [operation for operation in operations if operation.f == "add"]
        facts = {
            "counter_adds": sum(add.ok for add in adds),
            "counter_adds_indeterminate": sum(add.type == "info" for add in adds),
            "counter_reads": len(readings),
            "counter_reads_wrong": len(wrong),
        }
        evidence = [self._wrong(reading) for reading in wrong]
        idle = "" if readings else "the counter was never read"
        return concluded(self.name, facts, evidence, idle=idle)

    def _wrong(self, reading: _Reading) -> dict[str, Any]:
        value, low, high = reading.read.result, reading.low, reading.high
        bound = f"at least {low:,}" if value < low else f"at most {high:,}"
        what = f"the counter was read as {value:,} when it was {bound}"
        bounds = {"low": low, "read": value, "high": high}
        message = "too low" if value < low else "too high"
        return finding(
            self.name, "bounds", what, message=message, bounds=bounds, **shown(reading.read)
        )


def _from_any_start(readings: list[_Reading]) -> list[_Reading]:
    """Return the readings with the bounds that the starts allow which fit the reads before."""
    first = readings[0]
    least, most = first.read.result - first.high, first.read.result - first.low
    found = []
    for reading in readings:
        found.append(_Reading(reading.low + least, reading.high + most, reading.read))
        if found[-1].fits:
            least, most = (
                max(least, reading.read.result - reading.high),
                min(most, reading.read.result - reading.low),
            )
    return found


def _readings(operations: Sequence[Paired]) -> list[_Reading]:
    """Return every read that ended ok, in order of return, with its bounds."""
    events = [
        (operation.called, False, operation) for operation in operations if operation.possible
    ]
    events += [(operation.returned, True, operation) for operation in operations if operation.ok]
    events.sort(key=lambda event: event[0])
    low = high = invoked_down = invoked_up = 0
    at_call: dict[int, tuple[int, int, int, int]] = {}
    readings = []
    for _, ended, operation in events:
        if operation.f == "add":
            amount = operation.argument
            if not ended:
                low, high = low + min(0, amount), high + max(0, amount)
                invoked_down += min(0, amount)
                invoked_up += max(0, amount)
            else:
                low, high = low + max(0, amount), high + min(0, amount)
        elif not ended:
            at_call[operation.called] = (low, high, invoked_down, invoked_up)
        elif operation.result is not None:
            low_then, high_then, down_then, up_then = at_call.pop(operation.called)
            readings.append(
                _Reading(
                    low_then + invoked_down - down_then, high_then + invoked_up - up_then, operation
                )
            )
    return readings
