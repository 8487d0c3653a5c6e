"""`WaitingReads`: reads that wait until a leader confirms their index and the replica has applied
it.
"""

from collections.abc import Sequence

from reprise.cluster.reference.node.group_state import GroupState
from reprise.cluster.reference.node.outbox import Outbox
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.trace_events import TraceEmitter
from reprise.cluster.reference.raft.ready import ReadState
from reprise.cluster.requests import ok, refused, unknown

READ_TIMEOUT_NS = 10_000_000_000
"""Limit for a read: its request or reply between nodes may have been lost."""


class WaitingReads:
    """The reads of one replica. `indexed` has (index, request) of those whose index is known."""

    def __init__(self, group: GroupState, outbox: Outbox, events: TraceEmitter) -> None:
        self.indexed: list[tuple[int, int]] = []
        self._group = group
        self._outbox = outbox
        self._events = events
        self._reads: dict[int, tuple[Query, int]] = {}
        """Request -> (query, time of the request), oldest first."""

    def add(self, request: int, query: Query, now_ns: int) -> None:
        """Let `request` wait for its index."""
        self._reads[request] = (query, now_ns)

    def take(self, confirmed: Sequence[ReadState], lost: Sequence[int]) -> None:
        """Note what the leader confirmed, refuse the `lost` reads, and answer those that can be."""
        for state in confirmed:
            self.indexed.append((state.index, state.request))
        for request in lost:
            if self._reads.pop(request, None) is not None:
                self._outbox.complete(
                    request, refused("Unavailable", "no leader confirms the read now")
                )
        if self.indexed:
            self.answer()

    def answer(self) -> None:
        """Answer the reads whose index is applied."""
        machine, raft = self._group.machine, self._group.raft
        applied = machine.applied
        waiting = []
        for index, request in self.indexed:
            if index > applied:
                waiting.append((index, request))
                continue
            read = self._reads.pop(request, None)
            if read is not None:
                if self._events.tracing:
                    self._events.answered(request, read[0], index, applied, raft)
                self._outbox.complete(request, ok(read[0].answer(machine)))
        self.indexed = waiting

    def time_out(self, now_ns: int) -> None:
        """End the reads that have waited too long."""
        while self._reads:
            request, (_, started_ns) = next(iter(self._reads.items()))
            if now_ns - started_ns < READ_TIMEOUT_NS:
                return
            del self._reads[request]
            self.indexed = [read for read in self.indexed if read[1] != request]
            self._group.raft.give_up_read(request)
            self._outbox.complete(
                request,
                unknown("DeadlineExceeded", "the index of the read was not reached in time"),
            )
