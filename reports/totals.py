"""What a run, or all runs of a search, went through: the totals on the console and on the page."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from harness.run_result import RunResult
from reports.wording import fact_amount, fact_name

__all__ = ["totals"]

_FACTS: Final = (
    ("registrations_committed", "registrations committed"),
    ("replayed_registrations", "registrations replayed after a restart"),
    ("replayed_noops", "of them without effect"),
    ("acked_sync_writes", "acknowledged synced writes"),
    ("lost_sync_writes", "of them lost"),
    ("halts", "halts of replicas, expected ones included"),
    ("rollbacks_halted", "of them at a rollback"),
    ("collisions_halted", "of them at an identity collision"),
    ("malformed_halted", "of them at a malformed entry"),
    ("missing_keys_halted", "of them at an entry that needs a missing key"),
    ("failures_halted", "of them after an injected failure of the store"),
    ("halts_unexpected", "unexpected halts"),
    ("crash_points_hit", "crash points hit"),
    ("kills", "kills"),
    ("power_losses", "power losses"),
    ("links_cut", "links between nodes cut"),
    ("packets_dropped", "messages lost to faults of the network"),
    ("restarts", "restarts"),
    ("snapshots", "snapshots taken"),
    ("installs", "snapshots installed"),
    ("leader_changes", "leader changes"),
)

_IF_SEEN: Final = frozenset({"malformed_halted", "missing_keys_halted", "failures_halted"})
"""Facts that are shown only if they occurred."""

_SYSTEM_FACTS: Final = (
    ("operations_judged", "operations checked"),
    ("isolation_transactions_judged", "transactions checked"),
    ("elements_acknowledged", "elements acknowledged"),
    ("elements_lost", "elements lost"),
    ("elements_stale", "elements that a later read lacked"),
    ("queue_acknowledged", "messages acknowledged"),
    ("queue_lost", "messages lost"),
    ("queue_duplicated", "messages delivered again"),
    ("kills", "kills"),
    ("power_losses", "power losses"),
    ("error_exits", "exits by itself"),
    ("links_cut", "links cut"),
    ("faults/degrade", "times links were bad"),
    ("faults/cut-clients", "times clients were cut off"),
    ("faults/pause", "pauses"),
    ("faults/disk-eio", "failing disks"),
    ("faults/disk-slow", "slow disks"),
    ("faults/disk-small", "full disks"),
    ("faults/clock-set", "wrong clocks"),
)
"""The facts of a run of another system; those that did not occur are not shown."""

USER_FACTS_MAX: Final = 10
"""Maximum number of facts of users' checkers that are listed."""


def totals(summary: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return amounts and what they count, for a run or the summary of a search."""
    summary = RunResult.of(summary)
    other_system = "promise" in summary
    lines = []
    faults = summary.facts.get("faults", {})
    facts = summary.facts | {f"faults/{name}": count for name, count in faults.items()}
    for name, label in _SYSTEM_FACTS if other_system else _FACTS:
        optional = other_system or name in _IF_SEEN
        if name in facts and (facts[name] or not optional):
            value = facts[name]
            amount = sum(value.values()) if isinstance(value, Mapping) else value
            kinds = f" (at {len(value)} different points)" if isinstance(value, Mapping) else ""
            lines.append((f"{amount:,}", f"{label}{kinds}"))
    return lines + _user_facts(summary)


def _user_facts(summary: RunResult) -> list[tuple[str, str]]:
    """Return the numbers among the facts that checkers of users reported, with their names."""
    facts = summary.facts
    names = [name for one in summary.checkers.values() if one.user_defined for name in one.facts]
    numbers = [name for name in names if type(facts.get(name)) in (int, float)]
    lines = [(fact_amount(name, facts[name]), fact_name(name)) for name in numbers[:USER_FACTS_MAX]]
    if len(numbers) > USER_FACTS_MAX:
        lines.append(("", f"and {len(numbers) - USER_FACTS_MAX} more facts in the report"))
    return lines
