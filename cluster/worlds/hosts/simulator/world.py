"""`SimulatedWorld` is the world ``sim`` for unmodified programs: a `SystemWorld` with the faults
that only the deterministic simulator has, such as drifting clocks and faults at exact system calls.

It lives in the *runner*, the process that runs the test inside the simulation, and sends its orders
to the *supervisor*, which traces all programs.
"""

from __future__ import annotations

import asyncio
import gc
import io
import os
import re
import signal
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, BinaryIO

from reprise.cluster.masking.active_masks import put_in_force
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.systems.compose.deployment import secrets_of
from reprise.cluster.trace import Event, Fault, Started
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.simulator.assertion_files import file_of
from reprise.cluster.worlds.hosts.simulator.clocks import SECOND_NS
from reprise.cluster.worlds.hosts.simulator.departures import blame
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR
from reprise.cluster.worlds.hosts.simulator.links import CLIENTS
from reprise.cluster.worlds.linux.watchdog import TICK_S, WATCHDOG
from reprise.cluster.worlds.log_times import BLOCK_BYTES, LogBlock
from reprise.cluster.worlds.message_points import SampledMessage
from reprise.cluster.worlds.real_time.event_loop import RunLoop, is_set_within
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.system.hooks import hook_timeout_s
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.progress import ExitRules
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.world import FaultMoment

_GRACE_NS = 60 * SECOND_NS
_ALARM_NS = 5 * SECOND_NS
"""So long before its deadline a run looks for a call that blocks its event loop."""
_SILENT_NS = SECOND_NS // 5
_READ_S = 1e-6
"""With a clock that stands still, the search of a long log would count as spinning."""
_COLLECT_S = 0.1
_FULL_COLLECTION_EVERY = 50


class _CollectingLoop(RunLoop):
    """Collects garbage by the simulated time, and without a timer, which would cost stops.

    That closes the connections which clients forgot. Python would do it after a number of new
    objects, which differs with the tape of a replay and with what is installed.
    """

    _due_s = 0.0
    _collections = 0

    def time(self) -> float:
        now_s = time.monotonic()
        if now_s >= self._due_s:
            self._due_s = now_s + _COLLECT_S
            self._collections += 1
            gc.collect(1 if self._collections % _FULL_COLLECTION_EVERY else 2)
        return now_s


class _WholeLog(io.RawIOBase):
    """Reads a log with the part that has left the memory, see `logs`."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._offset = 0

    def readable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._offset

    def readinto(self, buffer: Any) -> int:
        time.sleep(_READ_S)
        data = SUPERVISOR.logs.read(self._name, self._offset, len(buffer))
        buffer[: len(data)] = data
        self._offset += len(data)
        return len(data)


class SimulatedLogs:
    """The `TimedLogs` of a simulation."""

    def block(self, node: str, start: int) -> LogBlock:
        """See `TimedLogs`. A short block takes no time, so a print that is added to a program
        leaves its run as it was.
        """
        block: LogBlock = SUPERVISOR.logs.block(node, start)
        if len(block.data) == BLOCK_BYTES:
            time.sleep(_READ_S)
        return block


def _tell_supervisor(event: Event) -> None:
    """Tell the supervisor what excuses assertions: a node that spins stops the runner too."""
    is_disk_fault = isinstance(event, Fault) and event.action.startswith("disk-")
    if is_disk_fault or isinstance(event, Started):
        SUPERVISOR.assertions.note(event)


class SimulatedWorld(SystemWorld):
    """The world of one simulation. Its hosts are `SimulatedHosts`."""

    _loop_type = _CollectingLoop
    given_secrets = Secrets()
    _no_leader: tuple[list[str], int, int] = ([], 0, 0)
    """The nodes that last had no leader, the messages until then, and how long that holds."""
    _client_writes: Sequence[AssertionWrite] = ()
    """Those until `down`; what comes later differs from run to run."""

    def __init__(self, *arguments: Any, **more: Any) -> None:
        super().__init__(*arguments, **more)
        self._trace.listeners.insert(0, _tell_supervisor)

    async def leaders(self, among: Sequence[str]) -> list[str]:
        """See `Programs`. An election is mostly silence, and each question costs connections. So
        nodes without a leader are asked again only after a message between nodes, or after a while.
        """
        now = ([*among], SUPERVISOR.network.messages_between_nodes())
        if now == self._no_leader[:2] and time.monotonic_ns() < self._no_leader[2]:
            return []
        until_ns = time.monotonic_ns() + _SILENT_NS
        leaders = await super().leaders(among)
        self._no_leader = (*now, 0 if leaders else until_ns)
        return leaders

    async def up(self) -> None:
        """See `World`."""
        # Each node is prepared and started, and may be a service with a setup of its own.
        start_s = len(self.nodes) * (2 * hook_timeout_s(self.system) + self.system.ready_timeout_s)
        self.expect_end(round(start_s * SECOND_NS))
        SUPERVISOR.assertions.expect(CLIENTS)
        try:
            await super().up()
        except WorldFailed as failure:
            words = re.findall(r"\w+", str(failure).partition("\n")[0])
            departures = SUPERVISOR.departures(*(node for node in self.nodes if node in words))
            raise WorldFailed(f"{failure}\n{blame(*departures)}") from failure

    async def _prepare(self, slots: Sequence[NodeSlot]) -> None:
        """In turn: `prepared` keeps a command's files only if no other changes files meanwhile."""
        for slot in slots:
            await super()._prepare([slot])

    async def start_together(self, nodes: Sequence[str], **changes: Any) -> None:
        """See `SystemWorld`."""
        SUPERVISOR.end_preparation()
        await super().start_together(nodes, **changes)

    async def down(self) -> None:
        """See `World`."""
        await super().down()
        self._client_writes = SUPERVISOR.assertions.newest(CLIENTS)
        SUPERVISOR.end()

    async def _show(self, names: list[str]) -> None:
        SUPERVISOR.look(names)

    def _mask(self, secrets: Secrets) -> None:
        """The supervisor masks the files: it stores them even if this runner never ends."""
        self.secrets = self.secrets.joined(secrets)
        if any(secrets) and (mask := SUPERVISOR.secrets.add(secrets)):
            put_in_force(self, mask)

    def _first_secrets(self) -> Secrets:
        """Reading a file here would change the run, so the others come with the task."""
        return secrets_of(self.system).joined(self.given_secrets)

    def _file_for_client(self) -> Path:
        return Path(file_of(CLIENTS))

    def _writes_of_clients(self) -> Sequence[AssertionWrite]:
        return self._client_writes

    def _open_log(self, slot: NodeSlot) -> BinaryIO:
        name = str(slot.host.log.relative_to(RUN))
        if SUPERVISOR.logs.has_hole(name):
            return io.BufferedReader(_WholeLog(name))
        return super()._open_log(slot)

    def expect_end(self, duration_ns: int) -> None:
        """Let the simulation end as unknown if it lasts much longer than this from now on."""
        SUPERVISOR.set_deadline(duration_ns + _GRACE_NS)
        watchdog = WATCHDOG.get()  # unlike the supervisor, it can name a call that is stuck
        if watchdog and threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGALRM, watchdog.interrupt_call)
            alarm_ns = duration_ns + _GRACE_NS - _ALARM_NS
            signal.setitimer(signal.ITIMER_REAL, alarm_ns / SECOND_NS, TICK_S)

    def begin(self, settings: RunSettings, exit_rules: ExitRules) -> None:
        """See `SystemWorld`."""
        super().begin(settings, exit_rules)
        SUPERVISOR.begin(self.start_ns)

    async def clock_rate(self, node: str, drift_ppm: int) -> None:
        """See `ClockFaults`."""
        SUPERVISOR.set_clock(node, "set_rate", drift_ppm)
        if drift_ppm:
            self._trace.record_fault("clock-rate", node)

    def hold_message(self, nodes: Sequence[str]) -> None:
        """See `Moments`."""
        for node in SUPERVISOR.network.hold_message(nodes):
            self._trace.record_fault("hold", node)

    async def sample_messages(self, nodes: Sequence[str], time_ns: int) -> list[SampledMessage]:
        """See `MessageCrashes`."""
        SUPERVISOR.moment.watch_messages(nodes)
        try:
            await self.sleep(time_ns)
        finally:
            SUPERVISOR.moment.disarm()
        return list(SUPERVISOR.moment.sample())

    async def fire_at(self, nodes: Sequence[str], moment: FaultMoment, timeout_ns: int) -> str:
        """See `Moments`."""
        loop = asyncio.get_running_loop()
        reached = asyncio.Event()
        report, reporting = os.pipe()
        SUPERVISOR.moment.arm(nodes, moment, reporting)
        os.close(reporting)
        loop.add_reader(report, reached.set)
        try:
            await is_set_within(reached, timeout_ns / SECOND_NS)
        finally:
            SUPERVISOR.moment.disarm()
            loop.remove_reader(report)
            node = os.read(report, 256).decode()
            os.close(report)
        if node and moment.then in ("kill", "power", "hold"):
            await self._messages.crash_at(node, moment)
        if node and moment.then in ("hold", "stall"):
            self._trace.record_fault(moment.then, node)
        return node
