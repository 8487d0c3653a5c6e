"""The file ``coverage.json``, in which a search stores which situations its runs have reached.

A situation is a *cell*, such as a crash at one point in one Raft role (`harness.records.coverage`).
The file lies in the folder of the run that the search shows, and the page of coverage is rendered
from it.
"""

from pathlib import Path

import msgspec

from reprise.harness.migration.formats import decode_stored
from reprise.harness.migration.runs import migrated_coverage
from reprise.harness.records.cause_groups import CauseGroup
from reprise.harness.records.coverage import Cell
from reprise.harness.store import NotARunFolder, RunFolder

OPENED_COUNTS_MAX = 1000
"""A search with more runs than this counts their new cells in longer spans."""


class Coverage(msgspec.Struct, frozen=True, kw_only=True):
    """The coverage of a search: its number of runs, how many runs reached each cell, how many cells
    each run opened, and why runs failed.
    """

    runs: int
    cells: list[tuple[Cell, int]]
    opened: list[int]
    """Number of new cells, for each `span` of consecutive runs."""
    span: int = 1
    causes: list[CauseGroup]


def coverage_file(folder: RunFolder) -> Path:
    """Return the path of the coverage."""
    return folder.path / "coverage.json"


def page_file(folder: RunFolder) -> Path:
    """Return the path of its page."""
    return folder.path / "coverage.html"


def read_coverage(folder: RunFolder) -> Coverage | None:
    """Return the coverage, or None if the run does not belong to a search. Raises NotARunFolder if
    it is damaged.
    """
    file = coverage_file(folder)
    if not file.exists():
        return None
    try:
        return decode_stored(file.read_bytes(), Coverage, folder.path, migrated_coverage)
    except msgspec.MsgspecError as error:
        raise NotARunFolder(f"{file} is damaged: {error}") from None
