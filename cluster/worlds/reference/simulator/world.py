"""The simulated world: nodes, network, disks, clocks and clients in one process on one event heap.

This module starts nodes, injects faults and connects the other modules: `scheduler` decides when a
node acts and how long that takes, `network` what happens to a message, `clients` carries requests,
`SimDisk` simulates a disk, and `recorder` stores the trace. The nodes are those of
`cluster.reference.node`.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any

import msgspec

from reprise.cluster.entry_writes import EntryWrites
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.clock import NodeClock, WallClock
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import check_order
from reprise.cluster.reference.node.dump import dump_disk
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.node.replica import Outbox
from reprise.cluster.reference.probe import SimulatedCrash
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.reference.storage.sim_faults import DiskFaultRule
from reprise.cluster.requests import CrashOrder, Reply
from reprise.cluster.trace import DRIFT_ENDED, Armed, Event, Fault
from reprise.cluster.worlds.damage import Damager, require_stopped
from reprise.cluster.worlds.reference.simulator.clients import CLIENT, SimClients, SimConnection
from reprise.cluster.worlds.reference.simulator.files import SimTree
from reprise.cluster.worlds.reference.simulator.kernel import Future, Kernel, SimMailbox
from reprise.cluster.worlds.reference.simulator.livelock import LivelockGuard
from reprise.cluster.worlds.reference.simulator.network import LinkModel, SimNetwork
from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot
from reprise.cluster.worlds.reference.simulator.recorder import SimRecorder
from reprise.cluster.worlds.reference.simulator.scheduler import NodeScheduler
from reprise.cluster.worlds.tape import Tape
from reprise.cluster.worlds.world import DiskError, DiskFault, FileDamage, LinkFault

_MS = 1_000_000
EPOCH_NS = 1_577_836_800_000_000_000
"""The correct wall clock time at the start of a run: the first moment of 2020."""


class SimOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Properties of the simulated network, disks and clocks."""

    link: LinkModel = LinkModel()
    client_link: LinkModel = LinkModel(delay_min_ns=200_000, delay_max_ns=1 * _MS, ordered=True)
    fsync_ns: int = 500_000
    write_ns: int = 5_000
    zeros: bool = True
    """Whether a power loss can keep the new length of a file without its new bytes."""
    drift_ppm_max: int = 200
    """Each node's clock runs fast or slow by up to this many parts per million."""
    kek: bytes = b""
    """The key-encryption key of nodes with data keys."""
    restart_delay_ns: int = 20 * _MS
    """Time from the call to start a node until its process runs."""


class _Outbox:
    """Sends the messages and replies of one incarnation, at the node's own time."""

    __slots__ = ("_clients", "_deliver", "_kernel", "_network", "_slot", "_slots")

    def __init__(
        self,
        slot: SimSlot,
        *,
        slots: Mapping[str, SimSlot],
        kernel: Kernel,
        network: SimNetwork,
        scheduler: NodeScheduler,
        clients: SimClients,
    ) -> None:
        self._slot = slot
        self._slots = slots
        self._kernel = kernel
        self._network = network
        self._deliver = scheduler.deliver
        self._clients = clients

    def send(self, group: int, message: Message) -> None:
        kernel, slot, target = self._kernel, self._slot, message.to
        leaves_ns = kernel.now_ns + slot.disk.elapsed_ns
        for time_ns in self._network.arrivals(slot.name, target, leaves_ns):
            kernel.at(time_ns, self._deliver, self._slots[target], group, message)

    def complete(self, request: int, reply: Reply) -> None:
        self._clients.answer(self._slot, request, reply)


class SimWorld:
    """Implements `cluster.worlds.world.World`. The `observers` are called with every event.

    `interrupt` is called now and then while the kernel runs, and may raise to end the run.
    """

    name = "sim"
    capabilities = frozenset(
        {
            "kill",
            "power",
            "pause",
            "cut",
            "link-faults",
            "clock-rate",
            "disk-faults",
            "crash-points",
            "inspect",
            "disk-dump",
            "membership",
            "simulated-time",
            "cut-clients",
            "file-faults",
            "realtime",
            "disk-errors",
        }
    )

    def __init__(
        self,
        nodes: Sequence[str],
        *,
        tape: Tape,
        config: NodeConfig,
        parts: Components,
        options: SimOptions,
        observers: Sequence[Callable[[Event], None]] = (),
        interrupt: Callable[[], None] | None = None,
    ) -> None:
        self.nodes = tuple(nodes)
        self.members = config.peers
        self.groups = config.groups
        self.kernel = Kernel()
        self.tape = tape
        self.network = SimNetwork(options.link, tape)
        self.entry_writes: dict[tuple[str, int], EntryWrites] = {}
        """(node, incarnation) -> what its disk has seen."""
        self._disk_faults: list[tuple[Fault, DiskFaultRule]] = []
        self._config = config
        self._parts = parts
        self._options = options
        drift = tape.stream("clock.drift")
        ppm = options.drift_ppm_max
        self._slots = {
            name: SimSlot(
                name,
                number,
                self.make_disk(name),
                NodeClock(drift_ppm=drift.between(-ppm, ppm)),
                WallClock(EPOCH_NS),
            )
            for number, name in enumerate(self.nodes)
        }
        self._recorder = SimRecorder(self.kernel, self._slots, observers)
        self._damagers = {name: Damager(SimTree(slot)) for name, slot in self._slots.items()}
        self._client_network = SimNetwork(options.client_link, tape)
        self._clients = SimClients(self.kernel, self._client_network, self._slots, self._recorder)
        self._scheduler = NodeScheduler(
            self.kernel, self.network, self._recorder, self._clients.lost
        )
        self._clients.scheduler = self._scheduler
        LivelockGuard(
            self.kernel,
            len(self.nodes),
            lambda: self._clients.requests,
            self._messages,
            interrupt,
            waiting=lambda: self._clients.waiting,
            heartbeats_hz=config.groups * 1_000_000_000 // config.heartbeat_interval_ns,
        )

    # -- hooks for subclasses ----------------------------------------------------------------------

    def make_disk(self, node: str) -> SimDisk:
        return SimDisk(fsync_ns=self._options.fsync_ns, write_ns=self._options.write_ns)

    def make_outbox(self, slot: SimSlot) -> Outbox:
        """Return the outbox for the next incarnation of a node."""
        return _Outbox(
            slot,
            slots=self._slots,
            kernel=self.kernel,
            network=self.network,
            scheduler=self._scheduler,
            clients=self._clients,
        )

    def open_node(self, local_ns: int, slot: SimSlot, config: NodeConfig) -> None:
        """Open a node for its next incarnation."""
        slot.node = ReferenceNode.open(
            config,
            disk=slot.disk,
            parts=self._parts,
            outbox=self.make_outbox(slot),
            crash_action=lambda order: self._fire(slot, order),
            sink=self._recorder.record,
            orders=slot.take_orders(),
            below=self.tape.stream(f"election/{slot.name}").below,
            now_ns=local_ns,
            wall_ns=lambda: slot.wall.read_ns(self.kernel.now_ns + slot.disk.elapsed_ns),
            kek=(lambda: self._options.kek) if self._options.kek else None,
        )

    def _messages(self) -> list[str]:
        """Return the messages between nodes that are on their way, as texts."""
        return [
            f"{type(arguments[2]).__name__} from {arguments[2].sender} to {arguments[2].to}"
            for action, arguments in self.kernel.pending()
            if action == self._scheduler.deliver
        ]

    # -- time --------------------------------------------------------------------------------------

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run until `main` finishes, in simulated time."""
        self.kernel.run(main)

    def now_ns(self) -> int:
        return self.kernel.now_ns

    async def sleep(self, duration_ns: int) -> None:
        await self.kernel.sleep(duration_ns)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self.kernel.spawn(coroutine)

    def mailbox(self) -> SimMailbox[Any]:
        return SimMailbox(self.kernel)

    # -- processes ---------------------------------------------------------------------------------

    async def up(self) -> None:
        for name in self.members:
            await self.start(name)

    async def down(self) -> None:
        """Stop every node; disks stay readable."""
        for slot in self._slots.values():
            if slot.node is not None:
                self._scheduler.end(slot, cause="stop", exit_code=0)

    def running(self, node: str) -> bool:
        return self._slots[node].node is not None

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`.

        Opens the node on its disk; a halt during replay ends it with exit code 78.
        """
        if node in self.members or self._slots[node].incarnation:
            await self._start(node, changes)

    async def start_spare(self, node: str) -> None:
        await self._start(node, {})

    async def _start(self, node: str, changes: Mapping[str, Any]) -> None:
        slot = self._slots[node]
        if slot.node is not None:
            return
        slot.changes = {**slot.changes, **changes}
        await self.kernel.sleep(self._options.restart_delay_ns if slot.incarnation else 0)
        if slot.node is not None:
            return  # Another call has started it meanwhile.
        slot.incarnation += 1
        slot.disk.entry_writes = self.entry_writes[node, slot.incarnation] = EntryWrites()
        slot.exit_code = None
        slot.busy_until_ns = 0
        config = msgspec.structs.replace(
            self._config,
            name=node,
            peers=self.members if node in self.members else (),
            reachable=self.nodes,
            incarnation=slot.incarnation,
            **slot.changes,
        )
        slot.changes.pop("force_restore_on_start", None)
        self._scheduler.act(slot, self.open_node, slot, config)

    async def kill(self, node: str) -> None:
        slot = self._slots[node]
        if slot.node is not None:
            slot.disk.kill()
            self._scheduler.end(slot, cause="kill", exit_code=-9)

    async def power_loss(self, node: str) -> None:
        """See `World`. A stopped node loses power too."""
        slot = self._slots[node]
        self._cut_power(slot)
        if slot.node is not None:
            self._scheduler.end(slot, cause="power", exit_code=-9)

    async def pause(self, node: str) -> None:
        slot = self._slots[node]
        if slot.node is not None and not slot.paused:
            slot.paused = True
            self._recorder.fault("pause", node)

    async def resume(self, node: str) -> None:
        """See `World`. Events that arrived while the node was paused happen now, in order."""
        slot = self._slots[node]
        if slot.paused:
            self._recorder.fault("resume", node)
            self._scheduler.resume(slot)

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        slot = self._slots[node]
        if slot.node is None:
            return slot.exit_code
        exit_future: Future[int | None] = Future(self.kernel)
        slot.exits.append(exit_future)
        self.kernel.at(self.kernel.now_ns + timeout_ns, exit_future.resolve, None)
        return await exit_future

    # -- faults of links, clocks, disks and code ---------------------------------------------------

    async def cut(self, links: Sequence[tuple[str, str]]) -> None:
        self.network.cut(links)
        self._recorder.fault("cut", " ".join(f"{source}>{target}" for source, target in links))

    async def heal(self) -> None:
        """See `World`. First records how many messages were dropped."""
        for target, network in (("links", self.network), ("clients", self._client_network)):
            dropped, network.dropped = network.dropped, 0
            if dropped:
                self._recorder.fault("dropped", target, dropped)
            network.heal()
        self._recorder.fault("heal", "")

    async def arm(self, node: str, order: CrashOrder) -> None:
        check_order(order)
        slot = self._slots[node]
        incarnation = slot.incarnation
        if slot.node is not None:
            slot.node.arm(order)
        else:
            slot.orders.append(order)
            incarnation += 1
        self._recorder.record(
            Armed(
                node=node,
                incarnation=incarnation,
                group=order.group,
                point=order.point,
                action=order.action,
            )
        )

    async def disarm(self, node: str) -> None:
        slot = self._slots[node]
        slot.orders.clear()
        if slot.node is not None:
            slot.node.disarm()

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        common = self._options.link
        model = LinkModel(
            delay_min_ns=common.delay_min_ns + fault.delay_ns,
            delay_max_ns=common.delay_max_ns + 2 * fault.delay_ns + fault.jitter_ns,
            loss=fault.loss,
            duplication=fault.duplication,
        )
        for source, target in links:
            self.network.set_link(source, target, model)
        self._recorder.fault("degrade", " ".join(f"{source}>{target}" for source, target in links))

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        self._client_network.cut(
            [link for node in nodes for link in ((CLIENT, node), (node, CLIENT))]
        )
        self._recorder.fault("cut-clients", " ".join(nodes))

    async def clock_rate(self, node: str, drift_ppm: int) -> None:
        slot = self._slots[node]
        slot.clock.set_drift(drift_ppm, self.kernel.now_ns)
        self._scheduler.clock_changed(slot)
        self._recorder.fault("clock-rate" if drift_ppm else DRIFT_ENDED, node)

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        self._slots[node].wall.set(offset_ns, drift_ppm, self.kernel.now_ns)
        self._recorder.fault("clock-set" if offset_ns or drift_ppm else "clock-right", node)

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        affected = require_stopped(self, node, damage)
        if damage.kind == "swap":
            first, second = (self._slots[name] for name in affected)
            first.disk, second.disk = second.disk, first.disk
            done: dict[str, Any] = {"kind": "swap", "nodes": affected}
        else:
            done = self._damagers[node].damage(damage)
        if damage.kind != "keep":
            for name in affected:
                self._recorder.fault(f"disk-{damage.kind}", name)
        return done

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        faults = self._slots[node].disk.faults
        if fault.kind == "eio":
            faults.fail_fsync(fault.path)
        elif fault.kind == "full":
            faults.fill_up(fault.path)
        else:
            faults.slow_fsync(fault.path, extra_ns=fault.extra_ns)
        self._note_disk_fault(fault.kind, node)

    async def disk_error(self, node: str, error: DiskError) -> None:
        faults = self._slots[node].disk.faults
        if error.kind == "short":
            faults.shorten_reads(error.path, bytes_max=error.count)
        else:
            faults.misdirect(error.path, bytes_back=error.count)
        self._note_disk_fault(error.kind, node)

    def _note_disk_fault(self, kind: str, node: str) -> None:
        newest_rule = self._slots[node].disk.faults.rules[-1]
        self._disk_faults.append((self._recorder.fault(f"disk-{kind}", node), newest_rule))

    def unmet_faults(self) -> list[Fault]:
        """Return the faults of disks that no call has met."""
        return [fault for fault, rule in self._disk_faults if not rule.is_met]

    async def disk_heal(self, node: str) -> None:
        self._slots[node].disk.faults.heal()
        self._recorder.fault("disk-heal", node)

    def _cut_power(self, slot: SimSlot) -> None:
        below = self.tape.stream(f"disk.power_loss/{slot.name}").below
        zeros = self.tape.stream(f"disk.zeros/{slot.name}").below if self._options.zeros else None
        slot.disk.power_loss(below, zeros)

    def _fire(self, slot: SimSlot, order: CrashOrder) -> None:
        if order.action == "stall":
            slot.disk.elapsed_ns += order.stall_ns
            return
        if order.action == "power":
            self._cut_power(slot)
        else:
            slot.disk.kill()
        raise SimulatedCrash(order.point, order.action)

    # -- clients -----------------------------------------------------------------------------------

    def connect(self, node: str) -> SimConnection:
        return SimConnection(self._clients, node)

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any] | None:
        """See `World`. Takes no simulated time."""
        running = self._slots[node].node
        return None if running is None else running.state(group)

    async def disk_dump(self, node: str) -> dict[str, Any]:
        return dump_disk(self._slots[node].disk.image())

    # -- the trace ---------------------------------------------------------------------------------

    def trace(self) -> Sequence[Event]:
        return self._recorder.trace

    def fingerprint(self) -> str:
        return self._recorder.fingerprint()
