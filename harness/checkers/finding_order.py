"""Group the findings of all checkers into causes, and sort these. The first is the headline of a
run.

A *cause* is the findings with one signature (checker, rule and message), which are taken for one
bug. Wrong or lost data comes first, and so does a wrong event that a store has printed. Then each
failing checker gets one cause before any gets a second, by the gravity of what it checks
(`harness.checkers.traits.PromiseKind`). Among equals the earliest finding leads, because it is
nearest to the bug. Causes that the user has accepted, and mere consequences of another, follow all
others.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.trace import Reported
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding import STIMULUS, Finding
from reprise.harness.checkers.invariant_names import named_finding
from reprise.harness.checkers.signature import Cause, cause_in
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.checkers.traits import PROMISES, Traits

_LATER: Final = 2**63
_PRINTED: Final = Reported.__struct_config__.tag

_DECISIONS: Final = ("one vote per term", "election by quorum", "commit by quorum")
"""Rules of Raft for single decisions: of two findings at one moment theirs is nearer to
the cause.
"""


class FindingKind(msgspec.Struct, frozen=True):
    """The first finding with a signature, and the later ones."""

    first: Finding
    others: list[Finding]


def finding_kinds(checkers: Mapping[str, CheckerResult]) -> list[FindingKind]:
    """Return the findings of ``checkers`` in results.json; those of failed checkers come first."""
    ordered: list[tuple[tuple[Any, ...], FindingKind]] = []
    every = [found for checker in checkers.values() for found in checker.evidence]
    has_accepted = any(Finding.of(found).is_accepted for found in every)
    for name, checker in checkers.items():
        if not checker.evidence:
            continue
        valid, traits = checker.valid, stored_traits(name, checker)
        severity = 0 if valid is False else 1 if valid == "unknown" else 2
        evidence = in_order(name, checker.evidence, traits)
        for number, kind in enumerate(alike(evidence)):
            promise = "data" if kind.first.event == _PRINTED else traits.promise
            gravity = PROMISES.index(promise)
            is_minor = not (is_cause(kind.first) if valid is False else traits.explains_unknown)
            # In a run that is unknown beside accepted causes, the reason for that comes first.
            is_excused = has_accepted and (kind.first.is_accepted or kind.first.is_consequence)
            rank = (is_excused, severity, is_minor, promise != "data", number > 0, gravity)
            ordered.append(((*rank, moment(kind.first)), kind))
    return [kind for _, kind in sorted(ordered, key=lambda pair: pair[0])]


def in_order(checker: str, findings: Iterable[Mapping[str, Any]], traits: Traits) -> list[Finding]:
    """Return copies of the findings of one checker, its causes first, each with its signature."""
    evidence = [Finding.of({**found, "checker": checker}) for found in findings]
    evidence.sort(key=lambda found: (not is_cause(found), moment(found)))
    if traits.first_explains_rest:
        evidence[1:] = [
            finding.replace(signed_as=evidence[0].invariant) for finding in evidence[1:]
        ]
    return evidence


def signed_causes(
    checker: str, findings: Sequence[dict[str, Any]], traits: Traits
) -> Iterator[tuple[Finding, Finding]]:
    """Yield each finding that is a cause or is accepted, and a copy with the signature that results
    give it.
    """
    numbered = [{**found, "place": position} for position, found in enumerate(findings)]
    for signed in in_order(checker, numbered, traits):
        if is_cause(signed) or signed.is_accepted:
            yield Finding.of(findings[signed["place"]]), signed


def is_cause(found: Finding) -> bool:
    """Return whether this finding of a failed checker shows a bug of its own that fails the run."""
    return not (found.is_consequence or found.is_accepted) and found.invariant != STIMULUS


def alike(evidence: Iterable[Mapping[str, Any]]) -> list[FindingKind]:
    """Group findings by signature, in the order in which the signatures appear. Accepted findings
    form groups of their own.
    """
    kinds: dict[tuple[Cause, bool], list[Finding]] = {}
    for found in map(Finding.of, evidence):
        kinds.setdefault((cause_in(found).signature, found.is_accepted), []).append(found)
    return [FindingKind(first, others) for first, *others in kinds.values()]


def summary(found: Mapping[str, Any]) -> str:
    """Return a finding in one sentence: its ``summary``, or the first line of what it says."""
    text = str(found.get("summary") or found.get("what") or "no description")
    return named_finding(text.split("\n", 1)[0].rstrip(":. "))


def after_meaning(evidence: str, meaning: str) -> str:
    """Return the `evidence` for a finding after its `Finding.meaning`, if it has one."""
    return f"{meaning[0].upper()}{meaning[1:]}: {evidence}" if meaning else evidence


def moment(found: Finding) -> tuple[int, bool]:
    """Return what orders findings in time: their own time, or that of the last operation that they
    show. Those without either come last.
    """
    at_ns = found.time_ns
    if not isinstance(at_ns, int):
        shown = [operation for operation in found.operations if isinstance(operation, Mapping)]
        at_ns = max(
            (operation["time_ns"] for operation in shown if "time_ns" in operation), default=_LATER
        )
    return at_ns, found.invariant not in _DECISIONS
