"""Rate and latency quantiles over time, for the two charts with lines.

The run is cut into windows of equal length. An operation counts in the window in which it
completed; one that never completed counts nowhere. `rates.js` draws the lines, grouped by operation
or by outcome.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from reprise.harness.history.operation import NEMESIS
from reprise.reports.columns import TYPES, OperationRow

WINDOWS_MAX: Final = 120
SERIES_MAX: Final = 6
"""Maximum number of kinds of operations; the most frequent are shown."""

_Windows = list[list[int]]


class RateSeries(msgspec.Struct, frozen=True, kw_only=True):
    """The lines of one operation or outcome, a value per window. A latency of -1 is missing."""

    name: str
    rate: list[float]
    median_us: list[int]
    p99_us: list[int]


def rate_series(rows: Iterable[OperationRow], end_us: int) -> dict[str, Any]:
    """Return the window length in microseconds, and the series by ``operation`` and ``outcome``."""
    completed = [
        row
        for row in rows
        if row.process != NEMESIS and (row.type != "info" or row.end_us < end_us)
    ]
    windows = min(WINDOWS_MAX, max(10, len(completed) // 10))
    width_us = max(1, -(-(end_us + 1) // windows))
    by_f: dict[str, _Windows] = {}
    by_type: dict[str, _Windows] = {}
    for row in completed:
        window, latency = min(row.end_us // width_us, windows - 1), row.end_us - row.start_us
        for groups, name in ((by_f, row.f), (by_type, row.type)):
            if name not in groups:
                groups[name] = [[] for _ in range(windows)]
            groups[name][window].append(latency)
    frequent = sorted(by_f, key=lambda f: (-sum(map(len, by_f[f])), f))[:SERIES_MAX]
    return {
        "width_us": width_us,
        "operation": _series(by_f, frequent, width_us),
        "outcome": _series(by_type, [name for name in TYPES if name in by_type], width_us),
        "left_out": len(by_f) - len(frequent),
    }


def _series(
    groups: Mapping[str, _Windows], names: Iterable[str], width_us: int
) -> list[RateSeries]:
    found = []
    for name in names:
        windows = groups[name]
        for latencies in windows:
            latencies.sort()
        found.append(
            RateSeries(
                name=name,
                rate=[round(len(latencies) * 1e6 / width_us, 3) for latencies in windows],
                median_us=[_quantile(latencies, 50) for latencies in windows],
                p99_us=[_quantile(latencies, 99) for latencies in windows],
            )
        )
    return found


def _quantile(latencies: list[int], percent: int) -> int:
    return latencies[-(-len(latencies) * percent // 100) - 1] if latencies else -1
