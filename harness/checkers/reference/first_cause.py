"""After the checkers have judged a run of the reference cluster, find the first thing that went
wrong on each replica. That is reported as the *cause*, and later findings as its consequences.

A replica that has skipped an entry also has another state than its peers, writes a wrong snapshot
and answers wrongly. Several checkers report that. Only the order of events decides what follows
from what; there is no table of checkers.

* A finding *taints* its node from its event on, and a snapshot carries that to its receiver.
* A signature whose first finding is at a tainted node follows from what has tainted that node.
* A loss that a start shows had happened when the process before ended. So it comes before that
  exit, which does not say what is wrong.
* A finding without an event showed at the end of the run, or to a client. It comes after all
  others, and follows from the first cause: a node may lag because another has failed.

A finding that the user has accepted taints nothing: a bug behind it must still fail the run.
"""

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Final, NamedTuple

from reprise.cluster.trace import Event, FalseClaim, Installed, Started, Stopped
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import moment, signed_causes
from reprise.harness.checkers.invariant_names import CODES
from reprise.harness.checkers.reference.meanings import GUARANTEE_OF_RULE, LOSSES, meaning_of
from reprise.harness.checkers.signature import Cause, cause_in
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Traits

_WRONG_STATE: Final = frozenset(
    CODES[name]
    for name in (
        "replicas-agree",
        "rows-never-go-back",
        "snapshot-matches-state",
        "state-matches-log",
    )
)
"""Rules about the data of a replica, whose checkers otherwise judge its conduct."""


class _TimedFinding(NamedTuple):
    """A finding as its checker holds it, with what decides its position."""

    found: Finding
    signature: Cause
    at_ns: float
    is_wrong_data: bool


class _Taint(NamedTuple):
    since_ns: float
    cause: Cause


def explain_findings(
    verdicts: Mapping[str, Verdict], traits: Mapping[str, Traits], trace: Sequence[Event]
) -> None:
    """Give the findings of a failed run their meanings, and mark those that follow from another."""
    for name, verdict in verdicts.items():
        if verdict.valid is False:
            for found in map(Finding.of, verdict.evidence):
                found["meaning"] = meaning_of(name, found)
                if found.invariant in GUARANTEE_OF_RULE:
                    found["guarantee"] = GUARANTEE_OF_RULE[found.invariant]
    _mark_followers(verdicts, traits, trace)


def _mark_followers(
    verdicts: Mapping[str, Verdict], traits: Mapping[str, Traits], trace: Sequence[Event]
) -> None:
    """Make each finding a consequence that follows from an earlier one, and name that cause."""
    timeline = _in_order_of_events(verdicts, traits, trace)
    accepted = [timed for timed in timeline if timed.found.is_accepted]
    cause_of: dict[Cause, Cause] = {}
    taints: dict[str, _Taint] = {}
    for timed in (timed for timed in timeline if not timed.found.is_accepted):
        if repeated := _same_event(timed, accepted):
            timed.found.update(is_consequence=True, follows=repeated.stored)
            continue
        if timed.signature not in cause_of:
            cause_of[timed.signature] = _tainted_by(timed, taints) or timed.signature
        cause = cause_of[timed.signature]
        if cause != timed.signature:
            timed.found.update(is_consequence=True, follows=cause.stored)
        since_ns = _harmful_from_ns(timed, trace)
        if since_ns is None:
            timed.found["is_latent"] = True
        else:
            _spread(_Taint(since_ns, cause), timed.found.node, taints, trace)


def _in_order_of_events(
    verdicts: Mapping[str, Verdict], traits: Mapping[str, Traits], trace: Sequence[Event]
) -> list[_TimedFinding]:
    """Return the findings of the failed checkers. At one event they keep the checkers' order."""
    timeline = []
    for name, verdict in verdicts.items():
        if verdict.valid is not False:
            continue
        for found, signed in signed_causes(name, verdict.evidence, traits[name]):
            is_wrong_data = traits[name].promise == "data" or signed.invariant in _WRONG_STATE
            # Any other has the time of its victim, such as a write that was lost much later.
            at_ns = signed.time_ns if signed.event and signed.time_ns is not None else inf
            if signed.invariant in LOSSES and signed.event == Started.__struct_config__.tag:
                at_ns = _last_exit_ns(signed.node, at_ns, trace)
            timeline.append(_TimedFinding(found, cause_in(signed).signature, at_ns, is_wrong_data))
    return sorted(timeline, key=_position)


def _position(timed: _TimedFinding) -> tuple[float, bool, tuple[int, bool]]:
    is_loss = timed.found.invariant in LOSSES and timed.at_ns != inf
    return timed.at_ns, not is_loss, moment(timed.found)


def _last_exit_ns(node: str, before_ns: float, trace: Sequence[Event]) -> float:
    exits = (event for event in rare_events(trace) if type(event) is Stopped and event.node == node)
    return max((stop.at_ns for stop in exits if stop.at_ns <= before_ns), default=before_ns)


def _same_event(timed: _TimedFinding, accepted: Sequence[_TimedFinding]) -> Cause | None:
    """Return the accepted cause that `timed` only repeats in the words of another checker."""
    if timed.is_wrong_data or timed.at_ns == inf:
        return None
    event = (timed.at_ns, timed.found.node)
    same = (other.signature for other in accepted if (other.at_ns, other.found.node) == event)
    return next(same, None)


def _tainted_by(timed: _TimedFinding, taints: Mapping[str, _Taint]) -> Cause | None:
    """Return the cause that had tainted the node of `timed`, or any node if it has no event."""
    before = [
        taint
        for tainted, taint in taints.items()
        if taint.since_ns <= timed.at_ns and (timed.at_ns == inf or tainted == timed.found.node)
    ]
    return min(before, key=lambda taint: taint.since_ns).cause if before else None


def _harmful_from_ns(timed: _TimedFinding, trace: Sequence[Event]) -> float | None:
    """Return from when other findings can follow from `timed`; None if none can.

    A missing fsync changes nothing until its node loses power. It often shows at every write, and
    would otherwise hide every other bug.
    """
    if timed.found.event != FalseClaim.__struct_config__.tag:
        return timed.at_ns
    power_losses_ns = (
        event.at_ns
        for event in rare_events(trace)
        if type(event) is Stopped and (event.node, event.cause) == (timed.found.node, "power")
        if event.at_ns >= timed.at_ns
    )
    return next(power_losses_ns, None)


def _spread(taint: _Taint, node: str, taints: dict[str, _Taint], trace: Sequence[Event]) -> None:
    """Taint `node`, and each node that later installs a snapshot of a tainted one."""
    if node in taints and taints[node].since_ns <= taint.since_ns:
        return
    taints[node] = taint
    for install in _installs_from(node, taint.since_ns, trace):
        _spread(_Taint(install.at_ns, taint.cause), install.node, taints, trace)


def _installs_from(sender: str, since_ns: float, trace: Sequence[Event]) -> Iterator[Installed]:
    for event in rare_events(trace):
        if type(event) is Installed and event.sender == sender and event.at_ns >= since_ns:
            yield event
