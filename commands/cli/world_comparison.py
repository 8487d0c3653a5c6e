"""The table that compares one scenario in several worlds.

Worlds are compared by verdict and by the facts that a pass rests on. Counts differ where time is
real, so only a fact that occurred in one world and not in another is pointed out.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import click

from harness.checkers.checker import verdict_word
from harness.run_result import Summary

__all__ = ["compare", "print_comparison"]

_FACTS: Final = (
    ("crash_points_hit", "crash points"),
    ("replayed_entries", "entries replayed"),
    ("replayed_noops", "epochs replayed"),
    ("rollbacks_halted", "rollbacks halted"),
    ("acked_sync_writes", "synced writes"),
    ("lost_sync_writes", "lost"),
    ("kills", "kills"),
    ("power_losses", "power"),
    ("restarts", "restarts"),
    ("leader_changes", "leaders"),
)
"""Fact -> heading of its column."""

_NANOSECONDS: Final = 1e9


def compare(summaries: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return a row for each summary: ``world, verdict, wall_s, facts, only_elsewhere, report``.

    `wall_s` is the duration of the run (simulated seconds for one seed in `sim`) or of the search.
    `only_elsewhere` lists facts that occurred only in other worlds. A summary with ``failed`` is a
    run that could not be carried out.
    """
    runs = [Summary.of(summary) for summary in summaries]
    seen = [_facts(run) for run in runs]
    anywhere = {fact for facts in seen for fact, amount in facts.items() if amount}
    return [
        {
            "world": summary.world,
            "verdict": "failed" if "failed" in summary else verdict_word(summary.valid),
            "wall_s": summary.wall_s or round(summary.duration_ns / _NANOSECONDS, 3),
            "facts": facts,
            "only_elsewhere": [
                fact for fact, _ in _FACTS if fact in anywhere and not facts.get(fact)
            ],
            "report": summary.report or summary.get("failed", ""),
        }
        for summary, facts in zip(runs, seen, strict=True)
    ]


def print_comparison(rows: Sequence[Mapping[str, Any]]) -> None:
    """Print the rows as a table, and below it the facts that are missing in a world."""
    shown = [(fact, head) for fact, head in _FACTS if any(fact in row["facts"] for row in rows)]
    heads = ["world", "verdict", "seconds", *(head for _, head in shown), "report"]
    table = [heads, *(_cells(row, [fact for fact, _ in shown]) for row in rows)]
    widths = [max(len(line[column]) for line in table) for column in range(len(heads))]
    lines = ["  ".join(_padded(line, widths)).rstrip() for line in table]
    lines += [
        f"  missing in {row['world']}: {', '.join(row['only_elsewhere'])}"
        for row in rows
        if row["only_elsewhere"] and row["verdict"] != "failed"
    ]
    verdicts = {row["verdict"] for row in rows}
    agreement = f"the verdict is {rows[0]['verdict']} in all {len(rows)} worlds"
    lines.append(agreement if len(verdicts) == 1 else "the verdicts differ")
    click.echo("\n".join(lines))


def _facts(summary: Summary) -> dict[str, int]:
    """Return the compared facts of a run; tables are summed."""
    facts = summary.facts
    found = {fact: facts[fact] for fact, _ in _FACTS if fact in facts}
    return {
        fact: sum(value.values()) if isinstance(value, Mapping) else value
        for fact, value in found.items()
    }


def _cells(row: Mapping[str, Any], shown: Sequence[str]) -> list[str]:
    facts = [f"{row['facts'][fact]:,}" if fact in row["facts"] else "-" for fact in shown]
    return [
        row["world"],
        row["verdict"],
        f"{row['wall_s']:.1f}",
        *facts,
        row["report"].split("\n")[0],
    ]


def _padded(line: Sequence[str], widths: Sequence[int]) -> list[str]:
    """Align text to the left and numbers to the right."""
    numbers = range(2, len(line) - 1)
    return [
        cell.rjust(width) if column in numbers else cell.ljust(width)
        for column, (cell, width) in enumerate(zip(line, widths, strict=True))
    ]
