"""What the console and the page count alike: the totals of a run or a search, and its findings."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from harness.checkers.evidence import EVIDENCE_MAX
from harness.checkers.finding_order import FindingKind, finding_kinds
from harness.run_result import RunResult
from harness.verdict import STIMULI
from reports.wording import counted, fact_amount, fact_name

__all__ = ["CAPPED", "is_capped", "shown_kinds", "totals"]

CAPPED: Final = f"a checker keeps at most {EVIDENCE_MAX} findings"

_FACTS: Final = (
    ("registrations_committed", "registrations committed"),
    ("replayed_registrations", "registrations replayed after a restart"),
    ("replayed_noops", "replays onto a row that had the epoch already, or a later one"),
    ("acked_sync_writes", "acknowledged synced writes"),
    ("lost_sync_writes", "of them lost"),
    ("rollbacks_halted", "expected halts at a rollback"),
    ("collisions_halted", "expected halts at an identity collision"),
    ("malformed_halted", "expected halts at a malformed entry"),
    ("missing_keys_halted", "expected halts at an entry that needs a missing key"),
    ("failures_halted", "expected halts after an injected failure of the store"),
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


def shown_kinds(results: RunResult) -> list[FindingKind]:
    """Return the kinds of findings of a run; of an invalid one only those that make it so."""
    checkers = {
        name: one
        for name, one in results.checkers.items()
        if name != STIMULI and (results.valid is not False or one.valid is False)
    }
    return finding_kinds(checkers)


def is_capped(results: RunResult, checker: str) -> bool:
    """Return whether `checker` may have seen more findings than it kept."""
    return checker in results.checkers and len(results.checkers[checker].evidence) == EVIDENCE_MAX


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
            kinds = f" (at {counted(len(value), 'point')})" if isinstance(value, Mapping) else ""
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
