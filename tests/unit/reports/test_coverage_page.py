"""The page of a search's coverage."""

from __future__ import annotations

import re

from msgspec.structs import replace

from reprise.cluster.reference.node.crash_points import CATALOGUE
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_groups import group_of_one
from reprise.harness.records.coverage import Cell
from reprise.harness.records.coverage_files import Coverage
from reprise.reports.coverage_page import CoverageColumn, growth, matrix, render_coverage_page

STRUCK: Cell = ("crash", "wal.after_fsync", "kill", "leader", "serving", 3)


def coverage(**fields: object) -> Coverage:
    given = {
        "runs": 50,
        "cells": [
            (STRUCK, 7),
            (("raft", "leader", "candidate", "top"), 1),
            (("entry", 3, "insert"), 50),
        ],
        "opened": [3] + 49 * [0],
        "causes": [
            replace(group_of_one(Cause("raft", "election safety"), 17, "/store/set/now"), runs=4),
            group_of_one(Cause("<b>", "rule"), 9, ""),
        ],
    }
    return Coverage(**{**given, **fields})  # type: ignore[arg-type]


def test_the_matrix_has_every_crash_point_and_its_empty_fields() -> None:
    """What was never struck is there as well."""
    columns = [CoverageColumn("leader", "serving"), CoverageColumn("follower", "serving")]
    rows = matrix(coverage().cells, columns)

    assert [row.point for row in rows] == list(CATALOGUE)
    reached = {row.point: [mark.runs for mark in row.marks] for row in rows}
    assert reached.pop("wal.after_fsync") == [7, 0]
    assert all(marks == [0, 0] for marks in reached.values())


def test_one_field_says_which_strikes_and_operations_it_stands_for() -> None:
    """The number is that of the most frequent."""
    cells = [(STRUCK, 7), ((*STRUCK[:2], "power", *STRUCK[3:5], -1), 9)]
    [mark] = next(
        row
        for row in matrix(cells, [CoverageColumn("leader", "serving")])
        if row.point == STRUCK[1]
    ).marks

    assert mark.runs == 9
    assert mark.words == "kill, entry with opcode 3: 7 runs\npower, no entry: 9 runs"


def test_growth_is_reported_in_stretches_that_add_up() -> None:
    """The last one has the total."""
    spans = growth(coverage(opened=list(range(50))))

    assert [span.until for span in spans] == [*range(3, 50, 3), 50]
    assert sum(span.opened for span in spans) == spans[-1].total == sum(range(50))


def test_the_page_shows_causes_and_loads_nothing_from_elsewhere() -> None:
    """What comes from runs is escaped, and nothing is loaded."""
    page = render_coverage_page(coverage())

    assert "raft: election safety" in page
    assert "/store/set/now" in page
    assert "<td><b></td>" not in page
    assert not re.search(r"(?:src|href)=.(?!data:|#|report\.html)", page)


def test_a_search_without_failures_says_so() -> None:
    """No empty table."""
    assert "All runs were valid." in render_coverage_page(coverage(causes=[]))


def test_the_page_of_a_system_has_no_crash_points_of_the_reference_cluster():
    """It could never reach one of them."""
    assert "Crash points" in render_coverage_page(coverage())
    assert "Crash points" not in render_coverage_page(coverage(), of_system=True)
