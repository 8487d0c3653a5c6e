"""The findings of all checkers in the order in which they explain a run, grouped by kind.

What clients lost comes first, then what went wrong in the nodes, the earliest first, because it is
nearest to the cause; missing progress comes last. Each failing checker is heard once before any is
heard again. Findings of one checker that violate the same invariant are one kind: the first of
them in time usually caused the others. All findings of replica agreement are one kind, because a
state that differs once goes on to differ.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from harness.checkers.invariant_names import named_finding

_LATER: Final = 2**63

_RANKS: Final = {
    "registry": 1,
    "agreement": 1,
    "images": 1,
    "raft": 1,
    "errors": 1,
    "restart loop": 1,
    "livelock": 1,
    "answers": 1,
    "availability": 2,
    "liveness": 2,
}
"""Checker -> place of its findings; 0 is for those that judge what clients saw."""

_NO_VIOLATION: Final = 3
_DECISIONS: Final = ("one vote per term", "election by quorum", "commit by quorum")
"""Rules of Raft for single decisions: of two findings at one moment theirs is nearer to
the cause.
"""
_WITHOUT_JUDGEMENT: Final = frozenset(
    {"harness", "stimuli", "stats", "crashes", "exact-faults", "named-faults", "clocks"}
)


class FindingKind(msgspec.Struct, frozen=True):
    """The first finding of a kind, and the later ones."""

    first: dict[str, Any]
    others: list[dict[str, Any]]


def finding_kinds(checkers: Mapping[str, Mapping[str, Any]]) -> list[FindingKind]:
    """Return the findings of ``checkers`` in results.json; those of failed checkers come first."""
    ordered: list[tuple[tuple[Any, ...], FindingKind]] = []
    for name, checker in checkers.items():
        valid = checker.get("valid")
        severity = 0 if valid is False else 1 if valid == "unknown" else 2
        evidence = [{"checker": name, **found} for found in checker.get("evidence", ())]
        for number, kind in enumerate(alike(sorted(evidence, key=_moment))):
            ordered.append(((severity, number > 0, _rank(name), _moment(kind.first)), kind))
    return [kind for _, kind in sorted(ordered, key=lambda pair: pair[0])]


def alike(evidence: Iterable[Mapping[str, Any]]) -> list[FindingKind]:
    """Group findings by kind, in the order in which the kinds appear."""
    kinds: dict[Any, list[dict[str, Any]]] = {}
    for found in evidence:
        kinds.setdefault(_kind(found), []).append(dict(found))
    return [FindingKind(first, others) for first, *others in kinds.values()]


def summary(found: Mapping[str, Any]) -> str:
    """Return a finding in one sentence: its ``summary``, or the first line of what it says."""
    text = str(found.get("summary") or found.get("what") or "no description")
    return named_finding(text.split("\n", 1)[0].rstrip(":. "))


def _moment(found: Mapping[str, Any]) -> tuple[int, bool]:
    """Return what orders findings in time; those without a time come last."""
    time_ns = found.get("time_ns")
    at_ns = time_ns if isinstance(time_ns, int) else _LATER
    return at_ns, found.get("invariant") not in _DECISIONS


def _kind(found: Mapping[str, Any]) -> tuple[Any, ...]:
    """Return what findings of one kind have in common. Without an invariant, the entry
    must be the same, or else the text.
    """
    checker, invariant = found.get("checker"), found.get("invariant")
    if checker == "agreement" and invariant != "stimulus":
        return (checker,)
    return (
        (checker, invariant) if invariant else (checker, "", found.get("index", found.get("what")))
    )


def _rank(checker: str) -> int:
    return _NO_VIOLATION if checker in _WITHOUT_JUDGEMENT else _RANKS.get(checker, 0)
