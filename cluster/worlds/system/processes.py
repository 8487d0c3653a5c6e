"""The processes of a system's nodes: start, kill, cut the power, pause, and record how they end.

Readiness may need a quorum, so a start returns when the process runs. A node that ends by itself
is started again, as an init system would do.
"""

from __future__ import annotations

import asyncio
import time
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from functools import partial
from textwrap import shorten
from typing import Any, Protocol, cast, runtime_checkable

import msgspec

from reprise.cluster.backtraces import Crash
from reprise.cluster.masking.in_force import masked
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.node_names import OWN
from reprise.cluster.systems.secrets_around import secrets_of_start
from reprise.cluster.systems.services import services_of
from reprise.cluster.systems.system import Node, Service, System
from reprise.cluster.trace import Event, Fault, Stopped, VersionStarted, WorkLost, ZerosLeft
from reprise.cluster.worlds.assertion_writes import VARIABLE
from reprise.cluster.worlds.errors import UNKNOWN_EXIT, unknown_exit
from reprise.cluster.worlds.linux.left_running import LEFT_RUNNING
from reprise.cluster.worlds.linux.process_tree import ProcessFacts, renumbered, without_folders
from reprise.cluster.worlds.log_tail import log_tail
from reprise.cluster.worlds.real_time.fault_times import FaultTimeline
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.effect_watch import EffectWatch
from reprise.cluster.worlds.system.hooks import run_hook
from reprise.cluster.worlds.system.hosts import HostOnThisMachine, SystemHosts
from reprise.cluster.worlds.system.node import NodeSlot, backtrace_of, started
from reprise.cluster.worlds.system.programs import note_command, start_of
from reprise.cluster.worlds.world import Child

_COMMAND_MAX = 80
SIGNALLED = 128
"""A shell adds this to the number of the signal that has ended its program."""
_BACKTRACES = {"RUST_BACKTRACE": "1", "RUST_LIB_BACKTRACE": "0"}
"""Rust names the function of a panic only if asked. Errors that are handled need not pay for it."""
RESTART_DELAY_S = 0.5
"""How long a node that ended by itself stays down."""
IN_ORDER_WAIT_S = 3.0
"""The least time for which the restart of a system with `in_order` waits for a node."""
_AFTER_SETUP_NS = 1_000_000_000
"""How long a job may take to end after its ``setup_complete`` has let the load begin."""


@runtime_checkable
class TellsExitsLate(Protocol):
    """A host that needs some tenths of a second to learn an exit code."""

    async def await_past_exit(self) -> None:
        """If the program has ended already, wait until that has been reported."""


async def notice_exit(slot: NodeSlot) -> None:
    """Call this before a node is stopped, or an exit of its own would be put down to that."""
    if isinstance(slot.host, TellsExitsLate):
        await slot.host.await_past_exit()


class NodeProcesses(FaultTimeline):
    """The part of `cluster.worlds.system.world.SystemWorld` that owns processes and the trace."""

    def __init__(self, system: System, nodes: Sequence[str], hosts: SystemHosts) -> None:
        super().__init__()
        self.nodes = tuple(nodes)
        self.system = system
        self._hosts = hosts
        self._slots: dict[str, NodeSlot] = {}
        self.effects = EffectWatch(self._slots, hosts)
        self._trace: list[Event] = []
        self._is_up = False
        """Whether the first start is over; until then, a node that ends fails the run."""
        self._has_load = False
        self._closing = False
        self._unknown_at_the_end = ""
        """A node with `UNKNOWN_EXIT` while the run was closing, which must not be interrupted."""
        self._is_cut = False
        self._starting = asyncio.Lock()
        """Held while nodes are started, so that `System.recover` is called once."""
        self._thread = CallThread()
        self.first_start_ns = 0
        """How long it took to prepare all nodes and to start them."""
        self.out_of_reach: dict[str, list[str]] = {}
        """Node -> `LostWork.out_of_reach` of the last power loss that had such files."""
        self.writers_beside_disks: set[str] = set()
        """The nodes that have changed a file beside their disks since the load began."""
        self.untrusted: frozenset[str] = frozenset()
        """The nodes that can lose what they write in their first start; set it before that."""
        self.first_files: dict[str, list[str]] = {}
        """Node -> `LostWork.first_files` of its first power loss."""
        self.late_jobs: list[str] = []
        """The nodes that have ended like a job, but under load."""

    def running(self, node: str) -> bool:
        """See `World`."""
        return self._slots[node].running or self._slots[node].is_done

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. Returns when the process runs, because it may need others to serve.

        The only change is `version` (see `Versions`).

        Crashes may hit a node during its recovery, but not every time: one that did not serve since
        its last start may do so before the next fault, as soon as all nodes run.
        """
        await self.start_together([node], **changes)

    async def start_together(self, nodes: Sequence[str], **changes: Any) -> None:
        """Like `start`, for several nodes."""
        if all(map(self.running, nodes)):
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
        """See `Programs`. The nodes of a service start together, or by their numbers if it has
        `in_order`.
        """
        async with self._starting:
            for service in self._start_order():
                slots = [one for one in self._slots_of(service) if one.node.name in nodes]
                slots = [one for one in slots if not self.running(one.node.name)]
                if slots and not self._closing and not self._interrupts.came:
                    await self._launch_service(slots, changes)

    async def _launch_service(self, slots: Sequence[NodeSlot], changes: Mapping[str, Any]) -> None:
        service, name = slots[0].service, slots[0].node.service
        if slots[0].incarnations and not (self._running_nodes(name) or changes.get("is_first")):
            await run_hook(self.system, self._thread, "recover", service.recover, self.places(name))
        if service.in_order:
            await self._launch_in_order(slots, changes)
            return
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
        all_run = all(self.running(name) and not one.paused for name, one in self._slots.items())
        return all_run and not self._is_cut and not self._closing

    async def _launch(self, slot: NodeSlot, changes: Mapping[str, Any]) -> None:
        node, service = slot.node.name, slot.service
        async with slot.turn:
            if slot.running or self._closing or (changes.get("by_itself") and slot.intent):
                return
            if slot.exit_code == UNKNOWN_EXIT:
                return  # the run is failing, and a start would wait for Docker again
            if slot.is_out:
                return  # it was removed while this start was waiting
            slot.starved = self._is_up and not slot.served
            if slot.host.killed_by is not None and slot.host.killed_by.crash.power:
                await self._record_lost_work(slot, torn=slot.host.killed_by.crash.torn)
            await self._before_start(slot)
            slot.node.version = changes.get("version", slot.node.version)
            command, environment, has_launcher = start_of(self.system, service, slot.node)
            if slot.container is None:  # those of a container are known from its compose file
                self._mask(secrets_of_start(self.system, command, environment))
            slot.keep_command(command, environment)
            note_command(self.system, command, environment.values())
            # A kill would take what Python has printed into its buffer. A launcher may read that
            # output as a protocol, as Maelstrom's does; then a missing flush is the node's bug.
            if not has_launcher and slot.container is None:
                environment.setdefault("PYTHONUNBUFFERED", "1")
            is_stated = slot.container is not None or "RUST_BACKTRACE" in environment
            if not is_stated:
                environment = _BACKTRACES | environment
            if service.assertions and VARIABLE not in environment:
                environment[VARIABLE] = slot.expect_assertions()
            incarnation = slot.begin()
            has_hook = type(service).after_start is not Service.after_start
            slot.starting = "after_start has not returned" if has_hook else ""
            await slot.host.launch(
                self._hosts.command(command, service.install),
                user=service.user,
                environment=environment,
                ended=partial(self.call_or_fail, self._ended, slot),
            )
            self._record(started(node, incarnation))
            if has_hook:
                self.spawn(readiness.after_start(self.system, slot))
            if slot.node.version != slot.running_version:
                slot.running_version = slot.node.version
                self._record(
                    VersionStarted(node=node, incarnation=incarnation, version=slot.running_version)
                )

    @abstractmethod
    def _mask(self, secrets: Secrets) -> None:
        """Keep these out of all that the run stores, which only the whole world knows."""

    @abstractmethod
    async def _before_start(self, slot: NodeSlot) -> None:
        """Repair the files of a node if that is due."""

    @abstractmethod
    def _after_exit(self, slot: NodeSlot, ending: Stopped) -> None:
        """Note the end of a process, before its node is started again."""

    @abstractmethod
    def _failure_of(self, slot: NodeSlot, exit_code: int) -> tuple[str, Crash | None]:
        """Return the telling line and the crash of the process that has just ended by itself."""

    @abstractmethod
    def _missed_by(self, slot: NodeSlot) -> list[str]:
        """Return the nodes whose outage can be why the process of `slot` has just ended. That is
        the node itself if it has just lost another process.
        """

    def version_of(self, node: str) -> str:
        """See `Versions`."""
        return self._slots[node].node.version

    def set_version(self, node: str, version: str) -> None:
        """See `Versions`."""
        self._slots[node].node.version = version

    def _ended(self, slot: NodeSlot, exit_code: int, at_ns: int) -> None:
        slot.running, slot.exit_code = False, exit_code
        if exit_code == UNKNOWN_EXIT:
            if self._closing:
                self._unknown_at_the_end = slot.node.name
            else:
                self.fail(unknown_exit(slot.node.name))
            return
        may_be_job = slot.may_be_job(is_first_start=not self._is_up) and not self._missed_by(slot)
        if exit_code == 0 and not slot.intent and may_be_job:
            if not (slot.service.may_exit or self._is_in_setup(slot, at_ns)):
                self.late_jobs.append(slot.node.name)
            slot.is_done = slot.served = True
            slot.incarnations[-1].ended_ns = at_ns - self.start_ns if self._is_up else 0
            self._trace += slot.new_assertions(self.start_ns)
            return
        if slot.host.killed_by is not None:
            slot.intent = "power" if slot.host.killed_by.crash.power else "kill"
        elif slot.is_leaving or slot.is_out:  # a node that is removed may exit
            slot.intent = slot.intent or "stop"
        # A new member may give up while the others do not know it yet, but it must not crash.
        gives_up = slot.is_joining and not slot.served and 0 <= exit_code < SIGNALLED
        gives_up |= slot.container is not None and not self._is_up  # see `dependencies`
        cause = slot.intent or ("stop" if gives_up else "error")
        slot.failed_starts = 0 if slot.served else slot.failed_starts + (cause == "error")
        incarnation = slot.incarnations[-1]
        incarnation.ended_ns = at_ns - self.start_ns
        tail = log_tail(slot.host.log, incarnation.log_start)
        # A clean stop may leave children. An earlier exit may be noticed only as the run closes.
        if incarnation.number == 1 and (not slot.intent or self._closing):
            slot.went_to_background = LEFT_RUNNING in tail
        self._trace += slot.new_assertions(self.start_ns)
        message, crash = (
            (slot.crash_point(), None) if slot.intent else self._failure_of(slot, exit_code)
        )
        if slot.refusal and not slot.intent:  # that need not be the line which looks like an error
            line, _ = slot.find_log_line(incarnation.log_start, slot.refusal)
            message = line or message
        ending = Stopped(
            at_ns=incarnation.ended_ns,
            node=slot.node.name,
            incarnation=incarnation.number,
            cause=cause,
            exit_code=exit_code,
            message=message,
        )
        if crash:
            self._trace.append(backtrace_of(ending, crash))
        self._trace.append(ending)
        self._after_exit(slot, ending)
        if not slot.intent and not slot.stays_down and self._is_up and not self._closing:
            self.spawn(self._restart(slot, incarnation.number))

    def _is_in_setup(self, slot: NodeSlot, at_ns: int) -> bool:
        """Return whether a job may end at this time. What ends later may be a server."""
        if not self._has_load or at_ns < self.start_ns:
            return True
        return at_ns < self.start_ns + _AFTER_SETUP_NS and slot.has_completed_setup()

    async def _restart(self, slot: NodeSlot, incarnation: int) -> None:
        """Start a node that ended by itself, unless a fault has started or stopped it since."""
        await asyncio.sleep(RESTART_DELAY_S)
        if len(slot.incarnations) == incarnation:
            await self.start(slot.node.name, by_itself=True)

    async def kill(self, node: str) -> None:
        """See `World`."""
        await self._stop(self._slots[node], "kill")

    def children(self, node: str) -> list[Child]:
        """See `Programs`."""
        slot = self._slots[node]
        if not slot.running or slot.paused or slot.turn.locked():
            return []
        found = cast("HostOnThisMachine", slot.host).children()
        slot.child_pids = renumbered(slot.child_pids, [one.pid for one in found])
        return [Child(slot.child_pids.index(one.pid) + 1, one.pid, _command(one)) for one in found]

    def kill_child(self, node: str, child: Child) -> bool:
        """See `Programs`. It never waits, so the fault is recorded before an exit that follows."""
        slot = self._slots[node]
        if has_struck := cast("HostOnThisMachine", slot.host).kill_process(child.pid):
            slot.incarnations[-1].lost_process_ns = time.monotonic_ns()
            self._fault("kill-process", node)
        return has_struck

    async def stop(self, node: str) -> None:
        """See `Programs`."""
        slot = self._slots[node]
        await self.resume(node)
        async with slot.turn:
            await notice_exit(slot)
            slot.intent = "stop"
            if slot.running:
                self._fault("clean-stop", node)
                await slot.host.terminate()
                await slot.host.wait(self.system.stop_timeout_s)
        if slot.running:
            await self.kill(node)

    def keep_down(self, node: str) -> None:
        """See `Programs`."""
        self._slots[node].stays_down = True

    async def power_loss(self, node: str) -> None:
        """See `World`. All unsynced data is lost; a stopped node loses it too."""
        await self._stop(self._slots[node], "power")

    async def _stop(self, slot: NodeSlot, intent: str) -> None:
        async with slot.turn:
            await notice_exit(slot)
            slot.intent = intent  # also if it has just ended by itself: it must stay down now
            if intent == "power":
                await slot.host.lose_power()
                await self._record_lost_work(slot)
            elif slot.running:
                await slot.host.kill()

    async def _record_lost_work(self, slot: NodeSlot, *, torn: bool = False) -> None:
        lost = await slot.host.lost_work()
        node, incarnation = slot.node.name, len(slot.incarnations)
        if torn and lost.files:
            self.effects.of[node].writes_torn += 1
        if lost.files or lost.names:
            files, names = tuple(lost.files), tuple(lost.names)
            self._record(WorkLost(node=node, incarnation=incarnation, files=files, names=names))
        self.first_files.setdefault(node, lost.first_files)
        if lost.out_of_reach:
            self.out_of_reach[node] = lost.out_of_reach
        if lost.zeros:
            self._record(ZerosLeft(node=node, incarnation=incarnation, files=tuple(lost.zeros)))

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
                with self._undoing("resume", node):
                    await slot.host.resume()
                    slot.paused = False

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        """See `World`."""
        slot = self._slots[node]
        if not slot.running:
            return slot.exit_code
        return await slot.host.wait(timeout_ns / 1e9)

    def places(self, service: str = OWN) -> list[Node]:
        """Return the nodes of a service as its methods get them; only after `up`."""
        return [slot.node for slot in self._slots_of(service)]

    def trace(self) -> Sequence[Event]:
        """See `World`."""
        self._trace.sort(key=lambda event: event.at_ns)
        return self._trace

    def _start_order(self) -> list[str]:
        return [*services_of(self.system), OWN]

    def _slots_of(self, service: str) -> list[NodeSlot]:
        return [slot for slot in self._slots.values() if slot.node.service == service]

    def _running_nodes(self, service: str) -> list[Node]:
        return [slot.node for slot in self._slots_of(service) if slot.running]

    def _fault(self, action: str, target: str) -> Fault:
        node = target if target in self.nodes else ""
        fault = Fault(node=node, incarnation=0, action=action, target=target)
        self._record(fault)
        return fault

    def _record(self, event: Event) -> None:
        msgspec.structs.force_setattr(event, "at_ns", self.now_ns())
        self._trace.append(event)


def _command(process: ProcessFacts) -> str:
    """Return the command without its folders, which differ from machine to machine."""
    words = without_folders([masked(word) for word in process.words])
    return shorten(" ".join(words), _COMMAND_MAX, placeholder=" ...")
