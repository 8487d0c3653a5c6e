"""`SystemWorld` runs a system under test on this machine and injects faults from outside.

It knows nothing about the program but what its `System` says: a command, a ready check, a client.
This module has the start and the end of a run, and what the harness asks about the nodes; the
faults are in `processes`, `faults` and `members`, repairs in `recovery`, restores in `backups`.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from reprise.cluster.ledger import LedgerPart, LedgerRecord, creates_match
from reprise.cluster.long_waits import named_wait
from reprise.cluster.masking.in_force import mask_error, masked
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.node_names import OWN, by_service, first_service, service_of
from reprise.cluster.requests import CrashOrder
from reprise.cluster.systems.client_methods import methods_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.secrets_around import secrets_of_system
from reprise.cluster.systems.services import client_nodes, methods_of_stores, services_of, stores_of
from reprise.cluster.systems.system import System, changes_members, has_backups
from reprise.cluster.trace import Fault, Stopped
from reprise.cluster.worlds.assertion_writes import Write
from reprise.cluster.worlds.errors import (
    SETUP_TIMED_OUT,
    WorldFailed,
    how_to_wait_longer,
    unknown_exit,
)
from reprise.cluster.worlds.linux.machine_speed import load_per_core, processor_slowness
from reprise.cluster.worlds.look import Look
from reprise.cluster.worlds.masked_folder import RunSecrets
from reprise.cluster.worlds.real_time.event_loop import ending_nodes
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.abilities import abilities
from reprise.cluster.worlds.system.assertions import events_of
from reprise.cluster.worlds.system.backups import Backups
from reprise.cluster.worlds.system.calls import CallThread, call
from reprise.cluster.worlds.system.client_assertions import ClientAssertions
from reprise.cluster.worlds.system.client_programs import (
    end_clients,
    keep_assertions,
    keep_errors,
    open_client,
)
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.system.container_commands import ContainerCommands
from reprise.cluster.worlds.system.declared_ports import PortWatch
from reprise.cluster.worlds.system.dependencies import FirstStart, first_start_s
from reprise.cluster.worlds.system.hooks import HookTimeout, run_hook, start_timeout_s, watched
from reprise.cluster.worlds.system.hosts import HostOnThisMachine, SystemHosts
from reprise.cluster.worlds.system.leadership import Leadership
from reprise.cluster.worlds.system.library_logs import library_logs_in
from reprise.cluster.worlds.system.node import LOG_READ_BYTES, NodeSlot, matches
from reprise.cluster.worlds.system.open_connections import views_of
from reprise.cluster.worlds.system.port_history import PortHistory
from reprise.cluster.worlds.system.preparation import make_slots, prepare
from reprise.cluster.worlds.system.processes import notice_exit
from reprise.cluster.worlds.system.programs import program_versions, service_versions
from reprise.cluster.worlds.system.recovery import ExitRules


class SystemWorld(Backups):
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
        super().__init__(system, nodes, hosts, folder)
        self.name = name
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
        self.commands = ContainerCommands(self._slots, first_start_s(system), self._end_first_start)
        self._folder = folder
        self._secrets = RunSecrets(folder, is_guarded=True)
        self._has_clients = True
        self._client_assertions = ClientAssertions(folder / "client-assertions")
        self._last_compared: dict[str, tuple[int, int]] = {}
        """Node -> its incarnation, and the position in its ledger."""
        self._writes_go, self.reads_go = asyncio.Event(), asyncio.Event()
        self.hold_writes(held=False)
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

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """See `WallTimeline`. However it ends, its errors, logs and disks are masked."""
        with closing(self._secrets), library_logs_in(self._folder / "clients.log"):
            try:
                super().run(main)
            except BaseException as error:
                mask_error(error)
                raise

    def _mask(self, secrets: Secrets) -> None:
        self._secrets.add(secrets)

    def _first_secrets(self) -> Secrets:
        return secrets_of_system(self.system)

    def _close(self) -> None:
        with closing(self._hosts):
            if self._ended_s is not None and self._has_clients:  # they may outlast `down`
                self._has_clients = False
                with closing(self._client_assertions):
                    end_clients(self.system)
                    self._trace += events_of(self._writes_of_clients(), "", 0, self.start_ns)

    def _file_for_client(self) -> Path:
        """Return the file for the assertions of a client program."""
        return self._client_assertions.file()

    def _writes_of_clients(self) -> Iterable[Write]:
        return self._client_assertions.writes()

    # -- start and end -----------------------------------------------------------------------------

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
        self._silence_power_losses()
        keep_errors(self.system, self._folder / "clients.log")
        keep_assertions(self.system, self._file_for_client)
        began_ns = self.now_ns()
        if containers_of(self.system):
            await self._prepare([*self._slots.values()])
            await FirstStart(
                self.system, self._slots, self.start_together, self.disk_position
            ).run()
        for name in self._start_order():
            slots = self._slots_of(name)
            if not slots[0].incarnations:
                await self._first_start(slots)
            self.first_start_ns = self.now_ns() - began_ns
            await self._set_up(name)
        await self._end_first_start()
        self._is_up = True
        await asyncio.gather(*(watch.look_once() for watch in self._port_watches()))

    async def _start_as_new(self) -> None:
        slots = self._slots_of(OWN)
        await self._first_start(slots)
        await self._set_up(OWN)
        await asyncio.gather(*(slot.host.end_first_start(is_trusted=True) for slot in slots))

    async def _end_first_start(self) -> None:
        await asyncio.gather(
            *(
                slot.host.end_first_start(is_trusted=name not in self.untrusted)
                for name, slot in self._slots.items()
            )
        )

    async def _set_up(self, name: str) -> None:
        slots = self._slots_of(name)
        setup, nodes = slots[0].service.setup, self._running_nodes(name)
        try:
            await run_hook(self.system, self._thread, "setup", setup, nodes)
        except (TimeoutError, HookTimeout) as error:
            raise WorldFailed(f"{SETUP_TIMED_OUT}: {str(error) or 'it gave no reason'}") from error
        if name == OWN and len(slots) > 1:  # or the first election would use up the time limit
            await self._leaderships[name].await_first(self.system.failover_timeout_s)

    def _port_watches(self) -> list[PortWatch]:
        def faults() -> int:
            return sum(isinstance(event, Fault | Stopped) for event in self._trace)

        slots = self._slots.values()
        return [PortWatch(one, faults) for one in slots if one.container and one.container.ports]

    async def _first_start(self, slots: Sequence[NodeSlot]) -> None:
        """Prepare and start the nodes of one service, and wait until they are ready."""
        groups = [[slot] for slot in slots] if slots[0].service.in_order else [[*slots]]
        for group in groups:
            await self._prepare(group)
            await self.start_together([slot.node.name for slot in group], is_first=True)
            await readiness.await_first_start(self.system, group)

    async def _prepare(self, slots: Sequence[NodeSlot]) -> None:
        await asyncio.gather(*(prepare(self.system, slot, self._thread) for slot in slots))
        await asyncio.gather(*(slot.host.begin_first_start() for slot in slots))

    def begin(self, settings: RunSettings, exit_rules: ExitRules) -> None:
        """Let the run begin now: preparing a system takes seconds, and faults have times."""
        self.settings, self.exit_rules = settings, exit_rules
        self.start_ns = time.monotonic_ns()
        self._has_load = True
        for event in self._trace:
            msgspec.structs.force_setattr(event, "at_ns", 0)
        for leadership in self._leaderships.values():
            self.spawn(leadership.watch())
        for watch in self._port_watches():
            self.spawn(watch.keep_looking())
            self.spawn(watch.keep_asking())

    def end_early(self, error: Exception) -> None:
        """End `run` with `error`, unless the run is over: `down` must not be interrupted."""
        if not self._closing:
            self.fail(error)

    async def down(self) -> None:
        """See `World`. Kills everything, and searches the logs for errors."""
        self._closing = True
        for leadership in self._leaderships.values():
            leadership.end()
        async with ending_nodes():
            for slot in self._slots.values():
                await notice_exit(slot)
            for slot in self._slots.values():
                async with slot.turn:
                    slot.intent = slot.intent or "stop"
                    await slot.host.kill()
        for slot in self._slots.values():  # if a start was cancelled, nothing reports its end
            self._trace += slot.new_assertions(self.start_ns)
        self._thread.close()
        self._close_unless_cancelled()
        for slot in self._slots.values():
            self._trace += matches(slot, slot.service.log_errors, partial(self._open_log, slot))
        if self._unknown_at_the_end:
            raise unknown_exit(self._unknown_at_the_end)
        readiness.require_foreground(self._slots.values())

    def _open_log(self, slot: NodeSlot) -> BinaryIO:
        return slot.host.log.open("rb")

    def _make_nodes(self) -> None:
        self._slots.update(make_slots(self.system, self.nodes, self._hosts, mask=self._mask))
        for name in by_service(self.nodes):
            self._leaderships[name] = Leadership(self.system, self._slots_of(name), self._record)
        for name, slot in self._slots.items():
            service, program = (
                slot.service,
                self.service_programs.get(slot.node.service, self.program),
            )
            if service.install and service.version and not program:
                # Tells that the program is missing, also if a shell would start it.
                self._hosts.command(service.version, service.install)
            folder = self._folder / "nodes" / name
            folder.mkdir(parents=True, exist_ok=True)
            if self.versions and service is self.system:
                slot.node.version = self._first_versions[slot.node.number - 1]
            if program:
                (folder / "version.txt").write_text(program + "\n", encoding="utf-8")

    # -- readiness ---------------------------------------------------------------------------------

    def serves(self) -> bool:
        """Return whether a request to a running node succeeded."""
        asked = [self._slots[name] for name in self.client_nodes]
        return any(slot.running and slot.served for slot in asked)

    def succeeded_since(self, time_ns: int) -> bool:
        """Return whether a request to a running node succeeded that began after `time_ns`."""
        since_ns = self.start_ns + time_ns
        return any(slot.running and slot.succeeded_ns > since_ns for slot in self._slots.values())

    async def not_ready(self, names: Sequence[str] = ()) -> dict[str, str]:
        """Return the nodes (of `names`, else of all) that do not serve, with the reason."""
        asked = [self._slots[name] for name in names or self.nodes]
        return await readiness.not_ready(self.system, asked)

    def unchecked(self) -> list[str]:
        """Return the containers of which nothing tells whether they serve."""
        return [name for name, slot in self._slots.items() if slot.is_unchecked()]

    def port_histories(self) -> dict[str, PortHistory]:
        """Return what was seen of the ports that containers declare; nothing before the start."""
        return {name: slot.ports for name, slot in self._slots.items()}

    def grace_ns(self, limit_ns: int) -> int:
        """See `nemesis.ready.ReadyChecks`. A time that the system states holds as it is, but any
        time begins anew with a repair.
        """
        repairs_ns = max(0, self.repairs_ended_ns() - self.awaited_since_ns)
        if self.system.recovery_timeout_s is not None:
            return repairs_ns
        slow_ns = (processor_slowness() - 1) * limit_ns
        return repairs_ns + slow_ns + readiness.grace_ns(limit_ns, load_per_core(), self._trace)

    def give_up(self, nodes: Iterable[str]) -> None:
        late = [self._slots[node] for node in nodes]
        for slot in late:
            slot.came_late = True
        if len(late) == 1 and self._is_hooks_failure(late[0]):
            name, error = late[0].node.name, late[0].changing
            self.end_early(WorldFailed(f"{name}: {error}; see whether that works by hand"))

    def is_given_up(self, node: str) -> bool:
        """See `nemesis.ready.ReadyChecks`."""
        return self._slots[node].is_given_up()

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

    async def look(self) -> None:
        """See `cluster.worlds.look.Looks`."""
        own = [name for name, one in self._slots.items() if not isinstance(one.service, Dependency)]
        await self._show(own)

    async def _show(self, names: list[str]) -> None:
        hosts = {name: slot.host for name, slot in self._slots.items()}
        here = {name: one for name, one in hosts.items() if isinstance(one, HostOnThisMachine)}

        def show(at_look: Callable[[Look], None]) -> None:
            time_ns, addresses = self.now_ns(), {name: one.address for name, one in hosts.items()}
            pids = {name: host.processes() for name, host in here.items()}
            views = tuple(views_of(names, pids, addresses, self.now_ns))
            at_look(Look(time_ns=time_ns, nodes=views, secrets=self._secrets.known))

        if self.at_look is not None:
            await asyncio.to_thread(show, self.at_look)

    def connect(self, node: str) -> SystemConnection:
        """See `World`. Calls the methods of the system's client."""
        slot = self._slots[node]
        slot.node._life = slot.life  # noqa: SLF001 - it is not for users
        connection = SystemConnection(
            self.system, slot.node, slot.serve, self._writes_go, self.fail, service=slot.service
        )
        connection.reads_go = self.reads_go
        return connection

    async def leaders(self, among: Sequence[str]) -> list[str]:
        """See `Programs`."""
        service = service_of(among[0]) if among else OWN
        return await self._leaderships[service].update(first_service(among))

    def hold_writes(self, *, held: bool) -> None:
        """See `Programs`."""
        (self._writes_go.clear if held else self._writes_go.set)()
        if not held:
            self.reads_go.set()

    def log_end(self, node: str) -> int:
        """See `Programs`."""
        return self._slots[node].log_end()

    def find_log_line(self, node: str, since: int, pattern: str) -> tuple[str, int]:
        """See `Programs`."""
        return self._slots[node].find_log_line(since, pattern)

    def log_lines(self, node: str, since: int) -> tuple[list[str], int]:
        """See `Programs`."""
        return self._slots[node].log_lines(since)

    def newest_log(self, node: str) -> list[str]:
        """See `harness.runner.node_states.Replicas`."""
        return self.log_lines(node, self._slots[node].incarnations[-1].log_start)[0]

    def restarted_without_install(self, nodes: Sequence[str]) -> list[str] | None:
        """See `harness.runner.node_states.Replicas`."""
        is_own = all(service_of(node) == OWN for node in nodes)
        if not (self.system.snapshot_received and is_own and "disk-ledger" in self.capabilities):
            return None
        return [*filter(self._has_only_replayed, nodes)]

    def _has_only_replayed(self, node: str) -> bool:
        incarnations, hint = self._slots[node].incarnations, self.system.snapshot_received
        known, position = self._last_compared.get(node, (1, 0))
        self._last_compared[node] = len(incarnations), self.disk_position(node)
        new = incarnations[known:]
        if not new or self.log_end(node) - new[0].log_start > LOG_READ_BYTES:
            return False
        line, _ = self.find_log_line(node, new[0].log_start, hint)
        return not line and not creates_match(self.disk_records(node, position), hint)

    def disk_position(self, node: str) -> int:
        """See `Programs`."""
        return int(self._hosts.hosts[node].disk.status().newest)

    def disk_errors(self, node: str) -> int:
        """See `Programs`."""
        return int(self._hosts.hosts[node].disk.status().errors)

    def disk_records(self, node: str, since: int) -> list[LedgerRecord]:
        """See `Programs`."""
        return list(self._hosts.hosts[node].disk.ledger(since, with_data=False))

    async def client_methods(self) -> frozenset[str]:
        """Return the names of everything that the clients of all services have; for several
        stores, their `methods_of_stores`.
        """
        if len(stores := stores_of(self.system)) > 1:
            return methods_of_stores(
                {name: await self._methods_at(stores[name]) for name in stores}
            )
        return await self._methods_at(self.client_nodes)

    async def _methods_at(self, nodes: Sequence[str]) -> frozenset[str]:
        services = by_service(nodes)
        methods = [await self._client_methods(name) for name in services]
        return frozenset.intersection(*methods) if methods else frozenset()

    async def _any_client(self, service: str, thread: CallThread) -> Any:
        """Return a client of the first node that accepts one; a replica may refuse."""
        errors: list[Exception] = []
        for slot in self._slots_of(service):
            try:
                return await open_client(thread, self.system, slot.node, slot.service)
            except Exception as error:  # noqa: BLE001 - the first one is raised below
                errors.append(error)
        raise errors[0]

    async def _client_methods(self, service: str) -> frozenset[str]:
        thread = CallThread()
        timeout_s, is_closing = start_timeout_s(self.system), False
        try:
            with named_wait("the system's client"), watched(self.system, "client", timeout_s):
                async with asyncio.timeout(timeout_s):
                    client = await self._any_client(service, thread)
                    for name in ("aclose", "close"):
                        if getattr(client, name, None):
                            is_closing = True
                            await call(thread, getattr(client, name))
                            break
        except Exception as error:
            text = f"the system's client cannot be made: {type(error).__name__}: {error}"
            is_late = isinstance(error, TimeoutError) and not str(error)
            if is_late and is_closing:
                text = f"the client's {name} has not returned within {timeout_s:g} s"
            elif is_late:
                text = (
                    f"the system's client was not ready after {timeout_s:g} s; a "
                    "client program must name its methods in a whole line, and flush its output; "
                    + how_to_wait_longer(timeout_s)
                )
            raise WorldFailed(text) from error
        finally:
            thread.close()
        return methods_of(client)

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any] | None:
        """Return the role of a node as the system tells it; None if it has no leader."""
        leaders = await self._leaderships[service_of(node)].leaders() if self.running(node) else []
        return {"role": "leader" if node in leaders else "follower", "term": 0} if leaders else None

    def ledgers(self) -> Mapping[str, Iterable[LedgerPart]]:
        """Return no ledgers: nothing says which write belongs to which operation."""
        return {}
