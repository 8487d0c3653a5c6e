"""Compare two runs by their main events in order: faults, crashes, starts, stops, leader changes,
outcomes of operations.

The similarity is that of two texts: twice the length of what both have in common, in order, divided
by the total length.
"""

from __future__ import annotations

from collections.abc import Sequence
from difflib import SequenceMatcher

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.trace import (
    Event,
    Halted,
    HitPoint,
    Installed,
    RoleChanged,
    SnapshotTaken,
    Stopped,
)
from reprise.harness.history.faults import nemesis_invocations
from reprise.harness.history.operation import NEMESIS, Operation

_PREPARED = "transfer"
"""The fault with which a converted run begins; the original run does not have it."""


def main_events(history: Sequence[Operation], trace: Sequence[Event]) -> list[str]:
    """Return the main events of a run as words, in order of time."""
    faults = [history[position] for position in nemesis_invocations(history)]
    labels = [(fault.time_ns, f"fault {fault.f}") for fault in faults if fault.f != _PREPARED]
    labels += [
        (event.time_ns, f"{event.f} {event.type}")
        for event in history
        if event.process != NEMESIS and event.type != "invoke"
    ]
    labels += [(event.at_ns, word) for event in trace if (word := _word(event))]
    labels.sort(key=lambda pair: pair[0])
    return [word for _, word in labels]


def similarity_of(events: Sequence[str], other: Sequence[str]) -> float:
    """Return the similarity of two lists of events, from 0.0 to 1.0."""
    return SequenceMatcher(None, events, other, autojunk=False).ratio()


def _word(event: Event) -> str:
    if isinstance(event, HitPoint):
        return f"{event.action} of a {event.role} at {point_phrase(event.point)}"
    if isinstance(event, RoleChanged):
        return f"{event.node} leads" if event.role == "leader" else ""
    if isinstance(event, Stopped):
        return f"{event.node} stopped: {event.cause}"
    named = {Halted: "halted", SnapshotTaken: "snapshot", Installed: "installed"}
    return f"{event.node} {named[type(event)]}" if type(event) in named else ""
