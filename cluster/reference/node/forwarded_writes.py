"""`ForwardedWrites`: writes that a follower passed on to the leader, and the requests that wait for
them.

The leader does not answer. The follower knows the outcome when it applies the entry itself, which
it recognizes by client and number of the request; a lost write is one with unknown outcome.
"""

from reprise.cluster.reference.machine.entries import OPCODE_KV, body_of, opcode_of
from reprise.cluster.reference.machine.kv_requests import KvMalformed, decode_kv
from reprise.cluster.reference.node.group_state import GroupState
from reprise.cluster.reference.node.outbox import Outbox
from reprise.cluster.reference.raft.messages import Entry, ForwardedWrite
from reprise.cluster.requests import Reply, unknown

FORWARDED_MAX = 4096
"""Limit for the writes that wait at one follower."""

FORWARDED_TIMEOUT_NS = 10_000_000_000

_LOST = unknown("DeadlineExceeded", "the leader may have lost the forwarded write")

_Identity = tuple[str, int]
"""Client and number of a request."""


class ForwardedWrites:
    """The waiting requests of one replica; see the module."""

    def __init__(self, group: GroupState, outbox: Outbox) -> None:
        self._group = group
        self._outbox = outbox
        self._waiting: dict[_Identity, tuple[int, int]] = {}
        """Write -> (request, time), oldest first."""

    def forward(self, data: bytes, request: int, now_ns: int) -> bool:
        """Send the entry `data` of `request` to the leader.

        Return False if it must be proposed or refused here: this node leads or knows no leader, the
        entry has no single key-value request, or too many wait.
        """
        raft = self._group.raft
        if raft.role == "leader" or not raft.leader or len(self._waiting) >= FORWARDED_MAX:
            return False
        identity = _identity(data)
        if identity is None:
            return False
        replaced = self._waiting.pop(identity, None)
        if replaced is not None:
            self._outbox.complete(replaced[0], _LOST)
        self._waiting[identity] = (request, now_ns)
        message = ForwardedWrite(raft.id, raft.leader, raft.term, self.outgoing(data))
        self._outbox.send(self._group.group, message)
        return True

    def outgoing(self, data: bytes) -> bytes:
        """Return the entry to send for `data`: the leader completes it."""
        return data

    def resolve(self, entry: Entry, reply: Reply) -> None:
        """Send `reply` to the request that waits for this entry, if any; it was applied
        just now.
        """
        if not self._waiting:
            return
        keys = self._group.machine.keys
        identity = _identity(entry.data if keys is None else keys.readable(entry.index, entry.data))
        if identity in self._waiting:
            self._outbox.complete(self._waiting.pop(identity)[0], reply)

    def time_out(self, now_ns: int) -> None:
        """End the writes that have waited too long."""
        while self._waiting:
            identity, (request, since_ns) = next(iter(self._waiting.items()))
            if now_ns - since_ns < FORWARDED_TIMEOUT_NS:
                return
            del self._waiting[identity]
            self._outbox.complete(request, _LOST)


def _identity(data: bytes) -> _Identity | None:
    if opcode_of(data) != OPCODE_KV:
        return None
    try:
        request = decode_kv(body_of(data))
    except KvMalformed:
        return None
    return request.client, request.sequence
