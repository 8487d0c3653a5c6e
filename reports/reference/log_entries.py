"""For the report of a failed run of the reference cluster: find in the trace which Raft log entries
hold the request of a client's operation, and describe them.
"""

from collections.abc import Sequence

from reprise.cluster.reference.machine.kv_requests import KvRequest
from reprise.cluster.trace import Applied, Event
from reprise.harness.checkers.reference.raft.committed_log import committed_logs, kv_requests
from reprise.harness.checkers.trace_views import once_per_trace
from reprise.harness.history.operation import Operation
from reprise.reports.wording import compact


def describe_entries(operation: Operation, invoked_ns: int, trace: Sequence[Event]) -> str:
    """Return the entries of an operation and their request as text; ``""`` if it has none."""
    entries = _entries_of(operation, invoked_ns, trace)
    if not entries:
        return ""
    numbers = " and ".join(f"{index:,}" for index, _ in entries)
    request = entries[0][1]
    value = [request.expected, request.value] if request.op == "cas" else request.value
    what = request.op if request.op == "txn" else f"{request.op} {compact(value)}"
    return f"{'entry' if len(entries) == 1 else 'entries'} {numbers}: {what}"


def _entries_of(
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
                of_client = requests.setdefault(request.client, [])
                of_client.append((applied_ns[group, index], index, request))
    return requests
