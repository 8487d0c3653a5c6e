"""Look up in the history and the trace what happened around a client's operation, for the report of
a finding: how a node answered it, and which crashes can have undone it.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from reprise.cluster.trace import Applied, Event, ReadAnswered, Stopped, WorkLost
from reprise.harness.checkers.trace_views import once_per_trace
from reprise.harness.history.operation import Operation
from reprise.reports.operation_keys import keys_of
from reprise.reports.wording import LOST_MAX

_READS: Final = ("read", "txn")
_CRASHES_MAX: Final = 8


def answer_to(operation: Operation, invoked_ns: int, trace: Sequence[Event]) -> ReadAnswered | None:
    """Return the event in which a node answered a read of a client, None if the trace has none."""
    if operation.type != "ok" or not operation.f.startswith(_READS):
        return None
    answers = [
        event
        for event in _answers(trace).get(operation.node, ())
        if invoked_ns <= event.at_ns <= operation.time_ns
    ]
    # The node may have answered other clients meanwhile.
    keys = {*keys_of(operation.value)}
    answers = [event for event in answers if keys.intersection(event.keys)] or answers
    return answers[-1] if answers else None


def crashes_between(since_ns: int, until_ns: int, trace: Sequence[Event]) -> Sequence[Event]:
    """Return the first kills and power losses of this time, with what was lost."""
    return [
        event
        for event in trace
        if since_ns < event.at_ns <= until_ns
        and (
            isinstance(event, WorkLost)
            or (isinstance(event, Stopped) and event.cause in {"kill", "power"})
        )
    ][:_CRASHES_MAX]


def unsynced_sentence(files: Sequence[str]) -> str:
    """Return which files lost something with the power; ``""`` if none did."""
    if not files:
        return ""
    more = f" and {len(files) - LOST_MAX} more" if len(files) > LOST_MAX else ""
    return f"At the power loss, changes of {', '.join(files[:LOST_MAX])}{more} were not fsynced."


def applied_together(event: Applied, trace: Sequence[Event]) -> int:
    """Return how many entries the node applied in one batch with that of `event`,
    itself included.
    """
    return _batches(trace)[event.node, event.group, event.at_ns]


@once_per_trace
def _answers(trace: Sequence[Event]) -> dict[str, list[ReadAnswered]]:
    """Return the answers to reads by node."""
    found: dict[str, list[ReadAnswered]] = {}
    for event in trace:
        if type(event) is ReadAnswered:
            found.setdefault(event.node, []).append(event)
    return found


@once_per_trace
def _batches(trace: Sequence[Event]) -> Counter[tuple[str, int, int]]:
    """Return how many entries each group of a node applied at a time."""
    return Counter(
        (event.node, event.group, event.at_ns) for event in trace if type(event) is Applied
    )
