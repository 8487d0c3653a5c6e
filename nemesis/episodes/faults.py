"""`Faults`: injects the faults of an episode into the cluster, remembers them, and undoes them.

An episode is a script of faults and waits, with steps such as ``cut leader`` or ``kill follower``.
Each step that makes a fault without waiting for anything is a method here. The class knows which
nodes are *out* (down, paused or cut off), and resolves the *role* in a step, such as ``leader`` or
``touched``, to the nodes that have it at that moment.
"""

from collections import Counter
from collections.abc import Sequence
from functools import partialmethod
from itertools import permutations
from typing import Any, Final, Literal, cast

from reprise.cluster.node_names import first_service, service_of
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.message_points import CLIENTS
from reprise.cluster.worlds.world import (
    ClockFaults,
    ConnectionFaults,
    DiskFault,
    DiskFaults,
    LinkFault,
    Moments,
    Programs,
    RealtimeFaults,
    World,
)
from reprise.nemesis.episodes.cuts import Cuts, PartitionCut
from reprise.nemesis.episodes.steps import EIO_ONCE, FULL
from reprise.nemesis.members import members_in, members_of
from reprise.nemesis.partition import between, links_of, note_if_empty
from reprise.nemesis.process import at_once, start_all
from reprise.nemesis.targets import leader_of, leaders_of, resolve_all, service_words

MS_NS: Final = 1_000_000
DRIFT_PPM: Final = 500_000
"""How much slower a slow clock runs, and how much faster all others."""


class Faults:
    """Makes the faults of verbs, and undoes them node by node. It lasts for the whole run."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.members: list[str] = []
        """The members of the cluster, in the order that decides between equal candidates for a
        role.
        """
        self.elsewhere: list[str] = []
        """The nodes of the other services."""
        self.out: dict[str, str] = {}
        """Node -> ``down``, ``paused`` or ``cut``; the one that is out for the longest time comes
        first.
        """
        self.touched: list[str] = []
        self.damaged: list[str] = []
        """Nodes that need not come back."""
        self.failing: dict[str, str] = {}
        """Node -> the error of its disk. It may stop or refuse to work until it is restored."""
        self.errors_before: dict[str, int] = {}
        """Node whose disk was made to fail last -> its errors until then."""
        self.hit: dict[str, None] = {}
        """All nodes that the present episode has hit."""
        self.deposed = ""
        """A leader that was replaced while it was out, and may not know it yet."""
        self.group = 0
        self.newest_leader = self._former_leader = ""
        self._have_led: set[str] = set()
        """The leaders of the present episode."""
        self.other_leaders: Counter[str] = Counter()
        """The leaders of the other shards, if the system names several."""
        self._cuts = Cuts()
        self._slow_links = False
        self._drifting: list[str] = []
        self._latest: list[str] = []
        self._slow_disks: list[str] = []
        self._in_slow_motion = self._has_bad_connections = False
        self.why_no_delay = (
            "" if "link-faults" in world.capabilities else "this world has no delays"
        )
        self._jumped: list[str] = []

    async def begin(self, order: Sequence[str], group: int) -> None:
        """Begin an episode about the Raft `group`, or the service with which `order` begins."""
        self.hit, self.group, self.members = {}, group, first_service(order)
        self._have_led.clear()
        if self.other_leaders:  # the new order chooses a shard
            self.newest_leader = self.deposed = ""
            self.other_leaders.clear()
        service = service_of(order[0])
        self.elsewhere = [name for name in self.world.nodes if service_of(name) != service]
        await self.follow_members()

    async def follow_members(self) -> None:
        """Note who has joined or left."""
        order = first_service([*dict.fromkeys([*self.members, *self.world.nodes])])
        self.members = members_in(await members_of(self.world, self.group), order)

    def serving(self) -> list[str]:
        """Return the members that no fault keeps from serving."""
        return [
            member
            for member in self.members
            if member not in self.out and self.world.running(member)
        ]

    def is_calm(self) -> bool:
        """Return whether all members may serve, with good disks."""
        return self.serving() == self.members and not (self.failing or self.damaged)

    def has_ended(self) -> bool:
        """Return whether a member has ended that was not taken out: at an armed crash, or by
        itself.
        """
        return any(
            member not in self.out and not self.world.running(member) for member in self.members
        )

    def with_errors(self) -> list[str]:
        """Return those of the nodes whose disks were made to fail last that have got an error."""
        errors = cast("Programs", self.world).disk_errors
        return [node for node, count in self.errors_before.items() if errors(node) > count]

    def has_majority(self) -> bool:
        """Return whether more than half of the members may serve, or one of two, between
        which another service can decide.
        """
        has_arbiter = len(self.members) == 2 and bool(self.elsewhere)
        return 2 * len(self.serving()) + has_arbiter > len(self.members)

    async def leader(self) -> str:
        """Return the leader among the nodes that may serve, or ``""``."""
        serving = self.serving()
        if self.deposed in serving and not await leader_of(self.world, self.group, [self.deposed]):
            self.deposed = ""
        among = [node for node in serving if node != self.deposed]
        leader = self._followed(Counter(await leaders_of(self.world, self.group, among)))
        self._have_led.add(leader)
        if leader and leader != self.newest_leader:
            self.deposed = (
                self.newest_leader if self.out.get(self.newest_leader, "down") != "down" else ""
            )
            self._former_leader, self.newest_leader = self.newest_leader, leader
        return leader

    def _followed(self, leaders: Counter[str]) -> str:
        """Return the one of `leaders` that the episode is about. It follows one shard, so the
        successor of its leader is a node that leads more than it did before.
        """
        gained = leaders - self.other_leaders
        leader = next(
            (member for member in (self.newest_leader, *self.members) if member in gained), ""
        )
        if leader:
            self.other_leaders = leaders - Counter([leader])
        return leader

    async def nodes_in(self, role: str) -> list[str]:
        """Return the nodes that have `role` now; a name stands for its node.

        ``touched`` are the nodes of the episode's first fault, and before that those of the last
        episode; ``latest`` are those of its latest fault. ``behind`` is the node that is out for
        the longest time, ``others`` are all that are not out. A ``minority`` includes the leader; a
        ``majority`` begins with the nodes that are out. Where nobody has a role, it stands for the
        first member that serves.
        """
        if role in service_words(self.world.nodes):
            return await resolve_all(self.world, [role], self.world.nodes)
        serving = self.serving()
        count = len(self.members)
        if role in ("leader", "follower", "former-leader", "not-yet-leader", "minority"):
            leader = await self.leader()
            rest = [member for member in serving if member != leader]
            rest.sort(key=lambda member: member in self.other_leaders)
            former = self._former_leader if leader else self.newest_leader
            # A service of one or two nodes has no minority, but the others must do without one.
            few = max((count - 1) // 2, 1 if self.elsewhere else 0)
            found = {
                "leader": [leader],
                "follower": rest[:1],
                "former-leader": [former],
                "not-yet-leader": [member for member in rest if member not in self._have_led][:1],
                "minority": [*filter(None, [leader]), *rest][:few],
            }[role]
        else:
            found = {
                "touched": self.touched,
                "latest": self._latest,
                "behind": [*self.out][:1] or self.touched[:1],
                "others": serving,
                "majority": [*self.out, *serving][: count // 2 + 1],
                "all": self.members,
            }.get(role, [role])
        return [name for name in found if name in self.world.nodes] or [*serving, *self.members][:1]

    def note(self, nodes: Sequence[str], how: str = "") -> None:
        """Note that a fault hit `nodes`, and `how` they are out, if they are."""
        if not self.hit:
            self.touched = [*nodes]
        self.hit |= dict.fromkeys(nodes)
        self._latest = [*nodes]
        for node in nodes if how else ():
            self.out[node] = "down" if self.out.get(node) == "down" else how

    async def stop(self, nodes: Sequence[str], how: str = "stop") -> None:
        """``kill`` `nodes`, cut their ``power``, or ``stop`` them cleanly, at the same moment."""
        self.note(nodes, "down")
        if how == "stop":
            await at_once(self.world, cast("Programs", self.world).stop, nodes)
        else:
            crash = self.world.power_loss if how == "power" else self.world.kill
            await at_once(self.world, crash, nodes)

    kill = partialmethod(stop, how="kill")
    power = partialmethod(stop, how="power")

    async def pause(self, nodes: Sequence[str]) -> None:
        """Pause `nodes`."""
        self.note(nodes, "paused")
        await at_once(self.world, self.world.pause, nodes)

    async def cut(self, nodes: Sequence[str], shape: str = "") -> None:
        """Cut `nodes` off from all others, or make a partition of `shape` around the first."""
        self.note(nodes, "cut")
        rest = [
            name for name in dict.fromkeys([*self.members, *self.world.nodes]) if name not in nodes
        ]
        order = first_service([*nodes, *rest])
        links = links_of(shape, order, self.world.nodes) if shape else None
        cut = PartitionCut(tuple(nodes), tuple(rest), links)
        note_if_empty(self.world, cut.links())
        self._cuts.add(cut)
        await self.set_links()

    async def set_links(self, more: Sequence[tuple[str, str]] = ()) -> None:
        """Cut the links of all nodes that are cut off, and `more`; heal the others."""
        links = [*dict.fromkeys([*self._cuts.links(), *more])]
        keeps_faults = links or self._in_slow_motion or self._has_bad_connections
        await (self.world.cut(links) if keeps_faults else self.world.heal())

    async def slow_links(self, nodes: Sequence[str], delay_ms: str) -> None:
        """Delay everything from and to `nodes`."""
        self.note(nodes)
        self._slow_links = True
        rest = [name for name in (*self.members, *self.elsewhere) if name not in nodes]
        slow = LinkFault(delay_ns=int(delay_ms) * MS_NS)
        await self.world.degrade(between(nodes, rest), slow)

    async def slow_motion(self, delay_ms: str) -> None:
        """Delay all messages between nodes, if this machine can."""
        if not self.why_no_delay:
            self._in_slow_motion = True
            links = [*permutations([*self.members, *self.elsewhere], 2)]
            slow = LinkFault(delay_ns=int(delay_ms) * MS_NS)
            try:
                await self.world.degrade(links, slow)
            except WorldFailed as failure:
                self._in_slow_motion, self.why_no_delay = False, str(failure)
                await self.world.heal()
                await self.set_links()

    async def slow_disk(self, nodes: Sequence[str], extra_ms: str) -> None:
        """Let every sync of `nodes` take longer, until they restart."""
        self.note(nodes)
        self._slow_disks += nodes
        slow = DiskFault(kind="slow", extra_ns=int(extra_ms) * MS_NS)
        for node in nodes:
            await cast("DiskFaults", self.world).disk_fault(node, slow)

    async def fail_disk(self, nodes: Sequence[str], error: str, pattern: str) -> None:
        """Let the files of `nodes` that match `pattern` fail with `error`."""
        self.note(nodes)
        self.errors_before = {
            name: cast("Programs", self.world).disk_errors(name) for name in nodes
        }
        kind: Literal["full", "eio"] = "full" if error == FULL else "eio"
        for node in nodes:
            self.failing[node] = kind if self.failing.get(node) != "eio" else "eio"
            cast("Programs", self.world).keep_down(node)
            fault = DiskFault(kind=kind, path=pattern, once=error == EIO_ONCE)
            await cast("DiskFaults", self.world).disk_fault(node, fault)

    async def _repair_disks(self, nodes: Sequence[str]) -> None:
        """Stop those of `nodes` whose disks have failed, and heal these.

        After a failed sync the machine is rebooted. Until then Linux shows the pages that it could
        not write, so a program that starts would build on bytes that are not on its disk.
        """
        for node in [node for node in nodes if node in self.failing]:
            reboots = self.failing.pop(node) != FULL
            await (self.world.power_loss if reboots else self.world.kill)(node)
            await cast("DiskFaults", self.world).disk_heal(node)

    async def _heal_disks(self, nodes: Sequence[str]) -> None:
        for node in [node for node in dict.fromkeys(self._slow_disks) if node in nodes]:
            await cast("DiskFaults", self.world).disk_heal(node)
        self._slow_disks = [node for node in self._slow_disks if node not in nodes]

    async def slow_clock(self, nodes: Sequence[str]) -> None:
        """Let the timers of `nodes` run slowly, and those of the others fast."""
        self.note(nodes)
        self._drifting = [*dict.fromkeys([*self._drifting, *self.members, *nodes])]
        for node in self._drifting:
            drift_ppm = -DRIFT_PPM if node in nodes else DRIFT_PPM
            await cast("ClockFaults", self.world).clock_rate(node, drift_ppm)

    async def jump_clock(self, nodes: Sequence[str], offset_ms: str) -> None:
        """Set the wall clocks of `nodes` wrong."""
        self.note(nodes)
        self._jumped += nodes
        for node in nodes:
            await cast("RealtimeFaults", self.world).set_realtime(node, int(offset_ms) * MS_NS, 0)

    async def hold_message(self, nodes: Sequence[str]) -> None:
        self.note(nodes)
        cast("Moments", self.world).hold_message(nodes)

    async def hold_connection(self, nodes: Sequence[str], senders: str, size: str = "1") -> None:
        """Hold one connection to each of `nodes`. Raises WorldFailed."""
        self.note(nodes)
        for node in nodes:
            peers = [name for name in (*self.members, *self.elsewhere) if name != node]
            if peers or senders == CLIENTS:
                sources = [] if senders == CLIENTS else peers
                await self._connections().hold_connection(node, sources, max(1, int(size)))

    async def slice_messages(self, nodes: Sequence[str]) -> None:
        self.note(nodes)
        await self._connections().slice_messages(nodes)

    def _connections(self) -> ConnectionFaults:
        self._has_bad_connections = True
        return cast("ConnectionFaults", cast("Any", self.world).network)

    async def hold_writes(self) -> None:
        cast("Programs", self.world).hold_writes(held=True)

    async def hold_clients(self) -> None:
        """Hold the reads too, which some stores put into their logs."""
        await self.hold_writes()
        cast("Any", self.world).reads_go.clear()

    def release_reads(self) -> None:
        """Let held reads go, and go on holding the writes."""
        cast("Any", self.world).reads_go.set()

    async def release(self) -> None:
        """Let held writes, messages and connections go."""
        if self._has_bad_connections:
            self._has_bad_connections = False
            await self.world.heal()
            await self.set_links()
        if "hold-writes" in self.world.capabilities:
            cast("Programs", self.world).hold_writes(held=False)
        if "moments" in self.world.capabilities:
            cast("Moments", self.world).hold_message(())

    async def rejoin(self, nodes: Sequence[str]) -> None:
        """Let `nodes` take part again while their disks still fail."""
        await self.restore(nodes, repairs=False)
        for node in [node for node in nodes if node in self.failing]:
            cast("Programs", self.world).keep_down(node)

    async def restore(self, nodes: Sequence[str], *, repairs: bool = True) -> list[str]:
        """Let `nodes` take part again; return those that were started."""
        ways = {node: self.out.pop(node) for node in nodes if node in self.out}
        if self._cuts.restore([*ways]):
            await self.set_links()
        for node in ways:
            await self.world.resume(node)
        await self._repair_disks(nodes if repairs else ())
        down = [node for node in nodes if not self.world.running(node)]
        await self._heal_disks(down)
        if isinstance(self.world, Programs):
            await self.world.launch(down)
        else:
            await start_all(self.world, down)
        return down

    async def undo(self) -> list[str]:
        """Undo every fault but damage; return the nodes that were started."""
        await self.release()
        started = await self.restore([*{**self.out, **self.failing}])
        await self._heal_disks(self._slow_disks)
        if self._slow_links or self._in_slow_motion:
            await self.world.heal()
        for node in self._drifting:
            await cast("ClockFaults", self.world).clock_rate(node, 0)
        for node in dict.fromkeys(self._jumped):
            await cast("RealtimeFaults", self.world).set_realtime(node, 0, 0)
        self._slow_links = self._in_slow_motion = False
        self._jumped, self._drifting = [], []
        return started
