"""`SystemWorld` runs a system under test and injects faults from outside.

It knows nothing about the program but what its `System` says: a command, a ready check, a client.
The work is done by parts with one job each, in the modules beside this one. The world builds them,
begins and ends the run, and passes each call of a nemesis on to its part. The protocols in
`cluster.worlds.world` say what these calls do.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.masking.active_masks import mask_error, masked
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.node_names import OWN, by_service, first_service, service_of
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.secrets_around import secrets_of_system
from reprise.cluster.systems.services import client_nodes, services_of
from reprise.cluster.systems.system import (
    Node,
    System,
    changes_members,
    has_backups,
)
from reprise.cluster.trace import Event, Fault, Stopped
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.damage import require_stopped
from reprise.cluster.worlds.errors import WorldFailed, unknown_exit
from reprise.cluster.worlds.linux.machine_speed import load_per_core, processor_slowness
from reprise.cluster.worlds.look import Look
from reprise.cluster.worlds.masked_folder import RunSecrets
from reprise.cluster.worlds.message_points import SampledMessage
from reprise.cluster.worlds.real_time.event_loop import RunLoop
from reprise.cluster.worlds.real_time.timeline import RealMailbox
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.abilities import abilities
from reprise.cluster.worlds.system.assertions import events_of
from reprise.cluster.worlds.system.backups import Backups
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.client_assertions import ClientAssertions
from reprise.cluster.worlds.system.client_programs import end_clients, keep_assertions, keep_errors
from reprise.cluster.worlds.system.clients import NodeClients
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.system.container_commands import ContainerCommands
from reprise.cluster.worlds.system.data_damage import DataDamage
from reprise.cluster.worlds.system.declared_ports import PortWatch
from reprise.cluster.worlds.system.dependencies import first_start_s
from reprise.cluster.worlds.system.disks import NodeDisks
from reprise.cluster.worlds.system.effect_watch import EffectWatch
from reprise.cluster.worlds.system.exits import Exits
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.last_output import LastOutput
from reprise.cluster.worlds.system.launcher import Launcher
from reprise.cluster.worlds.system.leadership import Leadership
from reprise.cluster.worlds.system.library_logs import library_logs_in
from reprise.cluster.worlds.system.limits import NodeLimits
from reprise.cluster.worlds.system.member_record import MemberRecord
from reprise.cluster.worlds.system.members import MemberChanger
from reprise.cluster.worlds.system.message_crashes import CrashesAtMessages
from reprise.cluster.worlds.system.network import NodeNetwork
from reprise.cluster.worlds.system.new_identities import NewIdentities
from reprise.cluster.worlds.system.node import NodeSlot, matches
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.only_reference import WithoutReferenceMethods
from reprise.cluster.worlds.system.open_connections import views_of
from reprise.cluster.worlds.system.outages import Outages
from reprise.cluster.worlds.system.power_losses import PowerLosses
from reprise.cluster.worlds.system.preparation import make_slots, note_program
from reprise.cluster.worlds.system.process_starter import ProcessStarter
from reprise.cluster.worlds.system.processes import NodeProcesses
from reprise.cluster.worlds.system.programs import program_versions, service_versions
from reprise.cluster.worlds.system.progress import ExitRules, RunProgress
from reprise.cluster.worlds.system.repairs import Repairs
from reprise.cluster.worlds.system.replays import ReplayWatch
from reprise.cluster.worlds.system.startup import Startup, prepare_first_start
from reprise.cluster.worlds.system.timeline import SystemTimeline
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import (
    Child,
    DiskCrash,
    DiskFault,
    FaultMoment,
    FileDamage,
    Limits,
    LinkFault,
)


class SystemWorld(WithoutReferenceMethods):
    """A world for any program; see `cluster.worlds.world.World`."""

    _loop_type: type[RunLoop] = RunLoop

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
        """`folder` is the run's; `hosts` are those of the nodes, not opened yet.

        `name` is that of the world: local, docker, ssh or sim. `first_versions` are the versions
        with which the nodes start; by default the oldest.
        """
        self.system, self.name, self._hosts, self._folder = system, name, hosts, folder
        self._build_parts(nodes)
        self.versions = tuple(system.versions)
        own = len(first_service(nodes))
        hooks, further = changes_members(type(system)), nodes[own:]
        backups = has_backups(type(system))
        self.capabilities = abilities(
            own, len(self.versions), name, hooks=hooks, backups=backups, further=further
        )
        self.failover_ns = round(system.failover_timeout_s * 1e9)
        self.client_nodes = client_nodes(system, own)
        self._first_versions = [*first_versions] or [*self.versions[:1]] * own
        self.secrets = Secrets()
        self._masks = RunSecrets(folder, is_guarded=True)
        self._has_clients = True
        self._client_assertions = ClientAssertions(folder / "client-assertions")
        self.signals = RunSignals()
        self.settings = RunSettings()
        self.program = ""
        """What the program says about its version."""
        self.service_programs: dict[str, str] = {}
        """What the program of each further service says about its version."""
        self.awaited: Mapping[str, str] = {}
        self.awaited_since_ns = 0
        """See `nemesis.ready.AwaitedNodes`."""
        self.at_look: Callable[[Look], None] | None = None
        """In real time, another thread calls it for each `look`."""
        self.reads_go = self._clients.reads_go
        self.writers_beside_disks: set[str] = set()
        """The nodes that have changed a file beside their disks since the load began."""

    def _build_parts(self, nodes: Sequence[str]) -> None:
        """Each part gets only parts from above it."""
        system, hosts = self.system, self._hosts
        self._timeline = timeline = SystemTimeline(self.name, self._loop_type, self._close)
        self.slots = slots = NodeSlots(nodes)
        self._progress = progress = RunProgress()
        self._thread = thread = CallThread()
        self._trace = trace = TraceRecorder(slots, timeline)
        self._leaderships: dict[str, Leadership] = {}
        """Of each service, once the nodes are made."""
        leaderships = self._leaderships
        self.effects = effects = self._watch_effects()
        self._clients = NodeClients(system, slots, timeline)
        network = NodeNetwork(system, slots, hosts, trace, leaderships, effects=effects)
        self.network = network
        self.power_losses = losses = PowerLosses(trace, self.effects)
        self._processes = processes = NodeProcesses(system, slots, trace, losses)
        self._messages = CrashesAtMessages(slots, hosts, timeline, processes)
        self._limits = NodeLimits(slots, trace)
        self._damage = damage = DataDamage(system, slots, trace, thread, self._folder)
        self._repairs = repairs = Repairs(system, slots, timeline, trace, progress, network)
        self.node_disks = disks = NodeDisks(slots, hosts, trace, self.effects, repairs)
        self._replays = ReplayWatch(system, slots, disks)
        self.last_output = output = LastOutput()
        outages = Outages(system, slots, timeline, trace, progress, output)
        trace.listeners.append(outages.note_event)
        self.exits = Exits(timeline, trace, progress, output, outages, repairs, start=self.start)
        starter = ProcessStarter(
            system, hosts, timeline, trace, progress, repairs, losses, self.exits, mask=self._mask
        )
        self._launcher = launcher = Launcher(
            system,
            slots,
            timeline,
            progress,
            thread,
            network,
            starter,
            before_launch=self._before_launch,
        )
        self.member_record = MemberRecord(slots, trace)
        identities = NewIdentities(slots, network, trace)
        self._members = MemberChanger(
            system, slots, timeline, trace, thread, launcher, processes, damage, identities
        )
        self.startup = startup = Startup(
            system,
            slots,
            timeline,
            progress,
            thread,
            leaderships,
            disks,
            prepare=self._prepare,
            start=self.start_together,
        )
        self._backups = Backups(
            system, slots, timeline, trace, thread, leaderships, damage, startup, identities
        )
        self.commands = ContainerCommands(slots, first_start_s(system), startup.end_first_start)

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.slots.members

    @property
    def start_ns(self) -> int:
        """The CLOCK_MONOTONIC reading at which the run began."""
        return self._timeline.start_ns

    @property
    def first_start_ns(self) -> int:
        """See `nemesis.ready.ReadyChecks`."""
        return self._progress.first_start_ns

    # -- time --------------------------------------------------------------------------------------

    def now_ns(self) -> int:
        return self._timeline.now_ns()

    async def sleep(self, duration_ns: int) -> None:
        await self._timeline.sleep(duration_ns)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self._timeline.spawn(coroutine)

    def mailbox(self) -> RealMailbox[Any]:
        return self._timeline.mailbox()

    # -- start and end -----------------------------------------------------------------------------

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """See `WallTimeline`. However it ends, its errors, logs and disks are masked."""
        with closing(self._masks), library_logs_in(self._folder / "clients.log"):
            try:
                self._timeline.run(main)
            except BaseException as error:
                mask_error(error)
                raise

    async def up(self) -> None:
        """See `World`. Prepares every node, starts it and waits until it is ready."""
        self._mask(self._first_secrets())
        await self._hosts.open()
        program = await asyncio.to_thread(program_versions, self.system, self._hosts.version)
        self.program = masked(program)
        if services_of(self.system):
            ask = partial(service_versions, self.system, self._hosts.version)
            programs = await asyncio.to_thread(ask)
            self.service_programs = {name: masked(text) for name, text in programs.items()}
        self._make_nodes()
        self.network.silence_power_losses()
        await self.startup.start_all()
        await asyncio.gather(*(watch.look_once() for watch in self._port_watches()))

    def begin(self, settings: RunSettings, exit_rules: ExitRules) -> None:
        """Let the run begin now: preparing a system takes seconds, and faults have times."""
        self.settings, self._progress.exit_rules = settings, exit_rules
        self._timeline.start_ns = time.monotonic_ns()
        self._progress.has_load = True
        self._trace.move_to_start()
        for leadership in self._leaderships.values():
            self.spawn(leadership.watch())
        for watch in self._port_watches():
            self.spawn(watch.keep_looking())
            self.spawn(watch.keep_asking())

    def end_early(self, error: Exception) -> None:
        """End `run` with `error`, unless the run is over: `down` must not be interrupted."""
        if not self._progress.is_closing:
            self._timeline.fail(error)

    async def down(self) -> None:
        """See `World`. Kills everything, and searches the logs for errors."""
        self._progress.is_closing = True
        for leadership in self._leaderships.values():
            leadership.end()
        await self._processes.kill_all()
        for slot in self.slots.values():  # if a start was cancelled, nothing reports its end
            self._trace.events += slot.new_assertions(self.start_ns)
        self._thread.close()
        self._timeline.close_early()
        for slot in self.slots.values():
            self._trace.events += matches(
                slot, slot.service.log_errors, partial(self._open_log, slot)
            )
        if self.exits.unknown_at_the_end:
            raise unknown_exit(self.exits.unknown_at_the_end)
        readiness.require_foreground(self.slots.values())

    def _close(self) -> None:
        with closing(self._hosts):
            if self._timeline.has_ended and self._has_clients:  # they may outlast `down`
                self._has_clients = False
                with closing(self._client_assertions):
                    end_clients(self.system)
                    self._trace.events += events_of(self._writes_of_clients(), "", 0, self.start_ns)

    def _port_watches(self) -> list[PortWatch]:
        def faults() -> int:
            return sum(isinstance(event, Fault | Stopped) for event in self._trace.events)

        slots = self.slots.values()
        return [
            PortWatch(slot, faults) for slot in slots if slot.container and slot.container.ports
        ]

    def _make_nodes(self) -> None:
        self.slots.update(make_slots(self.system, self.nodes, self._hosts, mask=self._mask))
        for name in by_service(self.nodes):
            slots = self.slots.of_service(name)
            self._leaderships[name] = Leadership(self.system, slots, self._trace.record)
        for name, slot in self.slots.items():
            program = self.service_programs.get(slot.node.service, self.program)
            note_program(slot, program, self._hosts, self._folder / "nodes" / name)
            if self.versions and slot.service is self.system:
                slot.node.version = self._first_versions[slot.node.number - 1]
        keep_errors(self.system, self._folder / "clients.log")
        keep_assertions(self.system, self._file_for_client)

    # -- what a simulated, recorded or continued run does otherwise --------------------------------

    def _watch_effects(self) -> EffectWatch:
        return EffectWatch(self.slots, self._hosts)

    async def _prepare(self, slots: Sequence[NodeSlot]) -> None:
        await prepare_first_start(self.system, slots, self._thread)

    def _before_launch(self, nodes: Sequence[str]) -> Sequence[str]:
        """Return the nodes to start when these are asked for."""
        return nodes

    def _mask(self, secrets: Secrets) -> None:
        self.secrets = self.secrets.joined(secrets)
        self._masks.add(secrets)

    def _first_secrets(self) -> Secrets:
        return secrets_of_system(self.system)

    def _file_for_client(self) -> Path:
        """Return the file for the assertions of a client program."""
        return self._client_assertions.file()

    def _writes_of_clients(self) -> Iterable[AssertionWrite]:
        return self._client_assertions.writes()

    def _open_log(self, slot: NodeSlot) -> BinaryIO:
        return slot.host.log.open("rb")

    # -- processes ---------------------------------------------------------------------------------

    def running(self, node: str) -> bool:
        return self.slots.is_running(node)

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. Returns when the process runs, because it may need others to serve.

        The only change is `version` (see `Versions`).
        """
        await self.start_together([node], **changes)

    async def start_together(self, nodes: Sequence[str], **changes: Any) -> None:
        """Like `start`, for several nodes."""
        await self._launcher.start_together(nodes, **changes)

    async def launch(self, nodes: Sequence[str], **changes: Any) -> None:
        await self._launcher.launch(nodes, **changes)

    async def kill(self, node: str) -> None:
        await self._processes.kill(node)

    async def power_loss(self, node: str) -> None:
        await self._processes.power_loss(node)

    async def stop(self, node: str) -> None:
        await self._processes.stop(node)

    async def pause(self, node: str) -> None:
        await self._processes.pause(node)

    async def resume(self, node: str) -> None:
        await self._processes.resume(node)

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        return await self._processes.wait_exit(node, timeout_ns)

    def children(self, node: str) -> list[Child]:
        return self._processes.children(node)

    def kill_child(self, node: str, child: Child) -> bool:
        return self._processes.kill_child(node, child)

    def keep_down(self, node: str) -> None:
        self.slots[node].stays_down = True

    def version_of(self, node: str) -> str:
        return self.slots[node].node.version

    def set_version(self, node: str, version: str) -> None:
        self.slots[node].node.version = version

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """See `RealtimeFaults`."""
        await self.slots[node].host.set_realtime(offset_ns, drift_ppm)
        self._trace.record_fault("clock-set" if offset_ns or drift_ppm else "clock-right", node)

    async def limit(self, node: str, limits: Limits) -> None:
        await self._limits.limit(node, limits)

    async def limit_files(self, node: str, open_files: int) -> None:
        await self._limits.limit_files(node, open_files)

    async def remove_member(self, node: str, timeout_ns: int, *, as_new: bool = False) -> bool:
        return await self._members.remove(node, timeout_ns, as_new=as_new)

    # -- network -----------------------------------------------------------------------------------

    async def cut(self, links: Sequence[tuple[str, str]]) -> None:
        await self.network.cut(links)

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        await self.network.cut_clients(nodes)

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        await self.network.degrade(links, fault)

    async def heal(self) -> None:
        await self.network.heal()

    def note_empty_cut(self) -> None:
        self._trace.record_fault("cut", "")

    async def sample_messages(self, nodes: Sequence[str], time_ns: int) -> list[SampledMessage]:
        return await self._messages.sample_messages(nodes, time_ns)

    async def fire_at(self, nodes: Sequence[str], moment: FaultMoment, timeout_ns: int) -> str:
        return await self._messages.fire_at(nodes, moment, timeout_ns)

    # -- disks -------------------------------------------------------------------------------------

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        await self.node_disks.inject(node, fault)

    async def disk_heal(self, node: str) -> None:
        await self.node_disks.heal(node)

    async def limit_disk(self, node: str, disk_bytes: int) -> None:
        await self.node_disks.limit(node, disk_bytes)

    async def arm_disk(self, node: str, crash: DiskCrash | None) -> None:
        await self.node_disks.arm(node, crash)

    def crashed_at(self, node: str) -> str:
        return self.node_disks.crashed_at(node)

    def disk_position(self, node: str) -> int:
        return self.node_disks.position(node)

    def disk_errors(self, node: str) -> int:
        return self.node_disks.errors(node)

    def disk_records(self, node: str, since: int) -> list[LedgerRecord]:
        return self.node_disks.records(node, since)

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        return await self._damage.damage(node, damage, require_stopped(self, node, damage))

    async def wipe(self, node: str) -> None:
        await self._damage.wipe(node)

    async def end_refusal(self, node: str) -> None:
        await self._damage.end_refusal(node)

    async def save_backup(self, node: str, limit_ns: int) -> str:
        return await self._backups.save(node, limit_ns)

    async def restore_backup(self, saved_at: str, applied_ns: int, *, as_new: bool) -> None:
        await self._backups.restore(saved_at, applied_ns, as_new=as_new)

    # -- readiness ---------------------------------------------------------------------------------

    def serves(self) -> bool:
        """Return whether a request to a running node succeeded."""
        asked = [self.slots[name] for name in self.client_nodes]
        return any(slot.running and slot.served for slot in asked)

    def succeeded_since(self, time_ns: int) -> bool:
        """Return whether a request to a running node succeeded that began after `time_ns`."""
        since_ns = self.start_ns + time_ns
        return any(slot.running and slot.succeeded_ns > since_ns for slot in self.slots.values())

    async def not_ready(self, names: Sequence[str] = ()) -> dict[str, str]:
        """Return the nodes (of `names`, else of all) that do not serve, with the reason."""
        asked = [self.slots[name] for name in names or self.nodes]
        return await readiness.not_ready(self.system, asked)

    def grace_ns(self, limit_ns: int) -> int:
        """See `nemesis.ready.ReadyChecks`. A time that the system states holds as it is, but any
        time begins anew with a repair.
        """
        repairs_ns = max(0, self._repairs.ended_ns() - self.awaited_since_ns)
        if self.system.recovery_timeout_s is not None:
            return repairs_ns
        slow_ns = (processor_slowness() - 1) * limit_ns
        return (
            repairs_ns + slow_ns + readiness.grace_ns(limit_ns, load_per_core(), self._trace.events)
        )

    def give_up(self, nodes: Iterable[str]) -> None:
        late = [self.slots[node] for node in nodes]
        for slot in late:
            slot.came_late = True
        if len(late) == 1 and self._members.is_hooks_failure(late[0]):
            name, error = late[0].name, late[0].changing
            self.end_early(WorldFailed(f"{name}: {error}; see whether that works by hand"))

    def is_given_up(self, node: str) -> bool:
        """See `nemesis.ready.ReadyChecks`."""
        return self.slots[node].is_given_up()

    # -- clients and observation -------------------------------------------------------------------

    def connect(self, node: str) -> SystemConnection:
        return self._clients.connect(node)

    def hold_writes(self, *, held: bool) -> None:
        self._clients.hold_writes(held=held)

    async def client_methods(self) -> frozenset[str]:
        """See `NodeClients.methods`."""
        return await self._clients.methods(self.client_nodes)

    def trace(self) -> Sequence[Event]:
        return self._trace.in_order()

    def places(self, service: str = OWN) -> list[Node]:
        """Return the nodes of a service as its hooks get them; only after `up`."""
        return [slot.node for slot in self.slots.of_service(service)]

    async def look(self) -> None:
        """See `cluster.worlds.look.Looks`."""
        own = [
            name for name, slot in self.slots.items() if not isinstance(slot.service, Dependency)
        ]
        await self._show(own)

    async def _show(self, names: list[str]) -> None:
        def show(at_look: Callable[[Look], None]) -> None:
            time_ns = self.now_ns()
            views = tuple(views_of(names, self.slots.pids(), self.slots.addresses(), self.now_ns))
            at_look(Look(time_ns=time_ns, nodes=views, secrets=self.secrets))

        if self.at_look is not None:
            await asyncio.to_thread(show, self.at_look)

    async def leaders(self, among: Sequence[str]) -> list[str]:
        """See `Programs`."""
        service = service_of(among[0]) if among else OWN
        return await self._leaderships[service].update(first_service(among))

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any] | None:
        """Return the role of a node as the system tells it; None if it has no leader."""
        leaders = await self._leaderships[service_of(node)].leaders() if self.running(node) else []
        return {"role": "leader" if node in leaders else "follower", "term": 0} if leaders else None

    def log_end(self, node: str) -> int:
        return self.slots[node].log_end()

    def find_log_line(self, node: str, since: int, pattern: str) -> tuple[str, int]:
        return self.slots[node].find_log_line(since, pattern)

    def log_lines(self, node: str, since: int) -> tuple[list[str], int]:
        return self.slots[node].log_lines(since)

    def newest_log(self, node: str) -> list[str]:
        """See `harness.runner.node_states.Replicas`."""
        return self.log_lines(node, self.slots[node].incarnations[-1].log_start)[0]

    def restarted_without_install(self, nodes: Sequence[str]) -> list[str] | None:
        """See `harness.runner.node_states.Replicas`."""
        is_own = all(service_of(node) == OWN for node in nodes)
        if not (self.system.snapshot_received and is_own and "disk-ledger" in self.capabilities):
            return None
        return [*filter(self._replays.has_only_replayed, nodes)]
