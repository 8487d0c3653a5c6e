"""The text that ``reprise shrink`` prints for a simulated run: its progress, the size of the
result, the faults that the failure needs, and the seeds of the regression test.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from reprise.commands.campaign.shrink.seed_count import SeedCount
from reprise.harness.records.failure_cause import Cause
from reprise.reports.wording import counted


def size_phrase(size: tuple[int, int, int]) -> str:
    """Return the numbers of faults, operations and nodes as text."""
    faults, operations, nodes = size
    return f"operations {operations}, faults {faults}, nodes {nodes}"


def load_lines(operations: int, load: int | None) -> list[str]:
    """Return a line that says how many of the `operations` of a system are its `load`."""
    if load is None:
        return []
    ending = f"{operations - load} check the system at the end"
    return [f"  the load has {counted(load, 'operation')}; the other {ending}"]


def needed_lines(summary: Mapping[str, Any]) -> list[str]:
    """Return a line for each fault that the failure was shown to need."""
    return [f"  it needs {fault}" for fault in summary.get("needed_faults", ())]


def seed_lines(summary: Mapping[str, Any]) -> list[str]:
    """Return the lines that say how many seeds the test has, and why."""
    seeds = msgspec.convert(summary["test_seeds"], SeedCount)
    return [f"  {sentence}" for sentence in seeds.sentences()]


def describe_shrunk(summary: Mapping[str, Any]) -> str:
    """Return the summary of a shrunk run as text."""
    before = summary["before"]
    if summary["complete"]:
        end = "nothing more can be removed"
    elif summary["interrupted"]:
        end = "interrupted; run the command again to continue"
    else:
        end = "budget used up; run the command again to continue"
    sizes = ", ".join(
        f"{name} {summary[name]} (of {before[name]})" for name in ("operations", "faults", "nodes")
    )
    lines = [
        Cause(**summary["cause"]).words,
        f"  {sizes}",
        f"  {end}",
        *load_lines(summary["operations"], summary.get("load_operations")),
        *needed_lines(summary),
        f"  {summary['identical']} of {summary['replays']} replays identical byte for byte",
        *seed_lines(summary),
        f"  scenario: {summary['scenario']}",
        f"  test:     {summary['test']}",
        f"  page:     {summary['page']}",
    ]
    return "\n".join(lines)
