"""Choose the trace event at which ``replay --debug`` stops a simulated run of the reference
cluster: the first *wrong step*, which is the earliest event that a checker's finding is about, or
the event nearest to a given time. Pure.

`candidates` are indexes into the trace: those of the events at which the debugger may stop.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from reprise.cluster.trace import Event, ReadAnswered
from reprise.harness.checkers.finding import Finding
from reprise.harness.history.operation import Operation
from reprise.reports.finding_operations import compared_operations, named_operations


class WrongStep(NamedTuple):
    """The event of a finding. One that names none `is_near` the last event before it showed."""

    is_near: bool
    event_index: int
    found: Finding


class Visit(NamedTuple):
    """A node has entered a guilty hunk, when the trace had so many `events`."""

    node: str
    events: int


def first_wrong_step(
    findings: Iterable[Finding],
    history: Sequence[Operation],
    trace: Sequence[Event],
    candidates: Sequence[int],
) -> WrongStep | None:
    """Return the earliest event that one of `findings` is about.

    Findings that name an event come first. The others may have the time of their victim, such as a
    write that was lost much later.
    """
    steps = []
    for found in findings:
        if own := [at for at in candidates if _is_of(found, trace[at])]:
            steps.append(WrongStep(False, own[0], found))
        elif before := _before_it_showed(found, history, trace, candidates):
            steps.append(WrongStep(True, before[-1], found))
    return min(steps, key=lambda step: (step.is_near, step.event_index), default=None)


def nearest_event(at_ns: int, trace: Sequence[Event], candidates: Sequence[int]) -> int | None:
    """Return the event nearest to a time, which may be a rounded one from a story."""
    return min(
        candidates, key=lambda event_index: abs(trace[event_index].at_ns - at_ns), default=None
    )


def last_visit(visits: Sequence[Visit], event_index: int, node: str, only: str = "") -> int | None:
    """Return the number of the last visit before an event of `node`: its own, or else another's.

    With `only`, no other node counts.
    """
    before = [
        at
        for at, visit in enumerate(visits)
        if visit.events <= event_index and only in ("", visit.node)
    ]
    return max(before, key=lambda at: (visits[at].node == node, at), default=None)


def _is_of(found: Finding, event: Event) -> bool:
    return (
        event.at_ns == found.time_ns
        and (event.node, event.group) == (found.node, found.group)
        and type(event).__struct_config__.tag == found.event
        and found.index in (None, getattr(event, "index", found.index))
    )


def _before_it_showed(
    found: Finding, history: Sequence[Operation], trace: Sequence[Event], candidates: Sequence[int]
) -> list[int]:
    """Return the events up to a finding: of its node, or of the one that gave the wrong answer."""
    node, until_ns, read_since_ns = found.node, found.time_ns, None
    if not node and (named := named_operations(found, history)):
        invoked, ended = (compared_operations(found, named) or named)[-1]
        node, until_ns = ended.node, ended.time_ns
        read_since_ns = invoked.time_ns if ended.f.startswith("read") else None
    before = [
        at
        for at in candidates
        if node in ("", trace[at].node) and (until_ns is None or trace[at].at_ns <= until_ns)
    ]
    if read_since_ns is None:
        return before
    answers = [at for at in before if type(trace[at]) is ReadAnswered]
    return [at for at in answers if trace[at].at_ns >= read_since_ns] or before
