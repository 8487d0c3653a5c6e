"""Record what each node has acknowledged to others, from its messages and its trace events.

A message that others rely on (a vote, an acknowledgement) counts from the moment it is sent,
whether or not the node has written anything. `harness.checkers.reference.durability.disk_images`
checks that each disk image has all of it.
"""

from __future__ import annotations

import zlib

from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.raft.messages import (
    AppendReply,
    HeartbeatReply,
    Message,
    SnapshotReply,
    VoteReply,
    VoteRequest,
)
from reprise.cluster.trace import (
    Appended,
    Applied,
    EpochBegun,
    Event,
    Installed,
    KeysStored,
    Started,
    Stopped,
)
from reprise.harness.checkers.reference.durability.disk_images import AcknowledgedState
from reprise.harness.checkers.reference.registry.reference_model import RowKey

_PROMISING = (AppendReply, HeartbeatReply, SnapshotReply, VoteReply, VoteRequest)
_ROW_WRITTEN = ("insert", "advance")


class _GroupPromises:
    def __init__(self) -> None:
        self.term = 0
        self.vote_term = 0
        self.vote = ""
        self.snapshot = 0
        self.up_to = 0
        self.entries: dict[int, tuple[int, int]] = {}
        self.rows: dict[RowKey, int] = {}
        self.keys = 0
        self.epochs: dict[int, int] = {}
        self.cutovers = 0


class Acknowledgements:
    """What all nodes have acknowledged so far, and so must not forget."""

    def __init__(self) -> None:
        self._groups: dict[tuple[str, int], _GroupPromises] = {}

    def of(self, node: str, group: int) -> AcknowledgedState:
        promises = self._of_group(node, group)
        return AcknowledgedState(
            term=promises.term,
            vote_term=promises.vote_term,
            vote=promises.vote,
            snapshot=promises.snapshot,
            up_to=promises.up_to,
            entries=dict(promises.entries),
            rows=dict(promises.rows),
            keys=promises.keys,
            epochs=dict(promises.epochs),
        )

    def cutovers(self, node: str) -> int:
        """Return how many cutovers of data keys `node` has stored."""
        return self._of_group(node, 0).cutovers

    def sent(self, group: int, message: Message) -> None:
        """Record a message that was sent. Pre-votes promise nothing."""
        if not isinstance(message, _PROMISING) or getattr(message, "pre", False):
            return
        promises = self._of_group(message.sender, group)
        promises.term = max(promises.term, message.term)
        if isinstance(message, VoteRequest):
            promises.vote_term, promises.vote = message.term, message.sender
        elif isinstance(message, VoteReply) and message.granted:
            promises.vote_term, promises.vote = message.term, message.to
        elif isinstance(message, AppendReply) and message.ok:
            promises.up_to = max(promises.up_to, message.index)

    def observe(self, event: Event) -> None:
        promises = self._of_group(event.node, event.group)
        if type(event) is Appended:
            self._appended(promises, event)
        elif type(event) is Applied and event.decision in _ROW_WRITTEN and event.row_writes:
            promises.rows[event.dek_id, node16(event.full_node_id)] = event.index
        elif type(event) is Applied and event.decision == "keys":
            promises.keys = event.index
        elif type(event) is EpochBegun:
            promises.epochs[event.dek_id] = event.epoch
        elif type(event) is KeysStored:
            promises.cutovers = (event.storage_cutover > 0) + (event.raft_cutover > 0)
        elif type(event) is Installed:
            promises.snapshot = promises.up_to = event.index
            promises.entries.clear()
            promises.rows.clear()
            promises.keys = 0
        elif type(event) is Started:
            promises.snapshot = max(promises.snapshot, event.snapshot_index)
        elif type(event) is Stopped:
            for (node, _), standing in self._groups.items():
                if node == event.node:
                    standing.rows.clear()
                    standing.keys = 0

    def _appended(self, promises: _GroupPromises, event: Appended) -> None:
        """Record appended entries; they replace those from their first index on."""
        first, last = event.entries[0][0], event.entries[-1][0]
        for index in [index for index in promises.entries if index >= first]:
            del promises.entries[index]
        for index, term, data in event.entries:
            promises.entries[index] = (term, zlib.crc32(data))
        promises.up_to = last if event.durable else min(promises.up_to, last)

    def _of_group(self, node: str, group: int) -> _GroupPromises:
        return self._groups.setdefault((node, group), _GroupPromises())
