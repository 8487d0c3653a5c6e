"""The trace: typed events that nodes and worlds record during a run.

One frozen struct for each kind of event. Checkers, the report and the fingerprint read only these.
Fields hold integers, strings, bytes and tuples of them, so that two runs of one seed give the same
bytes. Changing a struct changes the trace files of earlier runs and all fingerprints.

Every event has four common fields: `at_ns` (nanoseconds of the world's clock since the start of the
run; a node leaves -1, and the world sets it when it stores the event), `node` (a name such as
``"n1"``), `incarnation` (which start of that node, from 1) and `group` (the number of the Raft
group; 0 is the default group).
"""

from typing import Final, NamedTuple

import msgspec

from reprise.cluster.raft_events import RaftEvent, UnreadLine


class _Fact(msgspec.Struct, frozen=True, array_like=True, tag_field="kind", kw_only=True, gc=False):
    at_ns: int = -1
    node: str
    incarnation: int
    group: int = 0


class Started(_Fact, frozen=True, tag="started"):
    """A node opened one group: recovery is complete, the replay of committed entries follows.

    `have` is the durable applied index found on disk, `snapshot_index` the newest usable snapshot's
    index (0: none), `restored` whether the store was rebuilt from that snapshot, `last_index` the
    end of the log, `commit` the commit index at the start, `row_horizon` the highest Raft index of
    any registry row in the store (the node is *recovering* until its applied index reaches it),
    `torn_bytes` how many bytes of a torn log tail were cut off.
    """

    have: int
    snapshot_index: int
    restored: bool
    last_index: int
    commit: int
    row_horizon: int
    torn_bytes: int


class RoleChanged(_Fact, frozen=True, tag="role"):
    """A node changed its Raft role or term. `role`: follower, pre_candidate, candidate, leader."""

    role: str
    term: int
    last_index: int
    last_term: int


class Transferred(_Fact, frozen=True, tag="transferred"):
    """A node became leader of `term` because the previous leader transferred leadership to it."""

    term: int


class Reconfigured(_Fact, frozen=True, tag="reconfigured"):
    """A node adopted the configuration of entry `index` (0: the first one), or `applied` that
    entry.

    `outgoing` are the previous voters, only while the configuration is joint. A spare node has no
    voters until it is added.
    """

    index: int
    voters: tuple[str, ...]
    outgoing: tuple[str, ...]
    learners: tuple[str, ...]
    applied: bool


class Appended(_Fact, frozen=True, tag="appended"):
    """Entries were written to the local log: `entries` is a tuple of (index, term, data).

    They replace everything at these indexes and after them. `durable` is true when they were
    fsynced before this event.
    """

    entries: tuple[tuple[int, int, bytes], ...]
    durable: bool


class Committed(_Fact, frozen=True, tag="committed"):
    """The node learnt that entries up to `index` (of term `term`) are committed.

    If it found that out by counting copies as leader of `counted_term`, `acknowledged` are the
    nodes that had the entry, to its knowledge, and `configuration` is the index of the
    configuration by which it counted.
    """

    index: int
    term: int
    counted_term: int = 0
    configuration: int = 0
    acknowledged: tuple[str, ...] = ()


class Applied(_Fact, frozen=True, tag="applied"):
    """One entry was applied, or refused by a halt (`decision == "halt"`).

    `replay` is true when the index is at or below the highest one ever applied by this data
    directory. `decision`: ``noop_entry`` (empty), ``configuration``, ``kv``, ``lease``,
    ``rejected`` (error response, the index advances), ``insert``, ``advance``, ``noop`` (equal
    epoch), ``noop_older`` (an old entry, replayed), ``keys`` (a bootstrap or rotation took effect),
    ``skipped`` (an operator has told the replica to), ``halt``.

    For registrations `dek_id`, `full_node_id` and `epoch_entry` come from the entry, `epoch_row` is
    the last seen epoch of the row before (-1: no row), `row_index` the Raft index of the row's last
    change (0: unknown), `row_before` and `row_after` are the 12 raw bytes (empty: no row), and
    `row_writes` counts durable writes to the row's key.

    `state_hash` is the hash of the replicated state after the entry, 0 while recovering. `digest`
    is zlib.crc32 of the entry's data.
    """

    index: int
    term: int
    opcode: int
    digest: int
    replay: bool
    decision: str
    error_class: str = ""
    dek_id: int = 0
    full_node_id: int = 0
    epoch_entry: int = -1
    epoch_row: int = -1
    row_index: int = 0
    row_before: bytes = b""
    row_after: bytes = b""
    row_writes: int = 0
    state_hash: int = 0


class Halted(_Fact, frozen=True, tag="halted"):
    """A group halted while applying `index`; its applied index stayed below.

    Then the node exits with code 78.
    """

    index: int
    opcode: int
    error_class: str
    message: str


class SnapshotTaken(_Fact, frozen=True, tag="snapshot"):
    """A local snapshot at `index` is complete: file, durable applied index and log record.

    `durable_applied` is the applied index on disk then, -1 if it cannot be read. `members` are the
    voters, outgoing voters and learners that it records.
    """

    index: int
    size_bytes: int
    state_hash: int
    durable_applied: int = -1
    members: tuple[tuple[str, ...], ...] = ()


class Installed(_Fact, frozen=True, tag="installed"):
    """A snapshot received from the leader `sender` replaced the store; the applied index is now
    `index`.
    """

    index: int
    state_hash: int
    sender: str = ""


class VoteDecided(_Fact, frozen=True, tag="vote"):
    """A node granted or refused the vote, or the `pre`-vote, that `candidate` asked for.

    `reason` of a refusal: ``earlier_term``, ``hears_leader`` (the leader is alive, so there was no
    reply), ``leader_known`` (the term has a leader), ``voted`` (for `voted_for`, in this term),
    ``log`` (the candidate's log is older). The logs end with (`last_index`, `last_term`) here and
    (`candidate_index`, `candidate_term`) there.
    """

    candidate: str
    term: int
    pre: bool
    granted: bool
    reason: str
    voted_for: str
    last_index: int
    last_term: int
    candidate_index: int
    candidate_term: int


class Truncated(_Fact, frozen=True, tag="truncated"):
    """A node removed the entries `first` to `last` from its log, because `sender` sent others.

    `old_term` is the term of the removed entry `first`, `new_term` that of the entry now in its
    place (-1: none). They differ unless the node removed entries without a conflict.
    """

    first: int
    last: int
    old_term: int
    new_term: int
    sender: str


class MatchLost(_Fact, frozen=True, tag="match_lost"):
    """A leader knew that the log of `follower` matches its own up to `before`, and now only up to
    `index`: the follower lost entries that it had acknowledged, or the leader forgot them.
    """

    follower: str
    before: int
    index: int


class ReadAsked(_Fact, frozen=True, tag="read_asked"):
    """A client asked a node for a linearizable read, its number `request`."""

    request: int


class ReadConfirmed(_Fact, frozen=True, tag="read_confirmed"):
    """A leader of `term` gave `requester` the `index` at which its read number `request` may be
    answered. `commit` is the leader's commit index at that moment.
    """

    requester: str
    request: int
    index: int
    term: int
    commit: int


class ReadAnswered(_Fact, frozen=True, tag="read"):
    """A node answered read number `request` of `keys` from its state at `applied`; it had to be at
    least at `index`.
    """

    request: int
    keys: tuple[str, ...]
    index: int
    applied: int
    role: str
    term: int


class Armed(_Fact, frozen=True, tag="armed"):
    """The harness armed a crash point on this node."""

    point: str
    action: str


class HitPoint(_Fact, frozen=True, tag="hit"):
    """An armed crash point fired.

    `action`: kill, power, stall. `index` and `opcode` are those of the entry being processed (or 0,
    -1).
    """

    point: str
    action: str
    index: int
    opcode: int
    role: str


class Passed(_Fact, frozen=True, tag="passed"):
    """A node passed a crash point listed in `NodeConfig.watched_points`.

    `index` and `opcode` are those of the entry being processed (or 0, -1).
    """

    point: str
    index: int
    opcode: int
    role: str


class FalseClaim(_Fact, frozen=True, tag="false_claim"):
    """A node claimed durability while data or directory entries below `path` were not synced.

    `missing` describes the missing fsync (file and byte range, or directory and entry). `index` is
    the entry being processed (0: none).
    """

    durable_id: str
    path: str
    missing: str
    index: int


class Stopped(_Fact, frozen=True, tag="stopped"):
    """A node's process ended with `exit_code`. `cause`: kill, power, halt, error, stop."""

    cause: str
    exit_code: int
    message: str = ""


class WorkLost(_Fact, frozen=True, tag="work_lost"):
    """A power loss took what the program of a system had not fsynced.

    `files` has (path, first byte, end) of each file, `names` the paths that were created, renamed
    or removed.
    """

    files: tuple[tuple[str, int, int], ...]
    names: tuple[str, ...]


class Repaired(_Fact, frozen=True, tag="repaired"):
    """The hook ``repair`` ran after this incarnation had refused to start, or raised `error`."""

    error: str = ""


class RestoreBegun(_Fact, frozen=True, tag="restore_begun"):
    """The disk of a stopped node is about to be wiped, for the restore of a backup."""


class Restored(_Fact, frozen=True, tag="restored"):
    """All nodes were killed at `began_ns` and wiped, and now have a backup in place of their data.

    It was saved at `saved_at`, which had applied all that was acknowledged until `applied_ns`.
    """

    began_ns: int
    saved_at: str
    applied_ns: int


NEW_IDENTITY: Final = "new-identity"
"""The action of the `Fault` by which a node gets another `Identity`."""


class Identity(NamedTuple):
    """What a system's program knows a node by."""

    name: str
    address: str


class MembersListed(_Fact, frozen=True, tag="members_listed"):
    """The sorted `lists` of members that nodes gave after `waited_ns`, and the errors of those that
    were `silent`. The cluster had these `members` then, and the `former` ones had left it.
    """

    members: dict[str, Identity]
    former: list[Identity]
    lists: dict[str, list[str]] = {}
    silent: dict[str, str] = {}
    waited_ns: int = 0


class ExitExcused(_Fact, frozen=True, tag="exit_excused"):
    """This incarnation ended by itself while the node `needed` was away, or just afterwards.

    If that is its own node, one of its other processes had just been killed.
    """

    needed: str


class ZerosLeft(_Fact, frozen=True, tag="zeros_left"):
    """A power loss kept the new length of these `files`, with zeros in place of the lost bytes."""

    files: tuple[str, ...]


class Logged(_Fact, frozen=True, tag="logged"):
    """The program of a system wrote a line that reports an error into its log.

    `error` is the error line, if `line` only announces that, or had to be shortened.
    """

    line: str
    error: str = ""


class Backtrace(_Fact, frozen=True, tag="backtrace"):
    """The root `error` and the `place` of a crash, see `cluster.backtraces`.

    It belongs to the exit of its process if it `is_fatal`, and else to its next `Logged`. Only
    checkers get it: a stored run has the log, and its findings have both fields.

    One with `repeats` belongs to neither: the node has logged it so often near the end of the run.
    Nor does one with `in_all`: its process has logged it so often.
    """

    error: str
    place: str
    is_fatal: bool
    repeats: int = 0
    in_all: int = 0


class Asserted(_Fact, frozen=True, tag="asserted"):
    """The program of a system reported an assertion; without a `node` it was a client program.

    `rule`: always, always-or-unreachable, sometimes, reachable, unreachable. `outcome`: declared,
    true, false. `place` is file and line, `details` the beginning of the program's JSON.
    """

    message: str
    rule: str
    outcome: str
    place: str = ""
    details: str = ""

    @property
    def is_violated(self) -> bool:
        """Whether it shows a bug by itself."""
        if self.rule == "unreachable":
            return self.outcome != "declared"
        return self.rule.startswith("always") and self.outcome == "false"


class AssertionsUnread(_Fact, frozen=True, tag="assertions_unread"):
    """`count` lines in a file of assertions could not be read; `line` shows the first.

    With `torn` they lack their end, as after a kill.
    """

    line: str
    count: int
    torn: bool


class Reported(_Fact, frozen=True, tag="reported"):
    """The program of a system has printed an event of Raft, which names its own group.

    Its time is that at which the line arrived, so it may have happened earlier. Only the events of
    one node are certainly in order.
    """

    body: RaftEvent | UnreadLine


class KeysStored(_Fact, frozen=True, tag="keys"):
    """A node replaced its sidecar durably, or found it at its start.

    `index` is the last entry that it covers, `storage` and `raft` are the active data keys (0:
    none), the cutovers the entries after which values and entries are encrypted (0: not yet).
    `epochs` has (data key, last epoch of this node) for every key.
    """

    index: int
    storage: int
    raft: int
    storage_cutover: int
    raft_cutover: int
    epochs: tuple[tuple[int, int], ...]


class EpochBegun(_Fact, frozen=True, tag="epoch"):
    """A process encrypts under a data key for the first time.

    All its nonces under this key begin with `node16` and `epoch`. `purpose`: storage, raft.
    """

    purpose: str
    dek_id: int
    node16: int
    epoch: int


class VersionStarted(_Fact, frozen=True, tag="version"):
    """A node started with another version of its program than before."""

    version: str


DRIFT_ENDED, LIMIT_LIFTED = "clock-rate-reset", "limit-lifted"
"""The actions that undo ``clock-rate``, and ``limit`` or ``limit-files``."""


class Fault(_Fact, frozen=True, tag="fault"):
    """The world changed a node or a link: `action` as `nemesis` names it, `target` as text.

    ``dropped`` reports the effect of network faults: `amount` packets (in simulation: messages) of
    `target` (``links``, ``clients``) were dropped since the previous such event. For any other
    action, `amount` is the time from `at_ns` to `effective_ns`. A further field would change all
    fingerprints.
    """

    action: str
    target: str
    amount: int = 0


Event = (
    Started
    | RoleChanged
    | Appended
    | Committed
    | Applied
    | Halted
    | SnapshotTaken
    | Installed
    | Reconfigured
    | Armed
    | HitPoint
    | Passed
    | FalseClaim
    | Stopped
    | Fault
    | Transferred
    | Logged
    | Backtrace
    | KeysStored
    | EpochBegun
    | VersionStarted
    | VoteDecided
    | Truncated
    | MatchLost
    | ReadAsked
    | ReadConfirmed
    | ReadAnswered
    | WorkLost
    | ZerosLeft
    | Repaired
    | RestoreBegun
    | Restored
    | MembersListed
    | ExitExcused
    | Asserted
    | AssertionsUnread
    | Reported
)


def effective_ns(event: Event) -> int:
    """Return the time at which pages show an event: a fault begins when all of it is in force, and
    ends when the world starts to undo it.
    """
    if type(event) is Fault and event.action != "dropped":
        return event.at_ns + event.amount
    return event.at_ns
