"""Rebuilds the logs of all nodes and the committed log of each group from the trace.

`GroupLog` adds the log of each node to the tree of entries in `harness.checkers.raft.entries`;
`encryption_entries`, `kv_requests` and `clock_ceilings` decode committed bytes. No other checker
module decodes log entries.
"""

from collections.abc import Callable, Iterator, Sequence

import msgspec

from reprise.cluster.reference.encryption.payloads import (
    Bootstrap,
    FsmWireMalformed,
    FsmWireSubtagError,
    FsmWireVersionError,
    Registration,
    Rotation,
    decode_bootstrap,
    decode_registration,
    decode_rotation,
)
from reprise.cluster.reference.machine.entries import (
    ENCRYPTION_OPCODES,
    OPCODE_BATCH,
    OPCODE_KV,
    OPCODE_LEASE,
    OPCODE_REGISTRATION,
    LeaseMalformed,
    body_of,
    decode_lease,
    opcode_of,
)
from reprise.cluster.reference.machine.kv_requests import (
    KvMalformed,
    KvRequest,
    decode_batch,
    decode_kv,
)
from reprise.cluster.trace import (
    Appended,
    Committed,
    Event,
    Installed,
    KeysStored,
    RoleChanged,
    Started,
)
from reprise.harness.checkers.raft.entries import UNKNOWN, Conflict, EntryTree
from reprise.harness.checkers.reference.raft.encrypted_entries import EntryReader
from reprise.harness.checkers.reference.run_keys import revealed
from reprise.harness.checkers.trace_views import once_per_trace


class TracedLog:
    """The log of one node as far as the trace reports it: `terms` by index, and the
    `last` index.
    """

    __slots__ = ("last", "terms")

    def __init__(self) -> None:
        self.terms: dict[int, int] = {0: 0}
        self.last = 0

    def term_at(self, index: int) -> int:
        """Return the term of the entry of this node at `index`, or `UNKNOWN`."""
        return self.terms.get(index, UNKNOWN)

    def forget_behind(self, index: int) -> None:
        """Remove the terms of all entries after `index`."""
        for gone in range(index + 1, self.last + 1):
            self.terms.pop(gone, None)


class LostLogTail(msgspec.Struct, frozen=True, gc=False):
    """A node that restarted (`started`) with a log that ends before `commit`; `holders` still have
    that entry.
    """

    started: Started
    commit: int
    holders: tuple[str, ...]


class GroupLog(EntryTree[bytes]):
    """The entries of one raft group, and which of them each node has."""

    def __init__(self) -> None:
        super().__init__()
        self.peers: dict[str, TracedLog] = {}
        self.shrinkings: list[LostLogTail] = []
        self.has_keys = False
        """Whether the nodes have data keys, so that bootstraps and rotations take effect."""
        self.raft_cutover = 0
        """The entry after which all entries are encrypted, as the nodes say; 0: none."""
        self.unreadable: list[int] = []
        """Committed entries after the cutover that no data key decrypts."""

    def append(self, peer: TracedLog, event: Appended) -> Conflict | None:
        """Append entries to the log of `peer`, replacing what was there and after it; return the
        first conflict.
        """
        first = event.entries[0][0]
        terms = peer.terms
        previous = terms.get(first - 1, UNKNOWN)
        if first <= peer.last:
            peer.forget_behind(first - 1)
        conflict = None
        index = first
        for index, term, data in event.entries:
            found = self.add((index, term), data, previous, event)
            conflict = conflict or found
            terms[index] = previous = term
        peer.last = index
        return conflict

    def restart(self, peer: TracedLog, last_index: int) -> None:
        """Record that a node restarted with a log that ends at `last_index`.

        The node may have crashed after writing entries and before reporting them, so its reported
        log is kept only as far as it agrees with the committed one.
        """
        confirmed = min(peer.last, self.commit, last_index)
        while confirmed > 0 and peer.term_at(confirmed) != self.committed.get(confirmed, UNKNOWN):
            confirmed -= 1
        peer.forget_behind(confirmed)
        peer.last = last_index

    def note_shrinking(self, event: Started) -> None:
        """Record a log that lost committed entries, and which other nodes hold the commit index at
        that time.
        """
        holders = [
            node
            for node, peer in self.peers.items()
            if node != event.node and peer.last >= self.commit
        ]
        self.shrinkings.append(LostLogTail(event, self.commit, tuple(holders)))

    def tip(self, peer: TracedLog, index: int, term: int) -> None:
        """Record the end of a log as its node reports it (candidates do). This confirms the whole
        path to that entry.
        """
        if index <= peer.last and (index, term) in self.entries:
            for position, term_there in self.path(index, term):
                if position in peer.terms:
                    return
                peer.terms[position] = term_there

    def install(self, peer: TracedLog, index: int) -> None:
        """Replace the log of a node by a snapshot at `index`."""
        peer.terms = {index: self.committed.get(index, UNKNOWN)}
        peer.last = index

    def fill_holes(self) -> None:
        """Commit entries that were reported only after the event that committed them."""
        index = self.commit
        while index > 0:
            term = self.committed.get(index, UNKNOWN)
            for position, term_there in self.path(index, term):
                self.committed[position] = term_there
                index = position
            index -= 1

    def decrypt(self) -> None:
        """Replace the data of committed entries after the raft cutover by what was encrypted."""
        reader = EntryReader(self.raft_cutover)
        for index, data in list(self.committed_data()):
            readable = reader.read(index, data)
            if readable is None:
                self.unreadable.append(index)
            elif readable is not data:
                entry_id = (index, self.committed[index])
                self.entries[entry_id] = (readable, *self.entries[entry_id][1:])

    def committed_data(self) -> Iterator[tuple[int, bytes]]:
        """Yield (index, bytes) of every known committed entry, in order."""
        for index in range(1, self.commit + 1):
            data = self.data(index)
            if data is not None:
                yield index, data


class EncryptionEntry(msgspec.Struct, frozen=True, gc=False):
    """A committed entry with an encryption opcode.

    `registration` is set for a well-formed opcode 0x03, `change` for a bootstrap or rotation on
    nodes with data keys. Otherwise `error_class` is the error with which every replica must halt.
    """

    index: int
    opcode: int
    registration: Registration | None = None
    error_class: str = ""
    change: Bootstrap | Rotation | None = None


@once_per_trace
def committed_logs(trace: Sequence[Event]) -> dict[int, GroupLog]:
    """Return the log of each group, built from the whole trace."""
    logs: dict[int, GroupLog] = {}
    has_keys = False
    for event in trace:
        if type(event) not in _LOG_EVENTS:
            continue
        log = logs.get(event.group)
        if log is None:
            log = logs[event.group] = GroupLog()
        peer = log.peers.get(event.node)
        if peer is None:
            peer = log.peers[event.node] = TracedLog()
        if isinstance(event, Appended):
            log.append(peer, event)
        elif isinstance(event, Committed):
            log.commit_to(event.index, event.term)
        elif isinstance(event, RoleChanged):
            log.tip(peer, event.last_index, event.last_term)
        elif isinstance(event, Started):
            if event.last_index < min(peer.last, log.commit):
                log.note_shrinking(event)
            log.restart(peer, event.last_index)
        elif isinstance(event, Installed):
            log.install(peer, event.index)
        elif isinstance(event, KeysStored):
            has_keys = True
            log.raft_cutover = log.raft_cutover or event.raft_cutover
    for log in logs.values():
        log.has_keys = has_keys
        log.fill_holes()
        if log.raft_cutover:
            log.decrypt()
    return logs


_LOG_EVENTS = frozenset({Appended, Committed, Installed, KeysStored, RoleChanged, Started})


def encryption_entries(log: GroupLog) -> list[EncryptionEntry]:
    """Return the committed entries with opcodes 0x03 to 0x07, in log order."""
    return [
        _decode(index, opcode, body_of(data), has_keys=log.has_keys)
        for index, data in log.committed_data()
        if (opcode := opcode_of(data)) in ENCRYPTION_OPCODES
    ]


def _decode(index: int, opcode: int, payload: bytes, *, has_keys: bool) -> EncryptionEntry:
    try:
        if opcode == OPCODE_REGISTRATION:
            return EncryptionEntry(index, opcode, decode_registration(payload))
        decoder = _DECODERS.get(opcode)
        if decoder is None:
            return EncryptionEntry(index, opcode, error_class="UnknownEncryptionOpcode")
        change = decoder(payload)
    except (FsmWireMalformed, FsmWireVersionError, FsmWireSubtagError) as error:
        return EncryptionEntry(index, opcode, error_class=type(error).__name__)
    if has_keys:
        return EncryptionEntry(index, opcode, change=change)
    return EncryptionEntry(index, opcode, error_class="KekNotConfigured")


_DECODERS: dict[int, Callable[[bytes], Bootstrap | Rotation]] = {
    0x04: decode_bootstrap,
    0x05: decode_rotation,
}


def kv_requests(log: GroupLog) -> Iterator[tuple[int, KvRequest]]:
    """Yield (index, request) of every committed key-value request, with values as in the history.
    Malformed entries are skipped: they change nothing.
    """
    for index, data in log.committed_data():
        opcode = opcode_of(data)
        try:
            if opcode == OPCODE_KV:
                yield index, _as_in_history(decode_kv(body_of(data)))
            elif opcode == OPCODE_BATCH:
                for request in decode_batch(body_of(data)):
                    yield index, _as_in_history(request)
        except KvMalformed:
            continue


def _as_in_history(request: KvRequest) -> KvRequest:
    """Return the request with the values that the client has hidden
    (`harness.checkers.reference.run_keys`).
    """
    value, expected = revealed(request.value), revealed(request.expected)
    if value is request.value and expected is request.expected:
        return request
    return msgspec.structs.replace(request, value=value, expected=expected)


def clock_ceilings(log: GroupLog) -> dict[int, int]:
    """Return index -> ceiling in milliseconds of every committed lease of the clock."""
    ceilings = {}
    for index, data in log.committed_data():
        if opcode_of(data) == OPCODE_LEASE:
            try:
                ceilings[index] = decode_lease(body_of(data))
            except LeaseMalformed:
                continue
    return ceilings
