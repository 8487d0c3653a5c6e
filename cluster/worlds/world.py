"""The `World` protocol: a *world* starts the nodes of a cluster and injects faults. The harness
uses worlds only through this protocol, and through the optional ones here for further kinds of
fault.

`sim`, `local`, `docker` and `ssh` implement it and pass one contract test suite (`tests/contract`).
A world also provides time and concurrency, so that one interpreter and one set of clients serve
simulated and real time: code that waits is written as ``async def`` over the awaitables here and
never imports asyncio.

Each world lists its capabilities as words: ``kill power pause cut delay loss crash-points inspect
...``. A scenario that needs others is refused before anything starts.
"""

from __future__ import annotations

from collections.abc import Coroutine, Iterable, Sequence
from typing import Any, Generic, Literal, Protocol, TypeVar, runtime_checkable

import msgspec

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.requests import CrashOrder, Reply, Request
from reprise.cluster.trace import Event
from reprise.cluster.worlds.message_points import MessagePoint, SampledMessage

__all__ = [
    "AwaitedEvent",
    "ClientFaults",
    "ClockFaults",
    "Connection",
    "ConnectionFaults",
    "CrashOrder",
    "DiskCrash",
    "DiskCrashes",
    "DiskFault",
    "DiskFaults",
    "DiskOperation",
    "FaultMoment",
    "FileDamage",
    "FileFaults",
    "FileLimits",
    "Limits",
    "LinkFault",
    "LinkFaults",
    "Mailbox",
    "MomentAction",
    "MomentName",
    "Moments",
    "Programs",
    "RealtimeFaults",
    "Reply",
    "Request",
    "ResourceFaults",
    "SpareNodes",
    "Timeline",
    "World",
    "groups_of",
]

Item = TypeVar("Item")


class Connection(Protocol):
    """A client's connection to one node. Used by one process at a time."""

    node: str

    async def call(self, request: Request, timeout_ns: int) -> Reply:
        """Send a request and wait for its reply. Never raise for a failure of node or network."""

    def close(self) -> None:
        """Close the connection; an open call ends ``unknown``."""


class Mailbox(Protocol, Generic[Item]):
    """An unbounded queue between coroutines of one world."""

    def put(self, item: Item) -> None:
        """Append `item` and wake the reader."""

    async def get(self, until_ns: int | None) -> Item | None:
        """Return the next item, or None when world time reaches `until_ns` first.

        Without `until_ns` it waits indefinitely.
        """


class Timeline(Protocol):
    """Time and concurrency of a world."""

    def now_ns(self) -> int:
        """Return nanoseconds since the run started."""

    async def sleep(self, duration_ns: int) -> None:
        """Wait."""

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run `coroutine` concurrently. An exception in it ends the run as an internal error."""

    def mailbox(self) -> Mailbox[Any]:
        """Return a new mailbox."""


class DiskFault(msgspec.Struct, frozen=True, kw_only=True):
    """A fault of all files below `path`; on a mounted disk also of those that match it as a shell
    pattern.

    ``eio``: every fsync fails; ``full``: every write fails with ENOSPC; ``slow``: each fsync takes
    `extra_ns` longer. On the disk of a system, an ``eio`` can fail only `once`.
    """

    kind: Literal["eio", "full", "slow"]
    path: str = ""
    extra_ns: int = 0
    once: bool = False


class DiskError(msgspec.Struct, frozen=True, kw_only=True):
    """An error of a disk that it does not report, for files below `path`.

    ``short``: a read returns at most `count` bytes; ``misdirect``: the next write lands `count`
    bytes before its place.
    """

    kind: Literal["short", "misdirect"]
    path: str = ""
    count: int = 1


DiskOperation = Literal[
    "write",
    "fsync",
    "rename",
    "create",
    "truncate",
    "link",
    "unlink",
    "mkdir",
    "rmdir",
    "fsync_dir",
]


class AwaitedEvent(msgspec.Struct, frozen=True):
    """The first Raft event of this `kind` in the file `log` after the byte `since`. The node
    may have a `log_map`, see `cluster.raft_maps`.
    """

    kind: str
    log: str
    since: int
    log_map: str | dict[str, Any] = ""


class DiskCrash(msgspec.Struct, frozen=True):
    """A crash of the program at its `number`-th `operation` on a path that matches `path`.

    It is killed before the operation is carried out, or `after` it; with `power`, everything that
    is not synced is lost then. `path` is a shell pattern, relative to the mount point, in which
    ``*`` matches ``/`` too; of a rename either name may match.

    If it is `torn`, only writes to several sectors count, and the power loss cuts them short.
    If it `counts_opens`, an open that empties a file is a truncate, as it is in the ledger.

    With an `event`, all operations on all files count, once the program has printed that.
    """

    operation: DiskOperation
    path: str = "*"
    number: int = 1
    after: bool = False
    power: bool = False
    torn: bool = False
    counts_opens: bool = False
    event: AwaitedEvent | msgspec.UnsetType = msgspec.UNSET


class Child(msgspec.Struct, frozen=True):
    """A process beside the main one of its node. They are numbered from 1 by their age, but one
    that replaces another takes its `number`.
    """

    number: int
    pid: int
    command: str


ARMED_CRASH_TIMEOUT_S = 10.0
"""How long a `DiskCrash` that has met its operation may take to end the program."""

MomentName = Literal["send", "receive", "sync", "sync-begins"]
MomentAction = Literal["kill", "power", "hold", "cut", "stall"]


class FaultMoment(msgspec.Struct, frozen=True):
    """A point in a node's work at which a fault fires: the `number`-th time that it has sent to a
    peer that it reaches, has received from one, has synced or begins to. `then` is the fault; see
    `nemesis.timed`.

    With `message`, only such sends count, also those to clients, and the node crashes `then`.
    """

    name: MomentName
    then: MomentAction
    number: int = 1
    duration_ns: int = 0
    message: MessagePoint | None = None


class LinkFault(msgspec.Struct, frozen=True, kw_only=True):
    """A bad link.

    Messages are lost or duplicated with these probabilities, and arrive `delay_ns` to twice that
    later. Real links also support `jitter_ns` (maximum extra delay, drawn for each packet),
    `reordering` (the share of packets that overtake delayed ones) and `bandwidth_bps` (bits per
    second; 0: no limit). Simulated links, where messages overtake each other anyway, ignore the
    last two.
    """

    delay_ns: int = 0
    loss: float = 0.0
    duplication: float = 0.0
    jitter_ns: int = 0
    reordering: float = 0.0
    bandwidth_bps: int = 0


class FileDamage(msgspec.Struct, frozen=True, kw_only=True):
    """Damage to the files of a stopped node.

    ``flip`` inverts `count` drawn bits of `path`, ``truncate`` cuts `count` bytes off its end,
    ``keep`` saves a copy of `path`, ``stale`` restores the copy, ``wipe`` removes everything below
    `path`, ``swap`` exchanges the whole disk with that of the node `other`. `path` is relative to
    the data directory; ``""`` is all of it; a pattern such as ``kv/*.db`` selects the first match
    in order of names. `seed` determines the bits; none is in the last `spared_bytes` of a file.
    With `spread` each bit is in a file that is drawn first, a small one as often as a large one.
    """

    kind: Literal["flip", "truncate", "keep", "stale", "wipe", "swap"]
    path: str = ""
    count: int = 1
    other: str = ""
    seed: int = 0
    spared_bytes: int = 0
    spread: bool = False


class Limits(msgspec.Struct, frozen=True, kw_only=True):
    """Resource limits of a node; 0: no limit."""

    cpu_percent: int = 0
    memory_bytes: int = 0
    open_files: int = 0


def groups_of(world: object) -> int:
    """Return how many Raft groups every node of `world` has: 1 in worlds that do not say."""
    return getattr(world, "groups", 1)


class LinkFaults(Protocol):
    """The method of a world that needs the capability ``link-faults``. `World.heal` undoes it."""

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        """Apply `fault` to all messages on these directed links from now on."""


class ClientFaults(Protocol):
    """The method of a world that needs the capability ``cut-clients``."""

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        """Drop everything between clients and these nodes; replaces earlier client cuts.

        `World.heal` undoes it.
        """


class ConnectionFaults(Protocol):
    """The faults of single TCP connections of a system. `World.heal` undoes them."""

    async def hold_connection(self, node: str, senders: Sequence[str], least_bytes: int) -> None:
        """Hold the first connection on which one of the `senders` has a packet of this size for
        `node`. Without `senders`, it is one of a client. Raises WorldFailed.
        """

    async def slice_messages(self, nodes: Sequence[str]) -> None:
        """Let each packet arrive at `nodes` in two parts. It needs the capability ``moments``."""


class World(Timeline, LinkFaults, ClientFaults, Protocol):
    """The environment in which a cluster runs. All methods return when their action is complete.

    Acting on a node in the wrong state (such as killing a dead one) does nothing. `heal`, `resume`
    and `down` undo all changes of links, clocks and disks.
    """

    name: str
    capabilities: frozenset[str]

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the nodes."""

    async def up(self) -> None:
        """Start every node and wait until each replies.

        Raises WorldFailed with the tail of the node's log.
        """

    async def down(self) -> None:
        """Stop everything and undo all changes. Can be called at any time and repeatedly."""

    def running(self, node: str) -> bool:
        """Return whether the node's process exists; a paused one does."""

    async def start(self, node: str, **changes: Any) -> None:
        """Start a stopped node with configuration `changes`, which stay in force for later starts.

        Return when the node serves, halts or ends.
        """

    async def kill(self, node: str) -> None:
        """Send SIGKILL: the page cache survives."""

    async def power_loss(self, node: str) -> None:
        """Kill the node and discard everything not fsynced (in `sim` a random subset of unsynced
        sectors survives).
        """

    async def pause(self, node: str) -> None:
        """Send SIGSTOP."""

    async def resume(self, node: str) -> None:
        """Send SIGCONT."""

    async def cut(self, links: Sequence[tuple[str, str]]) -> None:
        """Drop all messages from first to second node of each pair; replaces earlier cuts."""

    async def heal(self) -> None:
        """Undo every network fault."""

    async def arm(self, node: str, order: CrashOrder) -> None:
        """Arm a crash point.

        The order ends with the process; given to a stopped node, it holds from the next start on,
        including recovery. Raises UnknownCrashPoint.
        """

    async def disarm(self, node: str) -> None:
        """Remove every order of the node that has not fired."""

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        """Wait until the node's process has ended; return its exit code (78: halted, -9: killed).

        Return None after the timeout.
        """

    def connect(self, node: str) -> Connection:
        """Return a new connection to a node; it opens at the first call."""

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any] | None:
        """Return the node's live state, or None if it does not reply."""

    async def disk_dump(self, node: str) -> dict[str, Any]:
        """Return the content of the stopped node's disk without recovering it."""

    def trace(self) -> Sequence[Event]:
        """Return all events so far, in order of time."""


class DiskFaults(Protocol):
    """Additional methods of a world with the capability ``disk-faults``."""

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        """Make the node's disk fail from now on."""

    async def disk_heal(self, node: str) -> None:
        """End the faults of the node's disk; data that a failed fsync dropped stays lost."""


class DiskErrors(Protocol):
    """Additional method of a world with the capability ``disk-errors``. `disk_heal` ends them."""

    async def disk_error(self, node: str, error: DiskError) -> None:
        """Let the node's disk make this error from now on."""


class DiskCrashes(Protocol):
    """Additional method of a world with the capability ``disk-crashes``."""

    async def arm_disk(self, node: str, crash: DiskCrash | None) -> None:
        """Kill the node at an operation on its disk, once; None: disarm."""

    def crashed_at(self, node: str) -> str:
        """Return the operation and the file at which an armed crash ended the node, until its next
        start; ``""``: none did.
        """


@runtime_checkable
class Programs(Protocol):
    """Additional methods of a world with the capability ``logs``, which runs other people's
    programs.

    Those about disks need the capability ``disk-ledger``.
    """

    async def launch(self, nodes: Sequence[str]) -> None:
        """Start the processes of `nodes`, and return when they run."""

    async def stop(self, node: str) -> None:
        """Ask a node to end (SIGTERM) and wait until it has; kill it if that takes too long."""

    def children(self, node: str) -> list[Child]:
        """Return the processes of a node other than its main process; none while it is paused.

        It needs the capability ``process-kills``.
        """

    def kill_child(self, node: str, child: Child) -> bool:
        """Kill one of `children`, as a lack of memory would; return whether it was still there."""

    def note_empty_cut(self) -> None:
        """Record a partition that cuts no link. `World.cut` or `World.heal` must follow."""

    def keep_down(self, node: str) -> None:
        """Do not start a node again if its present process ends by itself."""

    async def leaders(self, among: Sequence[str]) -> list[str]:
        """Return the nodes of `among` that lead, as the system tells it: each as often as it is
        named, which may be once for each of its shards.
        """

    def give_up(self, nodes: Iterable[str]) -> None:
        """Note that `nodes` did not come back in time, so that nothing waits for them again."""

    def hold_writes(self, *, held: bool) -> None:
        """Let the writes that clients begin wait before they are sent, or let them go."""

    def log_end(self, node: str) -> int:
        """Return the size of a node's log."""

    def find_log_line(self, node: str, since: int, pattern: str) -> tuple[str, int]:
        """Like `log_lines`, but return only the first line that matches `pattern`, or ``""``."""

    def log_lines(self, node: str, since: int) -> tuple[list[str], int]:
        """Return the whole lines of a node's log from the byte `since` on, and where they end."""

    def disk_position(self, node: str) -> int:
        """Return the number of the newest record in the ledger of a node's disk."""

    def disk_errors(self, node: str) -> int:
        """Return a number that rises whenever a `DiskFault` fails a write or sync of a node."""

    def disk_records(self, node: str, since: int) -> list[LedgerRecord]:
        """Return the records after the number `since`: what the program did on its disk, without
        the data that it wrote.
        """


class MemberChanges(Protocol):
    """Additional method of a world with the capability ``member-hooks``."""

    async def remove_member(self, node: str, timeout_ns: int, *, as_new: bool = False) -> bool:
        """Remove a node from its cluster, stop it and wipe its disk; its next start adds it again.

        Return whether that was done in time. If not, it is still done, and the node is then added
        again at once. Only one node changes at a time. `as_new`, it gets a new name and address.
        """


class Moments(Protocol):
    """Additional methods of a world with the capability ``moments``."""

    def hold_message(self, nodes: Sequence[str]) -> None:
        """Hold each node's next message to a peer that is longer than the one before, as a
        heartbeat is not, and break that connection for the sender. Without `nodes`, let all held
        messages arrive.
        """

    async def fire_at(self, nodes: Sequence[str], moment: FaultMoment, timeout_ns: int) -> str:
        """Fire the fault at the first of `nodes` that reaches `moment`, and return that node;
        ``""``: none did in time.
        """


class MessageCrashes(Protocol):
    """Additional methods of a world with the capability ``message-crashes``. Both raise WorldFailed
    if this machine cannot show messages.
    """

    async def sample_messages(self, nodes: Sequence[str], time_ns: int) -> list[SampledMessage]:
        """Return what `nodes` send during the next `time_ns`."""

    async def fire_at(self, nodes: Sequence[str], moment: FaultMoment, timeout_ns: int) -> str:
        """See `Moments`; the moment must have a `message`."""


class ClockFaults(Protocol):
    """Additional method of a world with the capability ``clock-rate``."""

    async def clock_rate(self, node: str, drift_ppm: int) -> None:
        """Run the node's monotonic clock `drift_ppm` parts per million fast, without a jump."""


class RealtimeFaults(Protocol):
    """Additional method of a world with the capability ``realtime``.

    The node's timeouts and timers are not affected.
    """

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """Set the node's wall clock wrong by `offset_ns` and let it drift; zeros correct it."""


class FileFaults(Protocol):
    """Additional method of a world with the capability ``file-faults``."""

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        """Damage files of a stopped node; return what was done as data (path, offsets ...).

        Raises WorldFailed if the node is running. Nothing undoes the damage.
        """


class ResourceFaults(Protocol):
    """Additional method of a world with the capability ``limits``.

    `World.down` and `Limits()` undo it.
    """

    async def limit(self, node: str, limits: Limits) -> None:
        """Apply `limits` to the node from now on."""


class FileLimits(Protocol):
    """Additional method of a world with the capability ``limit-files``. Ends with the nodes."""

    async def limit_files(self, node: str, open_files: int) -> None:
        """Limit the node's open files from now on; 0: no limit. Open files stay open."""


class DiskLimits(Protocol):
    """Additional method of a world with the capability ``limit-disk``. Ends with the world."""

    async def limit_disk(self, node: str, disk_bytes: int) -> None:
        """Limit the total size of the node's files; existing files stay.

        0 and `DiskFaults.disk_heal` remove the limit.
        """


class Versions(Protocol):
    """Additional members of a world with the capability ``versions``.

    `World.start` takes the `version` to start, which stays in force for later starts.
    """

    versions: tuple[str, ...]
    """The versions of the program, the oldest first."""

    def version_of(self, node: str) -> str:
        """Return the version that the node runs, or starts with next."""

    def set_version(self, node: str, version: str) -> None:
        """Let a node that is down have this version from its next start on."""


class SpareNodes(Protocol):
    """Additional members of a world with the capability ``membership``: spare nodes, which are not
    in the first configuration.

    Spares are ordinary nodes, listed in `World.nodes` after the `members`. `World.up` does not
    start them, and neither does `World.start` until `start_spare` has started them once. A spare's
    disk is empty until then. It joins the cluster through the cluster's own membership changes.
    """

    members: tuple[str, ...]
    """The nodes of the first configuration."""

    async def start_spare(self, node: str) -> None:
        """Start a spare that has never run.

        It has an empty log and serves nothing until it is added.
        """
