"""The comparison of one scenario in several worlds.

Worlds are compared by verdict and by the facts that a pass rests on. Counts differ where time is
real, so only a fact that occurred in one world and not in another is pointed out.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import click

from reprise.harness.checkers.checker import verdict_word
from reprise.harness.run_result import Summary

_FACTS: Final = (
    "crash_points_hit",
    "replayed_entries",
    "replayed_noops",
    "rollbacks_halted",
    "acked_sync_writes",
    "lost_sync_writes",
    "kills",
    "power_losses",
    "restarts",
    "leader_changes",
)

_NANOSECONDS: Final = 1e9


def compare(summaries: Sequence[Summary]) -> list[dict[str, Any]]:
    """Return a row for each summary: ``world, verdict, wall_s, facts, only_elsewhere, report``.

    `wall_s` is the duration of the run (simulated seconds for one seed in `sim`) or of the search.
    `only_elsewhere` lists facts that occurred only in other worlds. A summary with ``failed`` is a
    run that could not be carried out.
    """
    seen = [_facts(summary) for summary in summaries]
    anywhere = {fact for facts in seen for fact, amount in facts.items() if amount}
    return [
        {
            "world": summary.world,
            "verdict": "failed" if summary.failed else verdict_word(summary.valid),
            "wall_s": summary.wall_s or round(summary.duration_ns / _NANOSECONDS, 3),
            "facts": facts,
            "only_elsewhere": [fact for fact in _FACTS if fact in anywhere and not facts.get(fact)],
            "report": summary.report or summary.failed,
        }
        for summary, facts in zip(summaries, seen, strict=True)
    ]


def print_comparison(rows: Sequence[Mapping[str, Any]]) -> None:
    """Print the verdict of each world, and the facts that occurred only in others."""
    for row in rows:
        missing = ", ".join(row["only_elsewhere"]) if row["verdict"] != "failed" else ""
        click.echo(f"{row['world']}: {row['verdict']}" + (f"; no {missing}" if missing else ""))


def _facts(summary: Summary) -> dict[str, int]:
    """Return the compared facts of a run; tables are summed."""
    facts = summary.facts
    found = {fact: facts[fact] for fact in _FACTS if fact in facts}
    return {
        fact: sum(value.values()) if isinstance(value, Mapping) else value
        for fact, value in found.items()
    }
