"""Counts that the terminal and the HTML report both show, so that they agree: the totals of a run
or a search, and the kinds of its findings.
"""

from collections.abc import Mapping
from typing import Final

from reprise.harness.checkers.evidence import EVIDENCE_MAX
from reprise.harness.checkers.finding_order import FindingKind, finding_kinds
from reprise.harness.run_result import RunResult
from reprise.harness.verdict import STIMULI
from reprise.reports.wording import fact_amount, fact_name

CAPPED: Final = f"a checker keeps at most {EVIDENCE_MAX} findings"


def shown_kinds(results: RunResult) -> list[FindingKind]:
    """Return the kinds of findings of a run; of an invalid one only those that make it so."""
    checkers = {
        name: checker
        for name, checker in results.checkers.items()
        if name != STIMULI and (results.valid is not False or checker.valid is False)
    }
    return finding_kinds(checkers)


def is_capped(results: RunResult, checker: str) -> bool:
    """Return whether `checker` may have seen more findings than it kept."""
    return checker in results.checkers and len(results.checkers[checker].evidence) == EVIDENCE_MAX


def totals(summary: RunResult) -> list[tuple[str, str]]:
    """Return the counters of a run or a search that are not zero, and what they count."""
    lines = []
    for name, value in summary.facts.items():
        parts = value.values() if isinstance(value, Mapping) else [value]
        amount = sum(part for part in parts if type(part) in (int, float))
        if amount and not name.endswith("_ns") and name != "faults":
            lines.append((fact_amount(name, amount), fact_name(name)))
    return lines
