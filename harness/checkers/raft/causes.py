"""Tell causes from consequences among the findings in the events of a system, so that one bug is
one cause. If the user accepts a cause, `harness.checkers.acceptance` frees its consequences.
"""

from collections.abc import Callable, Sequence
from typing import Any

from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.signature import Cause, cause_in


def with_first_as_cause(
    findings: Sequence[Finding], may_follow: Callable[[Finding, Finding], bool]
) -> list[Finding]:
    """Return the `findings` of one period. Those that `may_follow` from the first are marked."""
    if not findings:
        return []
    first, *rest = findings
    follows = cause_in(first).signature.stored
    marked = (
        found.replace(is_consequence=True, follows=follows) if may_follow(found, first) else found
        for found in rest
    )
    return [first, *marked]


def one_of_each_signature(findings: Sequence[Finding]) -> list[dict[str, Any]]:
    """Return the earliest of each signature, by time. A cause goes before a consequence."""
    kept: dict[Cause, dict[str, Any]] = {}
    for found in sorted(findings, key=lambda found: (found.is_consequence, found.time_ns)):
        kept.setdefault(cause_in(found).signature, found)
    return sorted(kept.values(), key=lambda found: found["time_ns"])
