"""The search form of ``reprise serve``: filter the list of stored runs by words, verdict, kind,
workload, world, version and date.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from reprise.reports.index_page import IndexRow

CHOICES: Final = ("verdict", "kind", "workload", "world", "version")
"""Fields with a list of values to choose from."""


def matching(rows: Sequence[IndexRow], wanted: Mapping[str, str]) -> list[IndexRow]:
    """Return the rows that fulfil every filter of `wanted`; an empty filter always holds.

    ``q`` holds words that must all occur in the row, cause included. ``since`` and ``until`` are
    days (``2026-12-24``), both included.
    """
    words = wanted.get("q", "").casefold().split()
    since, until = (wanted.get(name, "").replace("-", "") for name in ("since", "until"))
    return [
        row
        for row in rows
        if all(wanted[name] in _values(row, name) for name in CHOICES if wanted.get(name))
        and all(word in _text(row) for word in words)
        and (not since or _day(row) >= since)
        and (not until or _day(row) <= until)
    ]


def choices(rows: Sequence[IndexRow]) -> dict[str, list[str]]:
    """Return the values that occur in `rows`, by field."""
    return {
        name: sorted({value for row in rows for value in _values(row, name)}) for name in CHOICES
    }


def _values(row: IndexRow, name: str) -> set[str]:
    """Return what a row has in one of `CHOICES`. A job has the worlds of all its parts."""
    of_parts = [part.world for part in row.parts] if name == "world" else []
    return {getattr(row, name), *of_parts} - {""}


def _text(row: IndexRow) -> str:
    fields = (row.name, row.started, row.workload, row.world, row.seed, row.remark, row.version)
    commits = (f"{commit.id} {commit.subject}" for commit in row.commits)
    parts = (f"job {part.world} {part.reason}" for part in row.parts)
    texts = (row.verdict, row.kind, row.options, row.about, *fields, *commits, *parts)
    return " ".join(texts).casefold()


def _day(row: IndexRow) -> str:
    return row.started.replace("-", "")[:8]
