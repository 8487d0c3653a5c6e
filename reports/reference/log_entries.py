"""For the report of a failed run of the reference cluster: find in the trace which Raft log entries
hold the request of each operation of a client, and what the trace does not say of an applied entry.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.machine.kv_requests import KvRequest
from reprise.cluster.trace import Applied, Event, HitPoint, Installed, Started
from reprise.harness.checkers.invariant_names import writer_name
from reprise.harness.checkers.reference.raft.committed_log import (
    GroupLog,
    committed_logs,
    encryption_entries,
    kv_requests,
)
from reprise.harness.checkers.reference.raft.replica_state import ReplicaState
from reprise.harness.checkers.trace_views import once_per_trace
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.reports.finding_context import LoggedRequest
from reprise.reports.wording import compact

_Call = tuple[Operation, Operation]
"""An invocation and its completion, which is the invocation again if there is none."""


def logged_requests(history: Sequence[Operation], trace: Sequence[Event]) -> list[LoggedRequest]:
    """Return the operations whose requests were committed, with their entries."""
    calls = _calls_by_process(history)
    found: list[LoggedRequest] = []
    for group, log in committed_logs(trace).items():
        found += _of_values(group, log, calls)
        if not group:
            found += _of_encryption(log, [call for own in calls.values() for call in own])
    return found


def _calls_by_process(history: Sequence[Operation]) -> dict[str, list[_Call]]:
    """Return the calls of each client, by the name that it has in its requests."""
    calls: defaultdict[str, list[_Call]] = defaultdict(list)
    for operation in history:
        if operation.process == NEMESIS:
            continue
        own = calls[f"p{operation.process}"]
        if operation.type == "invoke":
            own.append((operation, operation))
        elif own:
            own[-1] = own[-1][0], operation
    return calls


def _written_ns(log: GroupLog, index: int) -> int:
    """Return when the first node wrote a committed entry."""
    _, _, event = log.entries[index, log.committed[index]]
    return event.at_ns if event else -1


def _of_values(
    group: int, log: GroupLog, calls: Mapping[str, Sequence[_Call]]
) -> Iterator[LoggedRequest]:
    """Yield the requests for values. One that was repeated has several entries."""
    entries: defaultdict[tuple[str, int], list[tuple[int, KvRequest]]] = defaultdict(list)
    for index, request in kv_requests(log):
        entries[request.client, request.sequence].append((index, request))
    for (client, _), same in entries.items():
        (first, request), own = same[0], calls.get(client, ())
        begun = bisect_right(own, _written_ns(log, first), key=lambda call: call[0].time_ns)
        if begun:
            value = [request.expected, request.value] if request.op == "cas" else request.value
            words = request.op if request.op == "txn" else f"{request.op} {compact(value)}"
            yield LoggedRequest(*own[begun - 1], group, [index for index, _ in same], words)


def _of_encryption(log: GroupLog, calls: Sequence[_Call]) -> Iterator[LoggedRequest]:
    """Yield the registrations and changes of keys. A reply names its entry; a request without one,
    as after a halt, is known by what it registers.
    """
    answered = {_field(ended, "index"): (invoked, ended) for invoked, ended in calls}
    unanswered = [call for call in calls if call[1].type != "ok"]
    unanswered.sort(key=lambda call: call[0].time_ns)
    for entry in encryption_entries(log):
        call, words = answered.get(entry.index), "a change of data keys"
        if new := entry.registration:
            writer = writer_name(new.full_node_id)
            words = f"registration of {writer} under key {new.dek_id} at epoch {new.local_epoch}"
            call = call or _last_to_ask(new, _written_ns(log, entry.index), unanswered)
        if call:
            yield LoggedRequest(*call, 0, [entry.index], words)


def _last_to_ask(new: Registration, written_ns: int, calls: Sequence[_Call]) -> _Call | None:
    wanted = [new.dek_id, new.full_node_id, new.local_epoch]
    for invoked, ended in reversed(calls):
        is_over = ended.type == "fail" and ended.time_ns < written_ns
        asked = [_field(invoked, name) for name in ("dek_id", "full_node_id", "epoch")]
        if asked == wanted and invoked.time_ns <= written_ns and not is_over:
            return invoked, ended
    return None


def _field(operation: Operation, name: str) -> object:
    return operation.value.get(name) if isinstance(operation.value, dict) else None


@once_per_trace
def replays(trace: Sequence[Event]) -> set[int]:
    """Return the ids of the events that checkers take for replays. A real process does not know
    how far the one before it had come.
    """
    replicas: defaultdict[tuple[str, int], ReplicaState] = defaultdict(ReplicaState)
    found = set()
    for event in trace:
        replica = replicas[event.node, event.group]
        if type(event) is Started:
            replica.started(event)
        elif type(event) is Installed:
            replica.installed(event)
        elif type(event) is HitPoint:
            replica.hit(event)
        elif type(event) is Applied:
            if replica.is_replay(event):
                found.add(id(event))
            if event.decision != "halt":
                replica.took(event)
    return found
