"""What history and trace know of a client's operation: how a node answered it, which log entries
hold its request, what ran beside it, and which crashes can have undone it.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

from cluster.reference.machine.kv_requests import KvRequest
from cluster.trace import Applied, Event, ReadAnswered, Stopped, WorkLost
from harness.checkers.raft.committed_log import committed_logs, kv_requests
from harness.checkers.raft.trace_views import once_per_trace
from harness.checkers.run.unused_disks import SYNCFS
from harness.history.operation import Operation
from reports.wording import LOST_MAX

_READS: Final = ("read", "txn")
_OVERLAPPING_MAX: Final = 3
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
    return answers[-1] if answers else None


def entries_of(
    operation: Operation, invoked_ns: int, trace: Sequence[Event]
) -> list[tuple[int, KvRequest]]:
    """Return the committed entries that hold the request of an operation: more than one if it was
    repeated, none if it needed no entry.
    """
    requests = _requests_of_clients(trace).get(f"p{operation.process}", ())
    numbers = [
        request.sequence
        for applied_ns, _, request in requests
        if invoked_ns <= applied_ns <= operation.time_ns
    ]
    return [(index, request) for _, index, request in requests if request.sequence in numbers[:1]]


def overlapping(
    operation: Operation, invoked_ns: int, history: Sequence[Operation]
) -> list[tuple[Operation, int]]:
    """Return successful operations of the same kind that other clients had open at the same time,
    with the times of their invocations.
    """
    invoked: dict[int, int] = {}
    found: list[tuple[Operation, int]] = []
    for other in history:
        if other.f != operation.f or other.process == operation.process:
            continue
        if other.type == "invoke":
            invoked[other.process] = other.time_ns
        elif other.type == "ok" and other.time_ns > invoked_ns:
            begun_ns = invoked.get(other.process, other.time_ns)
            if begun_ns < operation.time_ns:
                found.append((other, begun_ns))
    found.sort(key=lambda pair: abs(pair[0].time_ns - operation.time_ns))
    return found[:_OVERLAPPING_MAX]


def first_read_without(
    element: Any, read: Operation, since_ns: int, history: Sequence[Operation]
) -> tuple[Operation, int]:
    """Return the first read like `read` that was invoked after `since_ns` and lacks `element`, with
    the time of its invocation; `read` itself if there is no earlier one.
    """
    key, _ = _items(read)
    invoked: dict[int, int] = {}
    for one in history:
        if one.type == "invoke":
            invoked[one.process] = one.time_ns
        elif one.type == "ok" and one.f == read.f and invoked.get(one.process, -1) > since_ns:
            other_key, items = _items(one)
            if other_key == key and element not in items:
                return one, invoked[one.process]
    return read, read.time_ns


def _items(read: Operation) -> tuple[str | None, Sequence[Any]]:
    """Return the key and the elements of a read; the key is None if there is only one set."""
    match read.value:
        case [str(key), [*items]]:
            return key, items
        case [*items]:
            return None, items
    return None, ()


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


def crash_sentence(crashes: Sequence[Event]) -> str:
    """Return which nodes lost their power, or else which were killed; ``""`` if none."""
    for cause, one, many in (
        ("power", "lost its power", "lost their power"),
        ("kill", "was killed", "were killed"),
    ):
        nodes = dict.fromkeys(
            event.node for event in crashes if isinstance(event, Stopped) and event.cause == cause
        )
        if nodes:
            return f"in between, {', '.join(nodes)} {one if len(nodes) == 1 else many}"
    return ""


def unsynced_sentence(crashes: Sequence[Event]) -> str:
    """Return which files lost something with the power; ``""`` if none did."""
    lost = [event for event in crashes if isinstance(event, WorkLost)]
    files = [*dict.fromkeys(path for event in lost for path, _, _ in event.files)]
    more = f" and {len(files) - LOST_MAX} more" if len(files) > LOST_MAX else ""
    shown = ", ".join(files[:LOST_MAX]) + more
    return f"At the power loss, changes of {shown} were not fsynced ({SYNCFS})." if files else ""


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


@once_per_trace
def _requests_of_clients(trace: Sequence[Event]) -> dict[str, list[tuple[int, int, KvRequest]]]:
    """Return client -> the time at which the first node applied an entry, its index and request."""
    applied_ns: dict[tuple[int, int], int] = {}
    for event in trace:
        if type(event) is Applied:
            applied_ns.setdefault((event.group, event.index), event.at_ns)
    requests: dict[str, list[tuple[int, int, KvRequest]]] = {}
    for group, log in committed_logs(trace).items():
        for index, request in kv_requests(log):
            if (group, index) in applied_ns:
                found = requests.setdefault(request.client, [])
                found.append((applied_ns[group, index], index, request))
    return requests
