"""Trends over nightly runs: a frame with one row per run of each plan entry, and its plot."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from reprise.cluster.atomic_files import replacing
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.records.night_folder import START_FORMAT, NightFolder
from reprise.reports.results.run_data import needs_analysis

if TYPE_CHECKING:
    import pandas as pd


COLUMNS: Final = (
    "plan",
    "started",
    "entry",
    "grade",
    "world",
    "verdict",
    "seeds",
    "seeds_per_second",
    "seeds_until_found",
    "operations",
    "latency_median_ms",
    "latency_p99_ms",
)
ENTRIES_MAX: Final = 8
"""Maximum number of lines in the picture."""
NIGHTS_MAX: Final = 60

_PICTURES: Final = {
    "seeds_per_second": "seeds per second",
    "operations": "operations of the stored run",
    "latency_median_ms": "median latency (ms)",
    "latency_p99_ms": "99 % of latencies below (ms)",
    "seeds_until_found": "seeds until a failure was found",
}


def load_nights(store: str | Path = "store", plan: str = "*") -> pd.DataFrame:
    """Return one row per run of every nightly run in `store`, oldest first.

    Values that a nightly run did not record are missing. `plan` is the name of a plan; by default
    all are read.
    """
    return _frame(_results_files(store, plan))


def _results_files(store: str | Path, plan: str) -> list[Path]:
    return sorted(Path(store).glob(f"nights/{plan}/*Z/results.json"))


def _frame(files: list[Path]) -> pd.DataFrame:
    needs_analysis()
    import pandas as pd  # noqa: PLC0415 - takes seconds to import

    rows = []
    for path in files:
        try:
            results = NightFolder(path.parent).read_results()
        except msgspec.MsgspecError:
            continue
        rows += [
            _row(path.parent.parent.name, path.parent.name, entry, run)
            for entry in results.get("entries", ())
            for run in entry["runs"]
        ]
    frame = pd.DataFrame(rows, columns=list(COLUMNS))
    frame["started"] = pd.to_datetime(frame["started"], format=START_FORMAT, utc=True)
    return frame.sort_values("started", kind="stable", ignore_index=True)


def _row(plan: str, started: str, entry: dict[str, Any], run: dict[str, Any]) -> tuple[Any, ...]:
    search = entry["kind"] == "search"
    median, high = run.get("latency_ms") or (None, None)
    return (
        plan,
        started,
        entry["name"],
        entry["grade"],
        run["world"],
        verdict_word(run["valid"]),
        run["seeds"],
        run["seeds"] / run["wall_s"] if search and run["wall_s"] else None,
        run["seeds"] if search and run["valid"] is False else None,
        run.get("operations") or None,
        median,
        high,
    )


def write_trends(store: Path, plan: str, file: Path) -> bool:
    """Draw the trends of `plan` into `file`. Return False if there are fewer than two nights."""
    from matplotlib.figure import Figure  # noqa: PLC0415 - takes seconds to import

    frame = _frame(_results_files(store, plan)[-NIGHTS_MAX:])
    nights = sorted(frame["started"].unique())
    if len(nights) < 2:
        return False
    x_of = {night: number for number, night in enumerate(nights)}
    shown = [name for name in _PICTURES if frame[name].notna().any()]
    entries = list(dict.fromkeys(frame["entry"]))[:ENTRIES_MAX]
    figure = Figure(figsize=(12, 2.6), dpi=110, layout="constrained")
    rows = figure.subplots(1, max(1, len(shown)), sharex=True, squeeze=False)[0]
    for axes, name in zip(rows, shown, strict=False):
        for number, entry in enumerate(entries):
            chosen = frame[(frame["entry"] == entry) & frame[name].notna()]
            if not chosen.empty:
                at = [x_of[night] for night in chosen["started"]]
                label = entry.replace("$", r"\$").lstrip("_")
                axes.plot(at, chosen[name].astype(float), ".-", color=f"C{number}", label=label)
        axes.set_ylim(bottom=0)
        axes.set_title(_PICTURES[name], loc="left", fontsize=9)
        axes.grid(visible=True, color="#dddddd", linewidth=0.5)
    step = max(1, len(nights) // 2)
    labels = [f"{night:%b %d}" for night in nights[::step]]
    rows[-1].set_xticks(range(0, len(nights), step), labels)
    found = {
        label: handle
        for axes in rows
        for handle, label in zip(*axes.get_legend_handles_labels(), strict=True)
    }
    if found:
        figure.legend(
            found.values(), found.keys(), loc="outside lower left", ncols=4, frameon=False
        )
    with replacing(file) as temporary:
        figure.savefig(temporary, format="png")
    return True
