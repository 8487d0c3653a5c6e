"""Data types of the consensus: log entries, the persistent state, and the messages between peers.

Every message has `sender`, `to` (node names such as ``"n1"``) and `term`; the node adds the raft
group. msgspec encodes them as the tagged union `Message`. Sources: Ongaro & Ousterhout 2014 (the
paper), Ongaro's thesis 2014 §4.2.3 (pre-vote), §6.4 (read index), §3.10 (leadership transfer),
etcd-io/raft (conflict hints, check quorum).
"""

import msgspec

from reprise.cluster.reference.raft.configuration import Configuration


class Entry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One log entry.

    Empty `data` is the no-op of a new term; other data is opaque, except a configuration.
    """

    index: int
    term: int
    data: bytes


class HardState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """State kept besides the log. `commit` is a hint; the rest is fsynced before any reply."""

    term: int
    vote: str
    commit: int


class SnapshotMeta(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Index and term of the last entry that a snapshot covers, and the configuration at that index.

    The configuration is stored as separate fields, with `changed` for its `index`, because
    snapshots written before membership changes existed end after `voters`.
    """

    index: int
    term: int
    voters: tuple[str, ...]
    outgoing: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    changed: int = 0

    @property
    def configuration(self) -> Configuration:
        """The configuration at `index`."""
        return Configuration(self.voters, self.outgoing, self.learners, self.changed)


class _Message(msgspec.Struct, frozen=True, array_like=True, tag_field="type", gc=False):
    sender: str
    to: str
    term: int


class VoteRequest(_Message, frozen=True, tag="vote"):
    """Ask for a vote.

    With `pre` it is a pre-vote: `term` is the term in which the sender would campaign, and no peer
    changes its term. With `transfer` the leader has asked for the election, so recent contact with
    the leader is no reason to refuse.
    """

    pre: bool
    last_index: int
    last_term: int
    transfer: bool = False


class VoteReply(_Message, frozen=True, tag="vote_reply"):
    """The reply to a vote request.

    A granted pre-vote has the term of the request, a refusal that of the voter.
    """

    pre: bool
    granted: bool


class Append(_Message, frozen=True, tag="append"):
    """The entries after (`prev_index`, `prev_term`), if any, and the leader's commit index."""

    prev_index: int
    prev_term: int
    commit: int
    entries: tuple[Entry, ...]


class AppendReply(_Message, frozen=True, tag="append_reply"):
    """The reply to an append.

    With `ok` the follower's log matches the leader's up to `index`, durably. Otherwise `index` is
    the rejected `prev_index` and (`hint_index`, `hint_term`) the last entry where the logs may
    match.
    """

    ok: bool
    index: int
    hint_index: int
    hint_term: int


class Heartbeat(_Message, frozen=True, tag="heartbeat"):
    """Proof that the leader is alive, and the number of its round (`read`), which confirms reads.

    `commit` is at most the index up to which the follower is known to match.
    """

    commit: int
    read: int


class HeartbeatReply(_Message, frozen=True, tag="heartbeat_reply"):
    """Confirms the term and the round of a heartbeat."""

    read: int


class SnapshotChunk(_Message, frozen=True, tag="snapshot"):
    """The bytes from `offset` on of the snapshot `meta`, whose file has `total` bytes."""

    meta: SnapshotMeta
    offset: int
    total: int
    data: bytes


class SnapshotReply(_Message, frozen=True, tag="snapshot_reply"):
    """The reply to a snapshot chunk.

    `next_offset` is the first byte of snapshot `index` that the follower still needs; it equals the
    total size once the snapshot is installed. ``-1`` means that the follower refused the snapshot
    (start again).
    """

    index: int
    next_offset: int


class TimeoutNow(_Message, frozen=True, tag="timeout_now"):
    """The leader asks the peer to start an election at once, to take over leadership."""


class ReadRequest(_Message, frozen=True, tag="read"):
    """A follower asks the leader for a read index for its local read `request`."""

    request: int


class ReadReply(_Message, frozen=True, tag="read_reply"):
    """The leader's reply: a read is linearizable from applied index `index` on; 0: not now."""

    request: int
    index: int


class RegisterWriter(_Message, frozen=True, tag="register_writer"):
    """The sender asks the leader to register it as a writer under data key `dek_id`.

    Not part of the consensus: `cluster.reference.node.replica` handles it.
    """

    dek_id: int
    full_node_id: int
    local_epoch: int


class CapabilityRequest(_Message, frozen=True, tag="capability_request"):
    """The leader asks a member whether it can encrypt; see `cluster.reference.node.member_poll`."""


class Capability(_Message, frozen=True, tag="capability"):
    """The reply: whether the sender is started with data keys, and the full id it writes under."""

    capable: bool
    full_node_id: int


class ForwardedWrite(_Message, frozen=True, tag="forwarded_write"):
    """A follower passes a client's write, the data of an entry, on to the leader.

    Not part of the consensus: `cluster.reference.node.replica` handles it.
    """

    data: bytes


Message = (
    VoteRequest
    | VoteReply
    | Append
    | AppendReply
    | Heartbeat
    | HeartbeatReply
    | SnapshotChunk
    | SnapshotReply
    | ReadRequest
    | ReadReply
    | TimeoutNow
    | RegisterWriter
    | CapabilityRequest
    | Capability
    | ForwardedWrite
)
