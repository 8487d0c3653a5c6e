"""Write the frames of a run as files for other programs: Parquet or CSV.

Parquet keeps the types; values of several types in one column become JSON. CSV has times in
seconds, in columns whose names end in ``_s``, and is safe to open: text that a spreadsheet would
take for a formula gets an apostrophe in front, and control characters are escaped.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from reprise.cluster.atomic_files import replacing
from reprise.harness.history.shown import printable
from reprise.harness.history.values import plain
from reprise.reports.results.run_data import Result

if TYPE_CHECKING:
    import pandas as pd


FRAMES: Final = ("operations", "faults", "events")
"""The frames that are written, one file each."""

_FORMULA: Final = re.compile(
    r"(?!-[0-9]+(?:\.[0-9]+)?(?:e[-+]?[0-9]+)?\Z)(?:[\t\r\n]|\s*[-=+@\uff0d\uff1d\uff0b\uff20])"
)


def export(run: Result, kind: str, folder: Path) -> list[Path]:
    """Write every frame of `run` to `folder` as `kind`, a key of `WRITERS`. Return the files.

    Each file is replaced when it is complete.
    """
    folder.mkdir(parents=True, exist_ok=True)
    files = files_of(kind, folder)
    for name, path in files.items():
        with replacing(path) as temporary:
            WRITERS[kind](getattr(run, name), temporary)
    return [*files.values()]


def files_of(kind: str, folder: Path) -> dict[str, Path]:
    """Return the file that `export` writes for each frame."""
    return {name: folder / f"{name}.{kind}" for name in FRAMES}


def _write_parquet(frame: pd.DataFrame, path: Path) -> None:
    _as_text(frame).to_parquet(path, index=False, compression="zstd")


def _write_csv(frame: pd.DataFrame, path: Path) -> None:
    times = list(frame.select_dtypes("timedelta").columns)
    flat = _as_text(frame.drop(columns=[f"{name}_s" for name in times], errors="ignore"))
    for name in times:  # so that the seconds stand in the place of their time
        flat[name] = flat[name].dt.total_seconds()
    for name in flat.select_dtypes(exclude=["number", "bool"]).columns:
        cells = flat[name].astype(object)
        flat[name] = cells.map({cell: _harmless(cell) for cell in cells.dropna().unique()})
    flat.rename(columns={name: f"{name}_s" for name in times}).to_csv(path, index=False)


def _harmless(cell: Any) -> Any:
    """Return a cell that no spreadsheet computes (OWASP, "CSV Injection"). Numbers stay numbers."""
    if not isinstance(cell, str):
        return cell
    return printable(f"'{cell}" if _FORMULA.match(cell) else cell)


def _as_text(frame: pd.DataFrame) -> pd.DataFrame:
    """Return the frame with values of mixed types as JSON; a missing value stays missing."""
    changed: dict[str, Any] = {
        name: [None if value is None else _encoder.encode(value).decode() for value in frame[name]]
        for name in frame.columns
        if frame[name].dtype == object
    }
    return frame.assign(**changed) if changed else frame.copy()


def _plain(value: Any) -> Any:
    return value.hex() if isinstance(value, bytes) else plain(value)


_encoder = msgspec.json.Encoder(enc_hook=_plain)

WRITERS: Final[dict[str, Callable[[pd.DataFrame, Path], None]]] = {
    "parquet": _write_parquet,
    "csv": _write_csv,
}
"""File type -> writer."""
