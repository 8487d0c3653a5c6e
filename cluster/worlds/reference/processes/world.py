"""A cluster of real node processes, reached over TCP: what all worlds but the simulation share.

Starts and signals nodes through a `Site` (`cluster.worlds.reference.processes.host`), sends cuts
and crash points to their process shells, and records what it did. After a run only its folder
remains::

    DIRECTORY/nodes/<node>/data/          the node's disk
                           config.json    configuration of the last start
                           node.log       log of all incarnations
                           trace.jsonl    trace events
                           ledger.jsonl   ledger of the disk, if it has one
"""

from __future__ import annotations

import asyncio
import secrets
import signal
from collections.abc import Coroutine, Iterable, Mapping, Sequence
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.ledger import LedgerPart
from reprise.cluster.reference.client import NodeConnection
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import check_order
from reprise.cluster.reference.node.process_config import LinkCuts, ProcessConfig
from reprise.cluster.requests import CrashOrder, Reply, Request
from reprise.cluster.trace import DRIFT_ENDED, Armed, Event, Fault, HitPoint, Stopped
from reprise.cluster.worlds.errors import (
    UNKNOWN_EXIT,
    WorldFailed,
    how_to_wait_longer,
    unknown_exit,
)
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.log_excerpt import log_excerpt
from reprise.cluster.worlds.real_time.event_loop import ending_nodes
from reprise.cluster.worlds.real_time.fault_times import FaultTimes
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.reference.processes.host import Host, ProcessHandle, Site
from reprise.cluster.worlds.reference.processes.node import NodeRecord, exit_cause
from reprise.cluster.worlds.reference.processes.trace_reader import TraceReader
from reprise.cluster.worlds.world import Connection, LinkFault

_SECOND_NS = 1_000_000_000
_ADMIN_TIMEOUT_NS = 1 * _SECOND_NS
"""How long a node may take to reply to the world itself. A stalled node handles the
request later.
"""
_PAUSED_TIMEOUT_NS = 50_000_000
"""How long a request may take to reach a paused node's socket, where it waits."""
_START_TIMEOUT_NS = 30 * _SECOND_NS
_STATUS_INTERVAL_S = 0.01
_STOP_TIMEOUT_S = 5.0


class ProcessOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of worlds of real processes."""

    undo_log: bool = True
    """Whether disks record unsynced data: slow, but needed for power losses and
    durability claims.
    """
    start_timeout_ns: int | None = None
    """How long a node may take to serve or end after its start; None: by the machine's speed."""
    slowdown: int = 1
    """The clocks of the run and of its nodes go so many times slower than the machine's. That
    stretches every timeout, rate and limit alike. Only for nodes on this machine.
    """
    parts: tuple[str, ...] = ("reprise.cluster.reference.machine.components", "Components")
    """Module, callable and arguments that create the replica's `Components`
    (see `ProcessConfig`).
    """


class ProcessWorld(WallTimeline):
    """Implements `cluster.worlds.world.World`."""

    def __init__(
        self,
        nodes: Sequence[str],
        *,
        directory: Path,
        config: NodeConfig,
        options: ProcessOptions,
        site: Site,
    ) -> None:
        """`directory` is the run's folder, `config` is common to all nodes.

        The first configuration has the voters `config.peers`, or all nodes if that is empty. Raises
        WorldFailed if the folder was used before.
        """
        super().__init__()
        self._fault_times = FaultTimes(self._fault, self)
        self.slowdown = options.slowdown
        self.nodes = tuple(nodes)
        self.members = config.peers or self.nodes
        self.groups = config.groups
        self.capabilities = self._capabilities(config, options)
        self._config = config
        self._options = options
        self._site = site
        self._directory = directory.absolute()
        if (self._directory / "nodes").exists():
            raise WorldFailed(
                f"{directory} holds the nodes of an earlier run; a run needs a fresh folder"
            )
        self._nodes = {name: NodeRecord(name, self._directory / "nodes" / name) for name in nodes}
        self._hosts: Mapping[str, Host] = {}
        self._cluster = f"{self._directory.name}-{secrets.token_hex(4)}"
        self._cut: tuple[tuple[str, str], ...] = ()
        self._reader = TraceReader(node.trace for node in self._nodes.values())
        self._trace: list[Event] = []
        self._starts_nodes = True
        self.unmet_faults: list[Fault] = []
        """The faults of disks that failed no call, where this world can see that."""

    def slowness(self) -> int:
        """Return the part of the machine's slowness for which the run's clock does not make up."""
        return max(1, slowness() // self.slowdown)

    def _close(self) -> None:
        self._site.close()

    # -- processes ---------------------------------------------------------------------------------

    async def up(self) -> None:
        """See `World`. First ends processes that killed runs have left."""
        for node in self._nodes.values():
            node.directory.mkdir(parents=True)
        folders = {name: node.directory for name, node in self._nodes.items()}
        self._hosts = await self._site.open(self._cluster, folders)
        for node in self._nodes.values():
            node.connection = self._connect(node.name)
        await self.start_together(self.members)
        for name in self.members:
            node = self._nodes[name]
            if node.process is None:
                raise WorldFailed(f"{name} did not come up:\n{log_excerpt(node.log)}")

    async def down(self) -> None:
        """See `World`. Asks every node to stop, and kills it after a timeout."""
        try:
            async with ending_nodes():
                await asyncio.gather(*(self._stop(node) for node in self._nodes.values()))
        finally:
            self._close_unless_cancelled()
            for node in self._nodes.values():
                if node.connection is not None:
                    node.connection.close()

    def running(self, node: str) -> bool:
        return self._nodes[node].process is not None

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. Raises WorldFailed if the node neither serves nor ends in time."""
        if node in self.members or self._nodes[node].incarnation:
            await self._start(node, changes)

    async def start_together(self, nodes: Sequence[str], **changes: Any) -> None:
        """Start `nodes` side by side. Raises WorldFailed like `start`."""
        await asyncio.gather(*(self.start(node, **changes) for node in nodes))

    def start_no_more(self) -> None:
        """Leave nodes down from now on: they have halted for good, as the run has planned."""
        self._starts_nodes = False

    async def start_spare(self, node: str) -> None:
        """See `cluster.worlds.world.SpareNodes`. Raises WorldFailed like `start`."""
        await self._start(node, {})

    async def _start(self, node: str, changes: Mapping[str, Any]) -> None:
        assert self._hosts, "`up` comes first"
        real = self._nodes[node]
        if real.process is not None or real.launching.locked() or not self._starts_nodes:
            return
        if self._ended_s is not None:
            return  # a start that was cancelled may have left a process that only the site knows
        async with real.launching:
            real.changes = {**real.changes, **changes}
            real.begin_incarnation()
            cut_at_start, drift_at_start_ppm = self._cut, real.drift_ppm
            config = self._process_config(real)
            real.changes.pop("force_restore_on_start", None)
            real.orders = []
            ended = partial(self.call_or_fail, self._ended, real)
            process = await self._hosts[node].start(config, ended)
            real.process = process
        await self._wait_until_serving(real, process)
        if self._cut != cut_at_start and real.process is process:
            await self._send_cuts(real)
        if real.drift_ppm != drift_at_start_ppm and real.process is process:
            await self._send_clock_rate(real)

    async def _wait_until_serving(self, real: NodeRecord, process: ProcessHandle) -> None:
        assert real.connection is not None
        began_ns = self.now_ns()
        groups = cycle(range(self.groups))
        while process.exit_code is None:
            # One group answers for the node: another may have halted.
            status = Request(kind="status", body={}, group=next(groups))
            asking = real.connection.call(status, _ADMIN_TIMEOUT_NS * self.slowness())
            reply = await _reply_or_end(process, asking)
            real.served = reply is not None and reply.status == "ok"
            if reply is None or real.served:
                return
            timeout_ns = self._options.start_timeout_ns or _START_TIMEOUT_NS * slowness()
            if (self.now_ns() - began_ns) * self.slowdown > timeout_ns:
                timeout_s = timeout_ns / _SECOND_NS
                raise WorldFailed(
                    f"{real.name} neither serves nor ends after {timeout_s:g} s ({reply.message}); "
                    f"{how_to_wait_longer(timeout_s)}\n{real.last_output()}"
                )
            await process.wait(_STATUS_INTERVAL_S * self.slowdown)

    async def kill(self, node: str) -> None:
        await self._end(self._nodes[node], "kill")

    async def power_loss(self, node: str) -> None:
        """See `World`. All unsynced data is lost. A stopped node loses power too."""
        await self._end(self._nodes[node], "power")
        if node in self._hosts:
            await self._hosts[node].lose_power()

    async def pause(self, node: str) -> None:
        real = self._nodes[node]
        process = await real.alive()
        if process is not None:
            await process.signal(signal.SIGSTOP)
            real.paused = True
            self._fault("pause", node)

    async def resume(self, node: str) -> None:
        real = self._nodes[node]
        process = await real.alive()
        if process is not None and real.paused:
            with self._fault_times.undoing("resume", node):
                await process.signal(signal.SIGCONT)
                real.paused = False

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        real = self._nodes[node]
        process = await real.alive()
        if process is None:
            return real.exit_code
        return await process.wait(timeout_ns * self.slowdown / 1e9)

    async def _end(self, real: NodeRecord, intent: str) -> None:
        process = await real.alive()
        if process is not None:
            real.intent = intent
            await process.signal(signal.SIGKILL)
            async with ending_nodes():
                await process.wait()

    async def _stop(self, real: NodeRecord) -> None:
        process = await real.alive()
        if process is None:
            return
        real.intent = "stop"
        if real.served:
            await process.signal(signal.SIGTERM)
            await process.signal(signal.SIGCONT)
        if not real.served or await process.wait(_STOP_TIMEOUT_S * self.slowdown) is None:
            await process.signal(signal.SIGKILL)
            async with ending_nodes():
                await process.wait()

    def _ended(self, real: NodeRecord, exit_code: int, ended_ns: int) -> None:
        """Record the end of a process, and its cause as far as it is known."""
        real.process = None
        real.exit_code = exit_code
        if exit_code == UNKNOWN_EXIT:
            self.fail(unknown_exit(real.name))
            return
        cause, message = exit_cause(real, exit_code, self._fired_action(real))
        self._trace.append(
            Stopped(
                at_ns=(ended_ns - self.start_ns) // self.slowdown,
                node=real.name,
                incarnation=real.incarnation,
                cause=cause,
                exit_code=exit_code,
                message=message,
            )
        )

    def _fired_action(self, real: NodeRecord) -> str:
        """Return the action of the crash point that fired in this incarnation, or ``""``."""
        for event in reversed(self.trace()):
            if (
                isinstance(event, HitPoint)
                and event.node == real.name
                and event.incarnation == real.incarnation
                and event.action in ("kill", "power")
            ):
                return event.action
        return ""

    def _process_config(self, real: NodeRecord) -> ProcessConfig:
        host = self._hosts[real.name]
        node = msgspec.structs.replace(
            self._config,
            name=real.name,
            peers=self.members if real.name in self.members else (),
            reachable=self.nodes,
            incarnation=real.incarnation,
            **real.changes,
        )
        return ProcessConfig(
            node=node,
            cluster=self._cluster,
            listen=host.address,
            peers={name: other.address for name, other in self._hosts.items()},
            data=f"{host.home}/data",
            undo_log=self._options.undo_log,
            trace=f"{host.home}/{real.trace.name}" if node.inspection else "",
            run_start_ns=self.start_ns,
            slowdown=self.slowdown,
            orders=tuple(real.orders),
            cuts=self._cuts_of(real.name),
            drift_ppm=real.drift_ppm,
            parent=host.parent,
            parts=self._options.parts,
        )

    # -- faults of links, clocks, disks and code ---------------------------------------------------

    async def cut(self, links: Sequence[tuple[str, str]]) -> None:
        with self._fault_times.applying(
            "cut", " ".join(f"{source}>{target}" for source, target in links)
        ):
            self._cut = tuple(links)
            await self._carry_out_cuts()

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        raise WorldFailed("this world cannot cut clients off; add cut-clients to the fault's needs")

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        raise WorldFailed("this world has no bad links; add link-faults to the fault's needs")

    async def heal(self) -> None:
        self._fault("heal", "")
        self._cut = ()
        await self._carry_out_cuts()

    async def arm(self, node: str, order: CrashOrder) -> None:
        check_order(order)
        real = self._nodes[node]
        down = await real.alive() is None
        armed = Armed(
            at_ns=self.now_ns(),
            node=node,
            incarnation=real.incarnation + down,
            group=order.group,
            point=order.point,
            action=order.action,
        )
        if down:
            real.orders.append(order)
        elif not await self._send(real, "crash.arm", msgspec.to_builtins(order), order.group):
            return
        self._trace.append(armed)

    async def disarm(self, node: str) -> None:
        real = self._nodes[node]
        real.orders = []
        for group in range(self._config.groups):
            await self._send(real, "crash.disarm", {}, group)

    def _cuts_of(self, node: str) -> LinkCuts:
        """Return the cuts that a node must apply itself."""
        return LinkCuts(
            to=tuple(target for source, target in self._cut if source == node),
            sender=tuple(source for source, target in self._cut if target == node),
        )

    async def _carry_out_cuts(self) -> None:
        """Send the cuts to both ends of each link, because one end may be paused."""
        await asyncio.gather(*(self._send_cuts(real) for real in self._nodes.values()))

    async def clock_rate(self, node: str, drift_ppm: int) -> None:
        real = self._nodes[node]
        real.drift_ppm = drift_ppm
        await self._send_clock_rate(real)
        self._fault("clock-rate" if drift_ppm else DRIFT_ENDED, node)

    async def _send_clock_rate(self, real: NodeRecord) -> None:
        await self._send(real, "clock.rate", {"drift_ppm": real.drift_ppm}, 0)

    async def _send_cuts(self, real: NodeRecord) -> None:
        await self._send(real, "link.cut", msgspec.to_builtins(self._cuts_of(real.name)), 0)

    async def _send(self, real: NodeRecord, kind: str, body: dict[str, Any], group: int) -> bool:
        """Send a request to a node's shell; return whether it was delivered.

        A paused or stalled node handles it as soon as it continues. Raises WorldFailed if the node
        refuses, because it was not started for such requests.
        """
        if real.process is None or real.connection is None:
            return False
        timeout_ns = _PAUSED_TIMEOUT_NS if real.paused else _ADMIN_TIMEOUT_NS
        reply = await real.connection.call(Request(kind, body, group), timeout_ns)
        if reply.status == "refused" and reply.code != "Unavailable":
            raise WorldFailed(f"{real.name} refuses {kind}: {reply.message}")
        return reply.status != "refused"

    # -- observation -------------------------------------------------------------------------------

    def connect(self, node: str) -> Connection:
        """See `World`. Only after `up`."""
        return self._connect(node)

    async def inspect(self, node: str, group: int = 0) -> dict[str, Any] | None:
        real = self._nodes[node]
        if real.process is None or real.paused or real.connection is None:
            return None
        reply = await real.connection.call(Request("inspect.state", {}, group), _ADMIN_TIMEOUT_NS)
        return reply.value if reply.status == "ok" else None

    async def disk_dump(self, node: str) -> dict[str, Any]:
        return await self._hosts[node].dump()

    def trace(self) -> Sequence[Event]:
        self._trace += self._reader.read()
        self._trace.sort(key=lambda event: event.at_ns)
        return self._trace

    def facts(self) -> dict[str, int]:
        """Return figures about the run that are not in the trace, by name.

        Call it when the world is down.
        """
        return {}

    def ledgers(self) -> Mapping[str, Iterable[LedgerPart]]:
        """Return the ledgers of disks that have one, by node.

        They are complete when the world is down.
        """
        return {}

    def _connect(self, node: str) -> NodeConnection:
        address = self._hosts[node].address
        return NodeConnection(node, address, self._cluster, slowdown=self.slowdown)

    def _capabilities(self, config: NodeConfig, options: ProcessOptions) -> frozenset[str]:
        """Return what this world can do, given the options of its nodes."""
        capabilities = {"kill", "pause", "disk-dump", "membership"}
        if options.undo_log:
            capabilities.add("power")
        if config.crash_points:
            capabilities |= {"clock-rate", "crash-points", "cut"}
        if config.inspection:
            capabilities.add("inspect")
        return frozenset(capabilities)

    def _fault(self, action: str, target: str, amount: int = 0) -> Fault:
        node = target if target in self._nodes else ""
        fault = Fault(node=node, incarnation=0, action=action, target=target, amount=amount)
        self._record(fault)
        return fault

    def _record(self, event: Event) -> None:
        msgspec.structs.force_setattr(event, "at_ns", self.now_ns())
        self._trace.append(event)


async def _reply_or_end(process: ProcessHandle, call: Coroutine[Any, Any, Reply]) -> Reply | None:
    """Return the result of `call`, or None if the process ends first.

    Without this, a call to a machine that has gone would wait for its timeout.
    """
    reply = asyncio.ensure_future(call)
    end = asyncio.ensure_future(process.wait())
    try:
        await asyncio.wait({reply, end}, return_when=asyncio.FIRST_COMPLETED)
        return reply.result() if reply.done() else None
    finally:
        reply.cancel()
        end.cancel()
