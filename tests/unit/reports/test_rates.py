"""Rates and quantiles over time, folded for the charts."""

from __future__ import annotations

from reprise.harness.history.operation import Operation
from reprise.reports.columns import rows
from reprise.reports.rates import rate_series


def test_each_completed_operation_counts_once() -> None:
    """Rates add up to the completions; an operation without one counts nowhere."""
    history = [
        Operation(time_ns=at * 1_000_000, process=process, type=kind, f=f)
        for at, process, kind, f in (
            (0, 0, "invoke", "read"),
            (100, 0, "ok", "read"),
            (100, 1, "invoke", "write"),
            (150, 1, "fail", "write"),
            (200, 0, "invoke", "read"),
            (900, 0, "ok", "read"),
            (950, 2, "invoke", "read"),
            (960, -1, "info", "kill"),
        )
    ]
    series = rate_series(rows(history, 10**9), 10**6)
    read, write = series["operation"]
    seconds = series["width_us"] / 1e6

    assert (read.name, write.name) == ("read", "write")
    assert round(sum(read.rate) * seconds) == 2
    assert [us for us in read.median_us if us >= 0] == [100_000, 700_000]
    assert [line.name for line in series["outcome"]] == ["ok", "fail"]


def test_an_empty_run_has_no_series() -> None:
    """The charts are left out."""
    assert rate_series([], 0)["outcome"] == []
