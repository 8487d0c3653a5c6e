"""`SystemWorld` runs a system under test on this machine and injects faults from outside.

It knows nothing about the program but what its `System` says: a command, a ready check, a client.
Readiness may need a quorum, so a start returns when the process runs; `not_ready` tells who does
not serve yet. A node that ends by itself is started again, as an init system would do.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from cluster.ledger import LedgerPart, LedgerRecord
from cluster.requests import CrashOrder
from cluster.systems.system import Node, System
from cluster.trace import Event, Fault, Stopped, VersionStarted, WorkLost
from cluster.worlds.damage import require_stopped
from cluster.worlds.errors import WorldFailed
from cluster.worlds.isolated.first import LEFT_RUNNING
from cluster.worlds.process.data_directories import DataDirectories
from cluster.worlds.process.node import log_tail
from cluster.worlds.process.timeline import WallTimeline
from cluster.worlds.system import readiness
from cluster.worlds.system.abilities import abilities
from cluster.worlds.system.calls import CallThread, call
from cluster.worlds.system.client_programs import end_clients, keep_errors, open_client
from cluster.worlds.system.connection import SystemConnection
from cluster.worlds.system.hosts import SystemHosts
from cluster.worlds.system.leadership import Leadership
from cluster.worlds.system.node import NodeSlot, matches, started
from cluster.worlds.system.programs import command_of, program_versions
from cluster.worlds.world import DiskCrash, DiskFault, FileDamage, Limits, LinkFault

RESTART_DELAY_S = 0.5
"""How long a node that ended by itself stays down."""
IN_ORDER_WAIT_S = 3.0
"""The least time for which the restart of a system with `in_order` waits for a node."""
PREPARE_TIMEOUT_S = 120.0


class SystemWorld(WallTimeline):
    """A world for any program; see `cluster.worlds.world.World`."""

    def __init__(
        self,
        system: System,
        nodes: Sequence[str],
        *,
        hosts: SystemHosts,
        folder: Path,
        name: str = "local",
        first_versions: Sequence[str] = (),
    ) -> None:
        """`folder` is the run's; `hosts` are the places of the nodes, not opened yet.

        `name` is that of the world: local, docker or ssh. `first_versions` are the versions with
        which the nodes start; by default the oldest.
        """
        super().__init__()
        self.nodes = tuple(nodes)
        self.name = name
        self.versions = tuple(system.versions)
        self.capabilities = abilities(len(nodes), len(self.versions), name)
        self._first_versions = [*first_versions] or [*self.versions[:1]] * len(self.nodes)
        self.system = system
        self._hosts = hosts
        self._folder = folder
        self._slots: dict[str, NodeSlot] = {}
        self._trace: list[Event] = []
        self._is_up = False
        """Whether the first start is over; until then, a node that ends fails the run."""
        self._closing = False
        self._is_cut = False
        self._leadership = Leadership(system, self._slots, self._record)
        self._network_turn = asyncio.Lock()
        self._starting = asyncio.Lock()
        """Held while nodes are started, so that `System.recover` is called once."""
        self._limits: dict[str, Limits] = {}
        self._thread = CallThread()
        self._writes_go = asyncio.Event()
        self._writes_go.set()
        self.program = ""
        """What the program says about its version."""
        self.first_start_ns = 0
        """How long it took to prepare all nodes and to start them."""

    def run(self, main: Any) -> None:
        """See `WallTimeline.run`. Nothing is left at the end, also after an exception."""
        try:
            super().run(main)
        finally:
            end_clients(self.system)
            self._hosts.close()

    # -- start and end -----------------------------------------------------------------------------

    async def up(self) -> None:
        """See `World`. Prepares every node, starts it and waits until it is ready."""
        await self._hosts.open()
        self.program = await asyncio.to_thread(program_versions, self.system, self._hosts.version)
        if self.system.install and self.system.version and not self.program:
            # Tells that the program is missing, also if a shell would start it.
            self._hosts.command(self.system.version, self.system.install)
        self._make_nodes()
        keep_errors(self.system, self._folder / "clients.log")
        began_ns = self.now_ns()
        groups = [[name] for name in self.nodes] if self.system.in_order else [list(self.nodes)]
        for group in groups:
            await asyncio.gather(*(self._prepare(self._slots[name]) for name in group))
            await self.start_together(group)
            await readiness.await_first_start(self.system, [self._slots[name] for name in group])
        self.first_start_ns = self.now_ns() - began_ns
        await call(self._thread, self.system.setup, self._running_nodes())
        await asyncio.gather(*(slot.host.settle() for slot in self._slots.values()))
        self._is_up = True

    def begin(self) -> None:
        """Let the run begin now: preparing a system takes seconds, and faults have times."""
        self.start_ns = time.monotonic_ns()
        for event in self._trace:
            msgspec.structs.force_setattr(event, "at_ns", 0)
        self.spawn(self._leadership.watch())

    async def down(self) -> None:
        """See `World`. Kills everything, and searches the logs for errors."""
        self._closing = True
        self._leadership.end()
        for slot in self._slots.values():
            async with slot.turn:
                slot.intent = slot.intent or "stop"
                await slot.host.kill()
        self._thread.close()
        self._hosts.close()
        for slot in self._slots.values():
            self._trace += matches(slot, self.system.log_errors)
        readiness.require_foreground(self.system, self._slots.values())

    def _make_nodes(self) -> None:
        for number, name in enumerate(self.nodes, 1):
            host = self._hosts.hosts[name]
            folder = self._folder / "nodes" / name
            folder.mkdir(parents=True, exist_ok=True)
            node = Node(
                name,
                number=number,
                address=host.address,
                port=self.system.port,
                data=host.data,
                folder=host.folder,
                runs=self._runner(host),
                writes=host.write,
            )
            if self.versions:
                node.version = self._first_versions[number - 1]
            self._slots[name] = NodeSlot(node, host)
            if self.program:
                (folder / "version.txt").write_text(self.program + "\n", encoding="utf-8")
        folders = {name: self._folder / "nodes" / name for name in self.nodes}
        self._directories = DataDirectories(folders)
        nodes = tuple(slot.node for slot in self._slots.values())
        for node in nodes:
            node.nodes = nodes

    def _runner(self, host: Any) -> Any:
        def run(command: Sequence[str]) -> None:
            host.run(
                self._hosts.command(command, self.system.install),
                user=self.system.user,
                timeout_s=PREPARE_TIMEOUT_S,
            )

        return run

    async def _prepare(self, slot: NodeSlot) -> None:
        try:
            await call(self._thread, self.system.prepare, slot.node)
        except WorldFailed:
            raise
        except Exception as error:
            raise WorldFailed(
                f"{slot.node.name}: preparing it raised {type(error).__name__}: {error}"
            ) from error
        await slot.host.settle()

    def serves(self) -> bool:
        """Return whether a request to a running node succeeded."""
        return any(slot.running and slot.served for slot in self._slots.values())

    def succeeded_since(self, time_ns: int) -> bool:
        """Return whether a request to a running node succeeded that began after `time_ns`."""
        since_ns = self.start_ns + time_ns
        return any(slot.running and slot.succeeded_ns > since_ns for slot in self._slots.values())

    async def not_ready(self, names: Sequence[str] = ()) -> dict[str, str]:
        """Return the nodes (of `names`, else of all) that do not serve, with the reason."""
        asked = [self._slots[name] for name in names or self.nodes]
        return await readiness.not_ready(self.system, asked)

    def grace_ns(self, limit_ns: int) -> int:
        """See `nemesis.ready.ReadyChecks`. A time that the system states holds as it is."""
        if self.system.recovery_timeout_s is not None:
            return 0
        return readiness.grace_ns(limit_ns, os.getloadavg()[0] / (os.cpu_count() or 1), self._trace)

    def give_up(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            self._slots[node].came_late = True

    def is_given_up(self, node: str) -> bool:
        """See `nemesis.ready.ReadyChecks`."""
        return self._slots[node].is_given_up(may_exit=self.system.may_exit)

    # -- processes ---------------------------------------------------------------------------------

    def running(self, node: str) -> bool:
        """See `World`."""
        return self._slots[node].running

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. Returns when the process runs, because it may need others to serve.

        The only change is `version` (see `Versions`).

        Crashes may hit a node during its recovery, but not every time: one that did not serve since
        its last start may do so before the next fault, as soon as all nodes run.
        """
        await self.start_together([node], **changes)

    async def start_together(self, nodes: Sequence[str], **changes: Any) -> None:
        """Like `start`, for several nodes."""
        if all(self._slots[name].running for name in nodes):
            return
        await self.launch(nodes, **changes)
        starved = [slot for slot in self._slots.values() if slot.starved]
        if self._may_serve():
            for slot in starved:
                slot.starved = False
            await asyncio.gather(
                *(readiness.let_serve(self.system, slot, self._may_serve) for slot in starved)
            )

    async def launch(self, nodes: Sequence[str], **changes: Any) -> None:
        """See `Programs`. They start together, or by their numbers if the system has `in_order`."""
        async with self._starting:
            slots = [one for name, one in self._slots.items() if name in nodes and not one.running]
            if not slots or self._closing:
                return
            if slots[0].incarnations and not self._running_nodes():
                await call(self._thread, self.system.recover, self.places())
            if self.system.in_order:
                await self._launch_in_order(slots, changes)
            else:
                launches = [self._launch(slot, changes) for slot in slots]
                for outcome in await asyncio.gather(*launches, return_exceptions=True):
                    if isinstance(outcome, BaseException):
                        raise outcome

    async def _launch_in_order(self, slots: Sequence[NodeSlot], changes: Mapping[str, Any]) -> None:
        """Start each node when the one before is ready.

        A node that began alone may need a majority when it starts again. So if one takes much
        longer than the first start of all, the others start without waiting.
        """
        timeout_s = max(IN_ORDER_WAIT_S, 2 * self.first_start_ns / 1e9)
        waits = not self._is_cut
        for slot in slots:
            await self._launch(slot, changes)
            if waits and slot is not slots[-1]:
                waits = await readiness.await_ready(self.system, slot, timeout_s)

    def _may_serve(self) -> bool:
        """Return whether no fault is left that may keep a node from serving."""
        all_run = all(slot.running and not slot.paused for slot in self._slots.values())
        return all_run and not self._is_cut and not self._closing

    async def _launch(self, slot: NodeSlot, changes: Mapping[str, Any]) -> None:
        node = slot.node.name
        async with slot.turn:
            if slot.running or self._closing:
                return
            slot.starved = self._is_up and not slot.served
            if slot.host.killed_by is not None and slot.host.killed_by.crash.power:
                await self._record_lost_work(slot)
            slot.node.version = changes.get("version", slot.node.version)
            command = command_of(self.system, slot.node)
            environment = dict(self.system.environment(slot.node))
            slot.keep_command(command, environment)
            incarnation = slot.begin()
            await slot.host.launch(
                self._hosts.command(command, self.system.install),
                user=self.system.user,
                environment=environment,
                ended=lambda code, at_ns: self._ended(slot, code, at_ns),
            )
            self._record(started(node, incarnation))
            if slot.node.version != slot.running_version:
                slot.running_version = slot.node.version
                self._record(
                    VersionStarted(node=node, incarnation=incarnation, version=slot.running_version)
                )

    def version_of(self, node: str) -> str:
        """See `Versions`."""
        return self._slots[node].node.version

    def _ended(self, slot: NodeSlot, exit_code: int, at_ns: int) -> None:
        slot.running, slot.exit_code = False, exit_code
        if slot.host.killed_by is not None:
            slot.intent = "power" if slot.host.killed_by.crash.power else "kill"
        slot.failed_starts = 0 if slot.served else slot.failed_starts + (not slot.intent)
        incarnation = slot.incarnations[-1]
        incarnation.ended_ns = at_ns - self.start_ns
        tail = log_tail(slot.host.log, incarnation.log_start)
        slot.went_to_background |= incarnation.number == 1 and LEFT_RUNNING in tail
        self._trace.append(
            Stopped(
                at_ns=incarnation.ended_ns,
                node=slot.node.name,
                incarnation=incarnation.number,
                cause=slot.intent or "error",
                exit_code=exit_code,
                message="" if slot.intent else tail.rpartition("\n")[2],
            )
        )
        if not slot.intent and self._is_up and not self._closing:
            self.spawn(self._restart(slot, incarnation.number))

    async def _restart(self, slot: NodeSlot, incarnation: int) -> None:
        """Start a node that ended by itself, unless somebody else has."""
        await asyncio.sleep(RESTART_DELAY_S)
        if len(slot.incarnations) == incarnation:
            await self.start(slot.node.name)

    async def kill(self, node: str) -> None:
        """See `World`."""
        await self._stop(self._slots[node], "kill")

    async def power_loss(self, node: str) -> None:
        """See `World`. All unsynced data is lost; a stopped node loses it too."""
        slot = self._slots[node]
        await self._stop(slot, "power", lose_power=True)

    async def _stop(self, slot: NodeSlot, intent: str, *, lose_power: bool = False) -> None:
        async with slot.turn:
            if slot.running:
                slot.intent = intent
                await slot.host.kill()
            if lose_power:
                await slot.host.lose_power()
                await self._record_lost_work(slot)

    async def _record_lost_work(self, slot: NodeSlot) -> None:
        lost = await slot.host.lost_work()
        if lost.files or lost.names:
            node, incarnation = slot.node.name, len(slot.incarnations)
            files, names = tuple(lost.files), tuple(lost.names)
            self._record(WorkLost(node=node, incarnation=incarnation, files=files, names=names))

    async def pause(self, node: str) -> None:
        """See `World`."""
        slot = self._slots[node]
        async with slot.turn:
            if slot.running and not slot.paused:
                await slot.host.pause()
                slot.paused = True
                self._fault("pause", node)

    async def resume(self, node: str) -> None:
        """See `World`."""
        slot = self._slots[node]
        async with slot.turn:
            if slot.running and slot.paused:
                await slot.host.resume()
                slot.paused = False
                self._fault("resume", node)

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        """See `World`."""
        slot = self._slots[node]
        if not slot.running:
            return slot.exit_code
        return await slot.host.wait(timeout_ns / 1e9)

    # -- faults of the network and of disks --------------------------------------------------------

    async def cut(self, links: Sequence[tuple[str, str]]) -> None:
        """See `World`. The trace says who led before, because a cut works by whom it isolates."""
        await self._leadership.update()
        self._is_cut = bool(links)
        self._fault("cut" if links else "heal", _links(links))
        await self._network("cut", links)

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        """See `ClientFaults`."""
        self._fault("cut-clients", " ".join(nodes))
        await self._network("cut_clients", nodes)

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        """See `LinkFaults`."""
        self._fault("degrade", _links(links))
        await self._network("degrade", links, fault)

    async def heal(self) -> None:
        """See `World`."""
        await self._network("heal")
        self._is_cut = False
        self._fault("heal", "")

    async def _network(self, change: str, *arguments: Any) -> None:
        async with self._network_turn:
            await asyncio.to_thread(getattr(self._hosts.network, change), *arguments)

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        """See `DiskFaults`."""
        await self._slots[node].host.disk_fault(fault)
        self._fault(f"disk-{fault.kind}", node)

    async def arm_disk(self, node: str, crash: DiskCrash | None) -> None:
        """See `DiskCrashes`."""
        await asyncio.to_thread(self._slots[node].host.arm, crash)

    def crashed_at(self, node: str) -> str:
        """See `DiskCrashes`."""
        killed_by = self._slots[node].host.killed_by
        if killed_by is None:
            return ""
        met = getattr(killed_by, "strike", killed_by.crash)  # other hosts do not tell the file
        return f"{met.operation} of {met.path}"

    async def disk_heal(self, node: str) -> None:
        """See `DiskFaults`."""
        await self._slots[node].host.disk_heal()
        self._fault("disk-heal", node)

    async def limit_disk(self, node: str, disk_bytes: int) -> None:
        """See `DiskLimits`."""
        await self._slots[node].host.limit_disk(disk_bytes)
        self._fault("disk-small" if disk_bytes else "disk-heal", node)

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        """See `FileFaults`."""
        affected = require_stopped(self, node, damage)
        done = await asyncio.to_thread(self._directories.damage, affected, damage)
        for name in affected:
            await self._slots[name].host.settle()
            if damage.kind != "keep":
                self._slots[name].damaged = True
                self._fault(f"disk-{damage.kind}", name)
        return done

    # -- wall clocks and limits --------------------------------------------------------------------

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """See `RealtimeFaults`."""
        await self._slots[node].host.set_realtime(offset_ns, drift_ppm)
        self._fault("clock-set" if offset_ns or drift_ppm else "clock-right", node)

    async def limit(self, node: str, limits: Limits) -> None:
        """See `ResourceFaults`."""
        self._limits[node] = limits
        await self._slots[node].host.limit(limits)
        self._fault("limit", node)

    async def limit_files(self, node: str, open_files: int) -> None:
        """See `FileLimits`."""
        limits = self._limits.get(node, Limits())
        await self.limit(node, msgspec.structs.replace(limits, open_files=open_files))

    # -- what only the reference cluster can do ----------------------------------------------------

    async def arm(self, node: str, order: CrashOrder) -> None:
        """Refuse: other programs have no crash points."""
        raise WorldFailed(f"{node} has no crash points: it is not a node of the reference cluster")

    async def disarm(self, node: str) -> None:
        """Do nothing: there are no crash points."""

    async def disk_dump(self, node: str) -> dict[str, Any]:
        """Refuse: the format of the files is not known."""
        raise WorldFailed(f"the disk of {node} is not one of the reference cluster")

    # -- observation -------------------------------------------------------------------------------

    def connect(self, node: str) -> SystemConnection:
        """See `World`. Calls the methods of the system's client."""
        slot = self._slots[node]
        return SystemConnection(self.system, slot.node, slot.serve, self._writes_go)

    async def leader(self, among: Sequence[str]) -> str:
        """See `Programs`."""
        return await self._leadership.update(among)

    def hold_writes(self, *, held: bool) -> None:
        """See `Programs`."""
        (self._writes_go.clear if held else self._writes_go.set)()

    def log_end(self, node: str) -> int:
        """See `Programs`."""
        return self._slots[node].log_end()

    def log_lines(self, node: str, since: int) -> tuple[list[str], int]:
        """See `Programs`."""
        return self._slots[node].log_lines(since)

    def disk_position(self, node: str) -> int:
        """See `Programs`."""
        return int(self._hosts.hosts[node].disk.status().newest)

    def disk_records(self, node: str, since: int) -> list[LedgerRecord]:
        """See `Programs`."""
        return list(self._hosts.hosts[node].disk.ledger(since))

    def places(self) -> list[Node]:
        """Return all nodes as the system's methods get them; only after `up`."""
        return [slot.node for slot in self._slots.values()]

    async def client_methods(self) -> frozenset[str]:
        """Return the names of everything that the system's client has."""
        thread = CallThread()
        try:
            async with asyncio.timeout(self.system.ready_timeout_s):
                client = await open_client(thread, self.system, self._slots[self.nodes[0]].node)
                for name in ("aclose", "close"):
                    if hasattr(client, name):
                        await call(thread, getattr(client, name))
                        break
        except Exception as error:
            text = f"the system's client cannot be made: {type(error).__name__}: {error}"
            raise WorldFailed(text) from error
        finally:
            thread.close()
        return frozenset(dir(client))

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any] | None:
        """Return the role of a node as the system tells it; None if it has no leader."""
        leader = await self._leadership.leader() if self.running(node) else ""
        return {"role": "leader" if leader == node else "follower", "term": 0} if leader else None

    def trace(self) -> Sequence[Event]:
        """See `World`."""
        self._trace.sort(key=lambda event: event.at_ns)
        return self._trace

    def ledgers(self) -> Mapping[str, Iterable[LedgerPart]]:
        """Return no ledgers: nothing says which write belongs to which operation."""
        return {}

    def _running_nodes(self) -> list[Node]:
        return [slot.node for slot in self._slots.values() if slot.running]

    def _fault(self, action: str, target: str) -> None:
        node = target if target in self.nodes else ""
        self._record(Fault(node=node, incarnation=0, action=action, target=target))

    def _record(self, event: Event) -> None:
        msgspec.structs.force_setattr(event, "at_ns", self.now_ns())
        self._trace.append(event)


def _links(links: Sequence[tuple[str, str]]) -> str:
    return " ".join(f"{source}>{target}" for source, target in links)
