"""The Raft consensus core of Reprise: one `core.Raft` per group and node, without any I/O.

A peer takes messages, the time, random numbers and snapshots, and returns a `Ready`: what to send,
write and apply. The package imports nothing else of this project. Sources: Ongaro & Ousterhout 2014
("the paper"), Ongaro's thesis 2014, and etcd-io/raft, whose `Ready` / `Advance` contract and
pipelining it follows.

How to use a peer:

1. Create a `core.Raft` from a `RaftConfig`, the contents of the disk (`Restored`: hard state,
   newest snapshot, the entries after it, the durable applied index), a `SnapshotSource`, a source
   of random numbers and the current time. `RaftInvariantBroken` here means that the data on the
   disk is inconsistent: do not start, keep the disk.
2. Call `step` for every message that arrives, `wake` when `deadline_ns` is reached, `propose` and
   `read` for client requests. All times are integers of one monotonic clock. No call blocks and
   there are no callbacks.
3. While `has_ready()`: take `ready()`, do its steps in the order given in the module `ready`, call
   `advance`, apply `committed`, call `applied_to`. Handle one Ready at a time; messages may be
   stepped in between.
4. Send `messages_after` only after the writes of the same Ready are durable. Votes and
   acknowledgements are only correct under this rule.
5. If a step fails, stop the peer: it cannot handle a failed disk. The only exception is a received
   snapshot that does not verify: call `refuse_snapshot` between `ready` and `advance` and leave the
   disk as it was.
6. A Ready with `install` has no entries and nothing to apply. After its `advance` the log starts
   after the snapshot and `applied` is the snapshot's index.
7. Answer a proposal when its (index, term) is applied, and answer "lost" when an entry of another
   term is applied at that index. Until then the outcome is unknown. Answer a read once `applied`
   has reached its index. Messages can be lost, so the node needs its own timeouts for both, and
   calls `give_up_read` for a read that timed out.
8. Never reuse the `request` number of a read on the same data directory, not even after a restart:
   a reply to the earlier process may still arrive.
9. After a snapshot is durable, `compact` the log in memory. Compacting beyond the newest snapshot
   makes it impossible to catch up followers and ends in `RaftInvariantBroken`.
10. A snapshot contains the configuration at its index: create its metadata with `meta_at`.
11. `change` and `transfer` change the membership and the leader. A peer that will be added starts
    without voters, with an empty disk and under a name that was never used before: votes are
    counted by name.
12. A node that halts or stops should write `hard_state()`, so that the next start knows the commit
    index.

Deliberate choices: a commit index travels with appends and heartbeats, never in a message of its
own; reads start a round of heartbeats at once, shared by all reads of one Ready; the hard state is
not written for a commit index alone.

Modules: `messages`, `ready`, `config`, `errors`, `configuration` (data types); `log`, `progress`,
`quorum` (components); `peer` (the state); `election`, `heartbeat`, `replication`,
`snapshot_transfer`, `read_index`, `membership`, `transfer` (decisions, as mixins of `Peer`); `core`
(the public interface). Each decision that a seeded bug may override is a small method of its own.
"""
