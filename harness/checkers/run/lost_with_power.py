"""Decide which findings about a system break the guarantee that synced writes survive. Pure.

The checker of that guarantee only counts, and the checker of a workload knows nothing of faults. A
finding breaks it if a write is gone for good, and a power loss is the fault to blame. Other changes
of disks, such as damaged files, a wipe or a repair, could explain the loss too, and rule that out.
"""

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from reprise.cluster.trace import Stopped, WorkLost
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.invariant_names import PERSISTENCE, name_of
from reprise.harness.checkers.run.circumstances import CHANGES_OF_DISKS, POWER_LOSS, FaultsBefore
from reprise.harness.checkers.run.synced_writes import (
    SURVIVED,
    losses_of_majorities,
    shown_by,
    written_by,
)
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import Operation

_LOST: Final = frozenset({"lost", "lost-write", "write lost", "delete lost"})
"""The rules, or their messages, that say themselves that a write is gone."""
_MAY_BE_LOST: Final = frozenset(
    {
        "linearizability",
        "model",
        "incompatible-order",
        "lost-update",
        "too low",
        "wrong-balances",
        "missing",
        "unseen",
        "inconsistent-offsets",
        "revisions-rise",
        "order",
        "stale-write",
        "cycle",
    }
)
"""Those that a lost write breaks, but a stale read too. Too much data, such as an element that is
there twice, is no loss.
"""
_CYCLES_IN_TIME: Final = ("-realtime", "-process")
_HANDED_OUT_AGAIN: Final = "duplicated"
"""As a rule, this is about an identifier or a token; as a message, about an element."""


def with_lost_writes(verdict: Verdict, traits: Traits, run: Run) -> Verdict:
    """Return `verdict`, in which just the findings that a power loss explains name `SURVIVED`."""
    if verdict.valid is not False:
        return verdict
    findings = [*map(Finding.of, verdict.evidence)]
    faults = FaultsBefore(run)

    def judged(found: Finding) -> dict[str, Any]:
        if found.invariant == PERSISTENCE:
            return found.replace(guarantee=SURVIVED if _follows_power_loss(found, run) else "")
        if traits.promise != "data" or found.guarantee:
            return found
        is_lost = _may_show_loss(found) and _is_power_to_blame(found, faults, run)
        if is_lost and not _is_only_stale(found, findings, faults, run.history):
            return found.replace(guarantee=SURVIVED)
        return found

    return replace(verdict, evidence=[*map(judged, findings)])


def _follows_power_loss(found: Finding, run: Run) -> bool:
    """Return whether the process that lacks a term, a vote or an entry began after one."""
    causes = [
        event.cause
        for event in rare_events(run.trace)
        if isinstance(event, Stopped)
        and event.node == found.node
        and event.at_ns < (found.time_ns or 0)
    ]
    return causes[-1:] == ["power"]


def _may_show_loss(found: Finding) -> bool:
    rule = name_of(found.invariant)
    return (
        not (_LOST | _MAY_BE_LOST).isdisjoint({rule, found.message})
        or rule == _HANDED_OUT_AGAIN
        or rule.endswith(_CYCLES_IN_TIME)
    )


def _is_power_to_blame(found: Finding, faults: FaultsBefore, run: Run) -> bool:
    """A power loss that takes nothing from a disk is only a kill. That explains a loss if it hits
    a majority, and no other fault comes with it.
    """
    kinds, _ = faults.of(found)
    if POWER_LOSS not in kinds or kinds & CHANGES_OF_DISKS:
        return False
    since_ns, until_ns = faults.span_ns(found)
    times_ns = [event.at_ns for event in rare_events(run.trace) if isinstance(event, WorkLost)]
    if kinds == {POWER_LOSS}:
        times_ns += [loss.at_ns for loss in losses_of_majorities(run.trace, run.nodes)]
    return any(since_ns < at_ns <= until_ns for at_ns in times_ns)


def _is_only_stale(
    found: Finding, findings: Sequence[Finding], faults: FaultsBefore, history: Sequence[Operation]
) -> bool:
    """Return whether later reads have what the finding misses."""
    named = faults.operations_of(found)
    if not named or _LOST & {found.invariant, found.message}:
        return False
    ends = [history[operation.index] for operation in named]
    later = history[max(operation.index for operation in named) + 1 :]
    if found.message == "too low":  # a sum names no write, so only its last read can tell
        reads = [end for end in (*ends, *later) if (end.type, end.f) == ("ok", ends[-1].f)]
        wrong = [history[each.index] for other in findings for each in faults.operations_of(other)]
        return len(named) == 1 and not any(read is reads[-1] for read in wrong)
    missed = {item for end in ends if end.type == "ok" for item in written_by(end)}
    return bool(missed) and _come_back(missed, ends, later)


def _come_back(items: set[str], named: Sequence[Operation], later: Sequence[Operation]) -> bool:
    """Return whether reads show all `items`, before a client writes one of them again."""
    missed = items.difference(*(shown_by(end, ()) for end in named if end.type == "ok")) or items
    for event in later:
        if missed.intersection(written_by(event)):
            return False
        if event.type == "ok" and not (missed := missed.difference(shown_by(event, ()))):
            return True
    return False
