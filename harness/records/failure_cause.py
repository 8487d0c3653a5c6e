"""Read from the results of a run why it has failed, and decide whether another run fails for the
same reason. Shrinking, replays and bisection ask that.

A *cause* is the findings with one signature (`harness.checkers.signature`), which are taken for one
bug. The first in the order of `harness.checkers.finding_order` is the main one: the headline names
it, and shrinking keeps it.

Some checkers conclude from what is missing at the end of a history, and assume that the workload
asked for everything. `PRESUMED` has their condition, because shrinking leaves operations out.
"""

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import FindingKind, finding_kinds, is_cause
from reprise.harness.checkers.signature import Cause, cause_in
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.history.joint import part_of
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult

__all__ = [
    "PRESUMED",
    "Cause",
    "causes_of",
    "fails_for",
    "findings_of",
    "followers_of",
    "main_cause",
    "other_causes",
    "signatures_of",
]


def causes_of(results: RunResult) -> list[Cause]:
    """Return the causes for which a run with these results is invalid, one for each signature; none
    if it is not invalid.
    """
    return [cause_in(kind.first) for kind in _causing(results)]


def signatures_of(results: RunResult) -> list[str]:
    """Return the signatures of `causes_of` as text."""
    return [cause.signature.words for cause in causes_of(results)]


def main_cause(results: RunResult) -> Cause | None:
    """Return the first cause of a run with these results, None if it is not invalid."""
    return next(iter(causes_of(results)), None)


def findings_of(cause: Cause, results: RunResult) -> list[Finding]:
    """Return the findings of a run that have `cause`.

    Those that follow from another cause count, since their bug may be there too.
    """
    kinds = [*_causing(results), *_following(results)]
    findings = [found for kind in kinds for found in (kind.first, *kind.others)]
    return [found for found in findings if cause.is_shown_by(found)]


def followers_of(results: RunResult) -> list[Cause]:
    """Return the signatures that would be causes of an invalid run, but for an earlier one."""
    return [cause_in(kind.first).signature for kind in _following(results)]


def fails_for(cause: Cause, results: RunResult, history: Sequence[Operation]) -> bool:
    """Return whether a run with these results and this history fails for `cause`, and its checker
    may conclude so.
    """
    if not findings_of(cause, results):
        return False
    traits = stored_traits(cause.checker, results.checkers[cause.checker])
    return traits.presumes not in PRESUMED or PRESUMED[traits.presumes](history)


def other_causes(cause: Cause, results: RunResult) -> list[str]:
    """Return the signatures of a run that should have failed for `cause`, if it has failed in
    another way; else none.
    """
    return [] if findings_of(cause.signature, results) else signatures_of(results)


def _causing(results: RunResult) -> list[FindingKind]:
    """Return the findings of each cause. An invalid run has one, whatever its checkers wrote."""
    if results.accepted and results.valid is not False:
        return []
    failed = {
        name: replace(checker, evidence=checker.evidence or [{}])
        for name, checker in results.checkers.items()
        if checker.valid is False
    }
    kinds = finding_kinds(failed)
    return [kind for kind in kinds if is_cause(kind.first)] or kinds[:1]


def _following(results: RunResult) -> list[FindingKind]:
    if results.valid is not False:
        return []
    return [kind for kind in finding_kinds(results.checkers) if kind.first.follows]


def _ends_drained(history: Sequence[Operation]) -> bool:
    """Return whether, after the last enqueue completed, a dequeue was invoked that found the queue
    empty.
    """
    history = part_of(history, "queue", places=False)
    last = max(
        [position for position, event in enumerate(history) if event.f == "enqueue"], default=-1
    )
    dequeues = [event for event in history[last + 1 :] if event.f == "dequeue"]
    invoked = {event.process for event in dequeues if event.type == "invoke"}
    return any(
        event.type == "ok" and event.value is None and event.process in invoked
        for event in dequeues
    )


PRESUMED: dict[str, Callable[[Sequence[Operation]], bool]] = {"total-queue": _ends_drained}
"""The conditions that a checker may name in `harness.checkers.traits.Traits.presumes`."""
