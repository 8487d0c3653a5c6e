"""Render what a search has covered: causes of failure, crash points by role and phase, and growth
over time.

An empty cell of the crash point table was never reached. Whether it can be reached at all is not
known here.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec

from reprise.cluster.crash_points import CATALOGUE
from reprise.harness.records.coverage import CRASH, RAFT, Cell
from reprise.harness.records.coverage_files import Coverage, page_file, read_coverage
from reprise.harness.store import RunFolder
from reprise.reports.page import render_template
from reprise.reports.wording import counted

ROLES: Final = ("leader", "follower", "candidate")
PHASES: Final = ("serving", "electing", "replaying")
_SPANS: Final = 20
"""Number of rows in the growth table."""
_SITUATIONS_MAX: Final = 60


class CoverageColumn(msgspec.Struct, frozen=True):
    """A role and phase in which a node may crash."""

    role: str
    phase: str


class CoverageCell(msgspec.Struct, frozen=True):
    """A cell of the table: in how many runs it was reached, and by which faults at which log
    entries.
    """

    runs: int
    words: str


class CoverageRow(msgspec.Struct, frozen=True):
    """A crash point: its name, its description, and a cell for each column."""

    point: str
    words: str
    marks: list[CoverageCell]


class GrowthSpan(msgspec.Struct, frozen=True):
    """A number of consecutive runs: the last run, how many new cells they reached,
    and the total.
    """

    until: int
    opened: int
    total: int


def write_coverage_page(folder: RunFolder) -> None:
    """Write the page into the folder of a search's run, if it has coverage. Raise NotARunFolder for
    a damaged file.
    """
    coverage = read_coverage(folder)
    if coverage is not None:
        page = render_coverage_page(coverage, of_system=bool(folder.read_results().system))
        page_file(folder).write_text(page, encoding="utf-8")


def render_coverage_page(coverage: Coverage, *, of_system: bool = False) -> str:
    """Return the HTML page. A system has no named crash points, and so no table of them."""
    columns = [CoverageColumn(role, phase) for role in ROLES for phase in PHASES]
    rows = [] if of_system else matrix(coverage.cells, columns)
    raft = [(cell, runs) for cell, runs in coverage.cells if cell[0] == RAFT]
    happened = Counter(str(cell[1]) for cell, _ in raft)
    return render_template(
        "coverage.html",
        coverage=coverage,
        roles=ROLES,
        phases=PHASES,
        columns=columns,
        rows=rows,
        reached=sum(mark.runs > 0 for row in rows for mark in row.marks),
        fields=len(rows) * len(columns),
        spans=growth(coverage),
        raft=len(raft),
        once=sum(runs == 1 for _, runs in raft),
        situations=happened.most_common(_SITUATIONS_MAX),
    )


def matrix(
    cells: Sequence[tuple[Cell, int]], columns: Sequence[CoverageColumn]
) -> list[CoverageRow]:
    """Return a row for every crash point of the catalogue, reached or not."""
    found: dict[tuple[str, CoverageColumn], list[tuple[str, int]]] = {}
    for cell, runs in cells:
        if cell[0] == CRASH:
            _, point, action, role, phase, opcode = cell
            cell_key = (str(point), CoverageColumn(str(role).removeprefix("pre_"), str(phase)))
            entry = f"entry with opcode {opcode}" if int(opcode) >= 0 else "no entry"
            found.setdefault(cell_key, []).append(
                (f"{action}, {entry}: {counted(runs, 'run')}", runs)
            )
    rows = []
    for point, description in CATALOGUE.items():
        cells_of_point = [found.get((point, column), []) for column in columns]
        marks = [
            CoverageCell(
                max((runs for _, runs in reached), default=0),
                "\n".join(text for text, _ in reached),
            )
            for reached in cells_of_point
        ]
        rows.append(CoverageRow(point, description, marks))
    return rows


def growth(coverage: Coverage) -> list[GrowthSpan]:
    """Return the number of new cells for each group of consecutive runs, and the total after it."""
    length = max(1, -(-len(coverage.opened) // _SPANS))
    spans, total = [], 0
    for start in range(0, len(coverage.opened), length):
        opened = sum(coverage.opened[start : start + length])
        total += opened
        until = min((start + length) * coverage.span, coverage.runs)
        spans.append(GrowthSpan(until, opened, total))
    return spans
