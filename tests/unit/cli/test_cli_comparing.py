"""The comparison of one scenario in several worlds."""

from __future__ import annotations

from typing import Any

import pytest

from reprise.commands.cli.world_comparison import compare, print_comparison
from reprise.harness.run_result import Summary


def summary(world: str, valid: Any, **facts: Any) -> Summary:
    """What a run came to."""
    return Summary.from_json(
        {
            "world": world,
            "valid": valid,
            "duration_ns": 2_500_000_000,
            "facts": facts,
            "report": f"/store/{world}/report.html",
        }
    )


def test_worlds_that_agree() -> None:
    """A row for each, tables summed."""
    rows = compare(
        [
            summary("sim", True, kills=2, crash_points_hit={"a": 1, "b": 2}),
            summary("local", True, kills=1, crash_points_hit={"a": 1}),
        ]
    )

    assert [row["facts"]["crash_points_hit"] for row in rows] == [3, 1]
    assert [(row["world"], row["wall_s"]) for row in rows] == [("sim", 2.5), ("local", 2.5)]


def test_worlds_that_do_not_agree(capsys: pytest.CaptureFixture[str]) -> None:
    """A fact that another world has seen is named; a run that could not be carried out is no
    verdict.
    """
    failed = Summary.from_json(
        {"world": "docker", "valid": "unknown", "failed": "no daemon\nat all"}
    )
    rows = compare([summary("sim", True, kills=2), summary("local", "unknown", kills=0), failed])

    assert [row["verdict"] for row in rows] == ["valid", "unknown", "failed"]
    print_comparison(rows)
    assert capsys.readouterr().out == "sim: valid\nlocal: unknown; no kills\ndocker: failed\n"
