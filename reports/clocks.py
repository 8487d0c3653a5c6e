"""The offset of each node's clocks over time, as in Jepsen's clock plot.

Wall clocks are measured: the nemesis ``realtime`` reads the nodes' clocks around each of its
actions, and its completions hold the readings. Offsets are relative to the first reading, which is
taken before any fault. Monotonic clocks cannot be read from outside, so their offset is computed
from the rates that ``skew`` sets.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import msgspec

from reprise.harness.history.operation import NEMESIS, Operation

_MILLION = 1_000_000


class ClockSeries(msgspec.Struct, frozen=True, kw_only=True):
    """One clock of one node, ``wall`` or ``monotonic``.

    `points` alternates time and offset, both in microseconds, in order of time.
    """

    node: str
    clock: str
    points: list[int]


def clock_series(history: Iterable[Operation], end_ns: int) -> list[ClockSeries]:
    """Return the clocks that were measured or changed, by node, wall clocks first. `end_ns` is the
    end of the run.
    """
    actions = [
        (operation, operation.value)
        for operation in history
        if operation.process == NEMESIS
        and isinstance(operation.value, dict)
        and operation.value.get("nodes")
    ]
    readings: dict[str, list[tuple[int, int]]] = {}
    rates: dict[str, list[tuple[int, int]]] = {}
    for operation, value in actions:
        for reading in value.get("readings", ()):
            offset_ns = reading["wall_ns"] - reading["at_ns"]
            readings.setdefault(reading["node"], []).append((reading["at_ns"], offset_ns))
        if operation.f == "skew":
            for node in value["nodes"]:
                rates.setdefault(node, []).extend(_rates(operation.time_ns, value))
    return [
        *(_series(node, "wall", _measured(points)) for node, points in _by_name(readings)),
        *(
            _series(node, "monotonic", _accumulated(points, end_ns))
            for node, points in _by_name(rates)
        ),
    ]


def _by_name(found: dict[str, list[tuple[int, int]]]) -> list[tuple[str, list[tuple[int, int]]]]:
    """Return the nodes in natural order (n2 before n10), with their points in order of time."""
    return [(node, sorted(found[node])) for node in sorted(found, key=lambda n: (len(n), n))]


def _rates(ended_ns: int, value: dict[str, Any]) -> list[tuple[int, int]]:
    """Return when the rate of a clock changed and to what. Without a duration the wrong rate
    remains.
    """
    if "duration_ns" not in value:
        return [(ended_ns, value["drift_ppm"])]
    return [(max(0, ended_ns - value["duration_ns"]), value["drift_ppm"]), (ended_ns, 0)]


def _measured(readings: Sequence[tuple[int, int]]) -> Iterator[tuple[int, int]]:
    first_ns = readings[0][1]
    for at_ns, offset_ns in readings:
        yield at_ns, offset_ns - first_ns


def _accumulated(rates: Sequence[tuple[int, int]], end_ns: int) -> Iterator[tuple[int, int]]:
    offset_ns = last_ns = ppm = 0
    for at_ns, next_ppm in [*rates, (max(end_ns, rates[-1][0]), 0)]:
        offset_ns += (at_ns - last_ns) * ppm // _MILLION
        yield at_ns, offset_ns
        last_ns, ppm = at_ns, next_ppm


def _series(node: str, clock: str, points: Iterable[tuple[int, int]]) -> ClockSeries:
    flat = [number // 1000 for point in points for number in point]
    return ClockSeries(node=node, clock=clock, points=flat)
