"""The faults that runs and searches went through, counted and in words.

All counts come from the record of the faults that took effect, see
`harness.checkers.run.fired_faults`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final

from reprise.harness.checkers.run.fired_faults import AT_POINTS, CRASHES, fired_counts
from reprise.harness.fault_names import fault_name
from reprise.harness.run_result import RunResult
from reprise.reports.wording import counted

_NOUNS: Final = {
    "kill": ("kill", ""),
    "power": ("power loss", "power losses"),
    "clean-stop": ("clean stop", ""),
    "kill-process": ("kill of one process", "kills of one process"),
    "pause": ("pause", ""),
    "point-stall": ("pause at a crash point", "pauses at crash points"),
    "store-error": ("failure of the store", "failures of the store"),
    "cut": ("partition", ""),
    "degrade": ("bad link", ""),
    "cut-clients": ("cut of the clients", "cuts of the clients"),
    "disk-eio": ("failing disk", ""),
    "disk-full": ("disk without space", "disks without space"),
    "disk-slow": ("slow disk", ""),
    "disk-small": ("full disk", ""),
    "disk-flip": ("disk with inverted bits", "disks with inverted bits"),
    "disk-truncate": ("truncated file", ""),
    "disk-stale": ("return to old files", "returns to old files"),
    "disk-old": ("old disk", ""),
    "disk-wipe": ("wiped disk", ""),
    "disk-empty": ("empty disk", ""),
    "disk-swap": ("swapped disk", ""),
    "disk-short": ("disk with short reads", "disks with short reads"),
    "disk-misdirect": ("misdirected write", ""),
    "hold": ("held message", ""),
    "hold-connection": ("late request", ""),
    "slice-messages": ("node with sliced messages", "nodes with sliced messages"),
    "stall": ("stalled thread", ""),
    "limit": ("limit of resources", "limits of resources"),
    "limit-files": ("limit of open files", "limits of open files"),
    "clock-rate": ("drifting clock", ""),
    "clock-set": ("wrong clock", ""),
    "remove": ("removal of a member", "removals of a member"),
    "new-identity": ("new name and address", "new names and addresses"),
    "add-learner": ("join without a vote", "joins without a vote"),
    "add": ("addition of a member", "additions of a member"),
    "membership-change": ("change of members", "changes of members"),
}
"""Name of a fault in the record -> its noun, and an irregular plural. Faults are listed in this
order.
"""

FAULT_NAMES: Final = {fault: noun for fault, (noun, _) in _NOUNS.items()}
"""Name of a fault in the trace -> its name in charts."""


def faults_phrase(results: Iterable[RunResult]) -> str:
    """Return the faults of runs or searches: ``3 kills (1 at a crash point), 1 pause``."""
    facts = [run.facts for run in results]
    fired, at_points = _summed(map(fired_counts, facts)), _table(facts, AT_POINTS)
    phrases = []
    for fault in filter(fired.get, _NOUNS):
        where = "a crash point" if at_points[fault] == 1 else "crash points"
        part = f" ({at_points[fault]:,} at {where})" if at_points[fault] else ""
        phrases.append(counted(fired[fault], *_NOUNS[fault]) + part)
    others = {fault: count for fault, count in fired.items() if fault not in _NOUNS}
    # What a named nemesis did is among the others, unless it left no event.
    others = others if fired else _table(facts, "named_faults")
    phrases += [f"{count:,} × {fault_name(fault)}" for fault, count in sorted(others.items())]
    return ", ".join(phrases) or "no faults"


def crashes_phrase(runs: Iterable[RunResult]) -> str:
    """Return ``3 kills and 1 power loss``; ``""`` if the `runs` had neither."""
    fired = _summed(fired_counts(run.facts) for run in runs)
    return " and ".join(counted(fired[fault], *_NOUNS[fault]) for fault in CRASHES if fired[fault])


def fault_count(results: RunResult) -> int:
    """Return how many faults `faults_phrase` lists for a run."""
    return fired_counts(results.facts).total() or _table([results.facts], "named_faults").total()


def _table(facts: Iterable[Mapping[str, Any]], name: str) -> Counter[str]:
    return _summed(of_run.get(name, {}) for of_run in facts)


def _summed(tables: Iterable[Mapping[str, int]]) -> Counter[str]:
    return sum(map(Counter, tables), Counter())
