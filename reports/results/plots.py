"""The pictures of a run that Jepsen's users know: ``latency-raw.png``, ``latency-quantiles.png``
and ``rate.png``, with a band for every fault.

Each picture has a row per kind of operation. Times are those of the invocation for latencies, and
of the completion for rates. To add a picture, write a function that draws one row and add it to
`PICTURES`.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import numpy as np
import numpy.typing as npt

from reprise.cluster.atomic_files import replacing
from reprise.reports.fault_counts import FAULT_NAMES
from reprise.reports.findings import FindingContext, cards
from reprise.reports.results.run_data import Result, needs_analysis
from reprise.reports.totals import shown_kinds

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes


Floats = npt.NDArray[np.float64]

ROWS_MAX: Final = 6
"""Maximum number of kinds of operations in a picture; the most frequent are shown."""
WINDOWS_MAX: Final = 100
"""Maximum number of windows for quantiles and rates; few operations have fewer."""
FAULTS_MAX: Final = 400
"""Maximum number of fault bands; the longest are shown."""

TYPE_COLOURS: Final = {"ok": "#2f7ed8", "info": "#e69500", "fail": "#d0397b"}
QUANTILES: Final = {0.5: "#2f7ed8", 0.95: "#e69500", 0.99: "#d0397b", 1.0: "#777777"}
FAULT_COLOURS: Final = {
    "crash points": "#c62828",
    "kill": "#ef6c00",
    "power": "#8e24aa",
    "pause": "#039be5",
    "processes": "#795548",
    "network": "#c0a800",
    "disk": "#2e7d32",
    "clock": "#00838f",
    "membership": "#4e342e",
    "other": "#546e7a",
}
_PIXELS: Final = (1_100, 300)
"""Points closer than this grid in a row cannot be told apart, so one of them is drawn."""


def write_plots(run: Result, folder: Path | None = None) -> list[Path]:
    """Draw every picture into `folder` (default: that of `run`) and return the files.

    A run without operations has none.
    """
    needs_analysis()
    operations = run.operations
    operations = operations[operations["invoked"].notna()]
    if operations.empty:
        return []
    end_s = max(run.end_ns / 1e9, 1e-6)
    violations_s = _violations_s(run)
    files = []
    for name, (title, unit, draw_row) in PICTURES.items():
        figure = _figure(operations, run.faults, end_s, unit, draw_row)
        for axes, at_s in product(figure.axes, violations_s):
            axes.axvline(at_s, color="black", linestyle="--", label="violation")
        _legend(figure, figure.axes)
        label = f"{run.folder.parent.name}/{run.folder.name}: {title}"
        figure.suptitle(label.replace("$", r"\$"), x=0.01, ha="left", fontsize=11)
        path = (folder or run.folder) / name
        with replacing(path) as temporary:
            figure.savefig(temporary, format="png")
        files.append(path)
    return files


def _violations_s(run: Result) -> list[float]:
    """Return the time of the first finding of an invalid run, as its page has it."""
    kinds = shown_kinds(run.run_result) if run.valid is False else []
    context = FindingContext(history=run.history if kinds else (), trace=())
    found = cards([kind.first for kind in kinds[:1]], context)
    return [card.at_us / 1e6 for card in found if card.at_us >= 0]


def _figure(
    operations: pd.DataFrame,
    faults: pd.DataFrame,
    end_s: float,
    unit: str,
    draw_row: Callable[[Axes, pd.DataFrame, float], None],
) -> Any:
    from matplotlib.figure import Figure  # noqa: PLC0415 - takes seconds to import

    counts = operations["f"].value_counts()
    shown = [str(f) for f, count in counts.items() if count][:ROWS_MAX]
    left_out = int((counts > 0).sum()) - len(shown)
    figure = Figure(figsize=(12, 1.3 + 2.2 * len(shown)), dpi=110, layout="constrained")
    rows = figure.subplots(len(shown), 1, sharex=True, squeeze=False)[:, 0]
    for axes, f in zip(rows, shown, strict=True):
        draw_row(axes, operations[operations["f"] == f], end_s)
        _draw_faults(axes, faults)
        axes.set_ylabel(f"{f[:40]}\n{unit}".replace("$", r"\$"))
        axes.grid(visible=True, color="#dddddd", linewidth=0.5)
        axes.set_axisbelow(True)
        axes.set_xlim(0, end_s)
    more = f"; {left_out} less frequent kinds of operations are not shown" if left_out else ""
    rows[-1].set_xlabel(f"time since the start of the run (s){more}")
    return figure


def _draw_faults(axes: Axes, faults: pd.DataFrame) -> None:
    """Draw a band for each fault, or a line for one at a moment."""
    longest = faults.sort_values("duration", ascending=False, kind="stable").head(FAULTS_MAX)
    columns = [longest[name] for name in ("fault", "kind", "started", "ended")]
    for fault, family, start, end in zip(*columns, strict=True):
        kind = fault if fault in FAULT_COLOURS else family
        colour, name = FAULT_COLOURS[kind], FAULT_NAMES.get(kind, kind)
        if start == end:
            axes.axvline(start.total_seconds(), color=colour, linewidth=0.8, alpha=0.5, label=name)
        else:
            begin_s, end_s = start.total_seconds(), end.total_seconds()
            axes.axvspan(begin_s, end_s, color=colour, alpha=0.18, linewidth=0, label=name)


def _legend(figure: Any, rows: Any) -> None:
    """Name every colour once, above the rows."""
    found: dict[str, Any] = {}
    for axes in rows:
        for handle, label in zip(*axes.get_legend_handles_labels(), strict=True):
            found.setdefault(label, handle)
    if found:
        layout = {"loc": "outside upper right", "ncols": len(found), "fontsize": 8}
        figure.legend(found.values(), found.keys(), frameon=False, **layout)


def _seconds(times: pd.Series[Any]) -> Floats:
    """Return times as seconds; NaN where missing."""
    seconds: Floats = times.dt.total_seconds().to_numpy(np.float64)
    return seconds


def _draw_latencies(axes: Axes, operations: pd.DataFrame, end_s: float) -> None:
    """Draw a point per completed operation."""
    axes.set_yscale("log")
    for kind, colour in TYPE_COLOURS.items():
        chosen = operations[(operations["type"] == kind) & operations["latency"].notna()]
        if chosen.empty:
            continue
        at_s = _seconds(chosen["invoked"])
        latency_ms = np.maximum(_seconds(chosen["latency"]) * 1e3, 1e-3)
        column = (at_s / end_s * _PIXELS[0]).astype(np.int64)
        row = (np.log10(latency_ms) * _PIXELS[1] / 6).astype(np.int64)
        _, first = np.unique(column * 1_000_003 + row, return_index=True)
        size = 6 if len(first) < 1_000 else 2.5
        shape: dict[str, Any] = {"markersize": size, "markeredgewidth": 0}
        axes.plot(at_s[first], latency_ms[first], ".", color=colour, label=kind, **shape)


def _draw_quantiles(axes: Axes, operations: pd.DataFrame, end_s: float) -> None:
    """Draw a line per quantile of the latency, over windows of the run."""
    axes.set_yscale("log")
    completed = operations[operations["latency"].notna()]
    latency_ms = np.maximum(_seconds(completed["latency"]) * 1e3, 1e-3)
    windows = _number_of_windows(completed)
    window = _windows(_seconds(completed["invoked"]), end_s, windows)
    order = np.lexsort((latency_ms, window))
    latency_ms, window = latency_ms[order], window[order]
    found, first, count = np.unique(window, return_index=True, return_counts=True)
    for quantile, colour in QUANTILES.items():
        rank = np.ceil(quantile * count).astype(np.int64) - 1
        label = "maximum" if quantile == 1 else f"{quantile:.0%}"
        line = np.full(windows, np.nan)
        line[found] = latency_ms[first + rank]
        axes.plot(
            _middles(end_s, windows),
            line,
            ".-",
            color=colour,
            linewidth=1,
            markersize=2,
            label=label,
        )


def _draw_rates(axes: Axes, operations: pd.DataFrame, end_s: float) -> None:
    """Draw a line per type of completion: operations per second."""
    windows = _number_of_windows(operations)
    for kind, colour in TYPE_COLOURS.items():
        chosen = operations[(operations["type"] == kind) & operations["completed"].notna()]
        if not chosen.empty:
            window = _windows(_seconds(chosen["completed"]), end_s, windows)
            rate = np.bincount(window, minlength=windows) / (end_s / windows)
            axes.plot(_middles(end_s, windows), rate, "-", color=colour, linewidth=1.2, label=kind)
    axes.set_ylim(bottom=0)


def _number_of_windows(operations: pd.DataFrame) -> int:
    return min(WINDOWS_MAX, max(10, len(operations) // 5))


def _windows(at_s: Floats, end_s: float, windows: int) -> npt.NDArray[np.int64]:
    """Return the number of the window of each time."""
    return np.clip((at_s / end_s * windows).astype(np.int64), 0, windows - 1)


def _middles(end_s: float, windows: int) -> Floats:
    return (np.arange(windows, dtype=np.float64) + 0.5) * (end_s / windows)


PICTURES: Final[dict[str, tuple[str, str, Callable[[Axes, pd.DataFrame, float], None]]]] = {
    "latency-raw.png": ("latency of every operation", "latency (ms)", _draw_latencies),
    "latency-quantiles.png": ("quantiles of the latency", "latency (ms)", _draw_quantiles),
    "rate.png": ("rate of completions", "per second", _draw_rates),
}
"""File -> title, unit and what draws one row."""
