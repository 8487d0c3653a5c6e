"""`Ready`: everything that the node must do for the consensus, in the order in which to do it.

The order is the safety argument (compare etcd-io/raft `doc.go`), so it is defined here and nowhere
else:

1. send `messages_now` – a leader may replicate in parallel with its own disk (thesis §10.2.1);
2. spool `chunks`; when `install` is set the spooled snapshot is complete: verify it, save the raft
   snapshot record, then swap the store;
3. write `entries` to the log (an entry at an existing index replaces it and everything after it),
   then `hard_state`; fsync when `must_sync`;
4. send `messages_after` – votes and acknowledgements, which claim that the writes of step 3 are
   durable;
5. call `raft.advance(ready, now_ns)`; apply `committed` in order; call `raft.applied_to(index)`;
6. answer `reads` whose index is at or below the applied index, `lost_reads` with "not now".

A node that cannot do one of these steps must stop: `Raft` has no call that reports a failed step.
"""

from typing import Any, TypeAlias

import msgspec

from reprise.cluster.reference.raft.messages import (
    Entry,
    HardState,
    Message,
    SnapshotChunk,
    SnapshotMeta,
)
from reprise.cluster.trace import Event

Decision: TypeAlias = tuple[type[Event], dict[str, Any]]
"""A trace event of the consensus: its type and the fields that this type adds to all events."""


class ReadState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The local read `request` may be answered once `index` is applied."""

    request: int
    index: int


class Ready(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One batch of work; the module docstring gives the order."""

    messages_now: tuple[Message, ...] = ()
    chunks: tuple[SnapshotChunk, ...] = ()
    install: SnapshotMeta | None = None
    entries: tuple[Entry, ...] = ()
    hard_state: HardState | None = None
    must_sync: bool = False
    messages_after: tuple[Message, ...] = ()
    committed: tuple[Entry, ...] = ()
    reads: tuple[ReadState, ...] = ()
    lost_reads: tuple[int, ...] = ()
    decisions: tuple[Decision, ...] = ()
    """For the trace only."""
