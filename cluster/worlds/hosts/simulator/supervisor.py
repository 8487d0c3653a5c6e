"""The supervisor: the process that runs one deterministic simulation of unmodified programs.

It traces all programs (its *guests*) with ptrace, and connects the scheduler, the disks, the
network and the handlers of system calls. One guest is the *runner*, which runs the test. It calls
the methods of `Supervisor` to start programs and to inject faults.
"""

from __future__ import annotations

import os
import pickle
import shutil
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path
from random import Random
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM
from typing import Any, TextIO

import msgspec

from reprise.cluster.masking.active_masks import masked
from reprise.cluster.systems.compose.deployment import Container, gateway_of
from reprise.cluster.systems.compose.shared_networks import SharedNetworks
from reprise.cluster.worlds.disks.mounted.backing import Losable
from reprise.cluster.worlds.disks.mounted.first_files import WriteContext
from reprise.cluster.worlds.hosts.namespaces.namespaces import addresses, bridge_for
from reprise.cluster.worlds.hosts.namespaces.program_host import FiredCrash
from reprise.cluster.worlds.hosts.simulator import programs
from reprise.cluster.worlds.hosts.simulator.armed_calls import show_nodes, show_to_harness
from reprise.cluster.worlds.hosts.simulator.assertion_files import AssertionFiles
from reprise.cluster.worlds.hosts.simulator.asynchronous_io import AsynchronousIO
from reprise.cluster.worlds.hosts.simulator.call_log import SystemCallLog
from reprise.cluster.worlds.hosts.simulator.children_and_locks import ChildrenAndLocks
from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage, trapping_like_guests
from reprise.cluster.worlds.hosts.simulator.clocks import SECOND_NS
from reprise.cluster.worlds.hosts.simulator.devices import change_address, make_network
from reprise.cluster.worlds.hosts.simulator.disk import Crashed, GuestDisk
from reprise.cluster.worlds.hosts.simulator.fifos import Fifos
from reprise.cluster.worlds.hosts.simulator.file_calls import FileCalls
from reprise.cluster.worlds.hosts.simulator.file_status import FileStatus
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN, FixedWorld, shared_memory
from reprise.cluster.worlds.hosts.simulator.futexes import Futexes
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, GuestProgram, Thread
from reprise.cluster.worlds.hosts.simulator.image_roots import give_roots
from reprise.cluster.worlds.hosts.simulator.links import CLIENTS, SimLinks
from reprise.cluster.worlds.hosts.simulator.logs import GuestLogs
from reprise.cluster.worlds.hosts.simulator.long_receives import LongReceives
from reprise.cluster.worlds.hosts.simulator.machine_calls import MachineCalls
from reprise.cluster.worlds.hosts.simulator.moments import ArmedMoment
from reprise.cluster.worlds.hosts.simulator.moved_folders import Move, MovedFolders
from reprise.cluster.worlds.hosts.simulator.moves import move
from reprise.cluster.worlds.hosts.simulator.network import GuestNetwork
from reprise.cluster.worlds.hosts.simulator.path_calls import PathCalls
from reprise.cluster.worlds.hosts.simulator.pending_signals import interrupt
from reprise.cluster.worlds.hosts.simulator.prepared import Archive, Prepared
from reprise.cluster.worlds.hosts.simulator.printed_event import PrintedEvent, PrintWatch
from reprise.cluster.worlds.hosts.simulator.processor_time import ProcessorTime
from reprise.cluster.worlds.hosts.simulator.random_device import RandomDevice
from reprise.cluster.worlds.hosts.simulator.recording import ActivityRecorder
from reprise.cluster.worlds.hosts.simulator.refusals import RefusedCalls
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, ThreadScheduler, throw
from reprise.cluster.worlds.hosts.simulator.signals import Signals
from reprise.cluster.worlds.hosts.simulator.socket_options import SocketOptions
from reprise.cluster.worlds.hosts.simulator.sockets import Sockets
from reprise.cluster.worlds.hosts.simulator.spins import Spins
from reprise.cluster.worlds.hosts.simulator.status_shortcuts import StatusShortcuts
from reprise.cluster.worlds.hosts.simulator.streams import Streams
from reprise.cluster.worlds.hosts.simulator.system_calls import NotModelled, handles
from reprise.cluster.worlds.hosts.simulator.timers import Timers
from reprise.cluster.worlds.hosts.simulator.tracer import Tracer
from reprise.cluster.worlds.hosts.simulator.transfers import Transfers
from reprise.cluster.worlds.hosts.simulator.waits import WaitCalls
from reprise.cluster.worlds.images.cache import CachedImage
from reprise.cluster.worlds.images.resolver import Resolver, zone_of
from reprise.cluster.worlds.linux.abi import CUT_SIGNAL, read_file
from reprise.cluster.worlds.linux.left_running import HOOK_LEFT_RUNNING, LEFT_RUNNING
from reprise.cluster.worlds.linux.process_tree import ProcessFacts, read_processes, victims_among
from reprise.cluster.worlds.log_tail import log_tail
from reprise.cluster.worlds.masked_folder import RunSecrets

_FIRST_DEADLINE_S = 600
_BLOCKED_CHECKS = 4
_CUT_GRACE_S = 1.2
"""How long the runner has to end a run that is cut off."""


class Simulation(msgspec.Struct, frozen=True, kw_only=True):
    """What to simulate. The runner gets `task`."""

    task: bytes
    nodes: tuple[str, ...]
    seed: int
    name_rule: str = "ext4"
    zeros: bool = True
    loses_only: tuple[Losable, ...] | None = None
    """If given, power losses keep everything else."""
    containers: dict[str, Container] = {}
    images: dict[str, CachedImage] = {}
    """Both by node, for a compose file."""
    named: str = ""
    """Text with the paths that the runner needs, see `FixedWorld.show_named`."""
    folder: str = ""
    """Gets the files of the run: logs, disks, and those of `ActivityRecorder`."""
    calls: str = ""
    """A file for the system calls of `calls_of`, by default of all guests."""
    calls_of: str = ""
    until_ns: int | None = None
    """Stop so long after the load has begun."""
    cut_s: float = inf
    """At this time of the real machine (`time.time`) the runner gets `CUT_SIGNAL`. If it does not
    finish soon, perhaps because another guest spins, the simulation stops without its result.
    """
    debugged: str = ""
    """The node that is left stopped at `until_ns`, until `SimulationEnd.release`."""
    armed_since_ns: int | None = None
    """Stop at the first armed call of `debugged` after this time of the load."""
    printed: PrintedEvent | None = None
    """Stop at the call that prints this."""
    opens_pdb: bool = False
    """Whether `debugged` gets pdb if it runs Python."""
    shows_armed_calls: bool = False
    shows_nodes: bool = False
    """See `armed_calls`."""
    moves: tuple[Move, ...] = ()
    """For a replay, see `moved_folders`."""
    archive: Archive | None = None
    """What the commands that prepare nodes leave, see `prepared`."""
    spin_s: float = 20.0
    """How much processor time guests may use while the simulated clock stands still, and for how
    many simulated seconds a thread may spin.
    """


class SimulationStopped(Exception):
    """The simulation has ended: with the result of the runner, or with None at
    `Simulation.until_ns` or `Simulation.cut_s`.
    """


class RunnerEnded(NotModelled):
    """The process of the clients has ended with `code`, negative for a signal."""

    def __init__(self, code: int, output: str) -> None:
        last = " ".join(output.splitlines()[-3:])
        super().__init__(f"the process of the clients has ended with exit code {code}: {last}")
        self.code = code
        self.output = output


class Supervisor:
    """The runner calls its public methods and those of its `assertions`, `disks`, `links`, `logs`,
    `network` and `moment`.
    """

    def __init__(
        self, simulation: Simulation, world: FixedWorld, calls: TextIO | None, logs: GuestLogs
    ) -> None:
        self._simulation = simulation
        self._world = world
        self.logs = logs
        self._moved = MovedFolders(simulation.moves, world)
        self._page = page = ClockPage()
        self.clock = page.clock
        self._scheduler = scheduler = ThreadScheduler(page.clock, self._draws("schedule"))
        self._log = SystemCallLog(calls, page.clock, simulation.calls_of) if calls else None
        self.tracer = Tracer(scheduler, page, self._log)
        self.for_lone_thread = (self.tracer, scheduler, page)
        self.stopped_at: Thread | None = None
        """The thread whose armed call or print has stopped the simulation."""
        ips = addresses(simulation.nodes, simulation.containers)
        world.name_hosts(ips)
        self._nodes = {name: GuestNode(name, ip, simulation.seed) for name, ip in ips.items()}
        self.disks = {
            name: GuestDisk(
                node, simulation.name_rule, simulation.loses_only, zeros=simulation.zeros
            )
            for name, node in self._nodes.items()
        }
        for disk in self.disks.values():
            world.add_device(disk.number)
        self.prepared = Prepared(simulation.archive, logs.outside, self.disks, page.clock)
        owner = SharedNetworks(simulation.containers).owner
        self.links = SimLinks(self._draws("network"), simulation.nodes, owner)
        bridge = bridge_for(simulation.containers)
        self._clients = GuestNode(CLIENTS, str(bridge.ip), simulation.seed)
        self._make_networks(owner, str(bridge.netmask))
        self.processor_time = ProcessorTime(self._clients, self._nodes.values())
        self.network = GuestNetwork(scheduler, self.links, [self._clients, *self._nodes.values()])
        self.secrets = RunSecrets(Path(logs.outside + simulation.folder), is_guarded=False)
        self.recording = self._record() if simulation.folder else None
        self.assertions = AssertionFiles(page.clock)
        self._timers = Timers(scheduler)
        self._spins = Spins(scheduler, page, self._draws("spins"), simulation.spin_s)
        self._add_handlers(scheduler, page, world)
        self.moment = ArmedMoment(
            scheduler, self.network, self.links, self._nodes, self._report, at_crash=self._at_crash
        )
        self._deadline: list[Any] = []
        self.set_deadline(_FIRST_DEADLINE_S * SECOND_NS)
        self.fingerprint = self.began_ns = 0
        """When the load began."""
        self._fired: FiredCrash | None = None
        self._silenced: set[GuestNode] = set()
        """The nodes whose power losses are silent."""
        self._replies: dict[Thread, bytes] = {}
        self._running: Thread | None = None
        self._progress = (0, 0.0, 0)
        """The time at the last check, the processor time since it moves, and checks with a blocked
        thread.
        """
        self._cut_s = inf
        """When the cut was noticed."""
        self._must_tell_runner = False
        self.spinning: tuple[str, float] | None = None
        """The node whose thread has kept the clock still at the last check, and the seconds."""

    def _make_networks(self, owner: Callable[[str], str], netmask: str) -> None:
        self._clients.netmask = netmask
        for name, node in self._nodes.items():
            node.netmask = netmask
            node.network_owner = self._nodes[owner(name)]
            if node.network_owner is node:
                node.network = make_network(node.address, netmask)
        for node in self._nodes.values():
            node.network = node.network_owner.network

    def _add_handlers(self, scheduler: ThreadScheduler, page: ClockPage, world: FixedWorld) -> None:
        waits = WaitCalls(scheduler)
        files = FileCalls(scheduler, [*self.disks.values()])
        sockets = Sockets(self.network, waits)
        receives = LongReceives(page.clock, sockets, waits)
        streams = Streams(
            scheduler,
            sockets,
            files,
            world,
            long_receives=receives,
            logs=self.logs,
            assertions=self.assertions,
        )
        transfers = Transfers(sockets, files, streams.writes_outside)
        status = FileStatus(files, world, page.clock, sockets.tcp)
        fifos = Fifos(scheduler, waits)
        self.names = PathCalls(files, world, page, status=status, fifos=fifos, step=scheduler.step)
        parts = [streams, receives, transfers, SocketOptions(sockets.tcp)]
        parts += [
            self.names,
            status,
            MachineCalls(page.clock),
            RefusedCalls(files.disks),
            self._timers,
        ]
        parts += [Futexes(scheduler, waits), ChildrenAndLocks(scheduler, waits)]
        parts += [page, self._spins, AsynchronousIO(scheduler, waits, self.tracer.handler_of)]
        self.tracer.use([self, waits, files, sockets, Signals(scheduler, self.tracer), *parts])
        self._change_libraries(status)
        if printed := self._simulation.printed:
            write = self.tracer.handler_of("write")
            self.tracer.use([PrintWatch(printed, write, self.load_ns, self._stop_at)])

    def load_ns(self) -> int:
        """Return the time since the load began; 0: it has not."""
        return self.clock[NOW] - self.began_ns if self.began_ns else 0

    def _stop_at(self, thread: Thread) -> None:
        self.stopped_at = thread
        raise SimulationStopped(None)

    def run(self, runner: int, network: int) -> None:
        """Run the stopped child `runner`, which is in `network`, and all that it orders.

        Raises Stopped and NotModelled.
        """
        self._clients.network = network
        if gateway_of(self._simulation.containers):
            change_address(network, self._clients.address, self._clients.netmask)
        self._world.show_named(self._simulation.named)
        give_roots(self._nodes, self._simulation.containers, self._simulation.images)
        self._page.install(self.tracer.adopt(runner, GuestProgram(self._clients, _runner_ended)))
        with trapping_like_guests(), self._spins.watching(lambda: self._running):
            self._run_threads(runner)

    def _start_resolver(self) -> Resolver:
        ips = {name: node.address for name, node in self._nodes.items()}
        resolver = Resolver(zone_of(self._simulation.containers, ips))
        for node in self._nodes.values():
            if node.network_owner is node:
                resolver.listen(self.network.udp_socket(node))
        return resolver

    def _run_threads(self, runner: int) -> None:
        resolver = self._start_resolver() if self._simulation.containers else None
        sent = self.network.sent.poll
        while True:
            if self._must_tell_runner:
                self._must_tell_runner = False
                os.kill(runner, CUT_SIGNAL)
                interrupt(self._scheduler, self._clients.processes[runner].threads.values())
            self._running = self._scheduler.next_thread()
            try:
                self.tracer.run(self._running)
            except Crashed as crashed:
                self._at_crash(self._running)
                self._fired = FiredCrash(self.clock[NOW], *crashed.args)
                if self._fired.crash.power and self._running.node in self._silenced:
                    self.network.switch_off(self._running.node)
                for process in [*self._running.node.processes.values()]:
                    self.tracer.kill(process)
                self._fired = None
            if resolver is not None:
                resolver.answer_waiting()
            if events := sent(0, 1024):
                self.network.collect(events)

    def _at_crash(self, thread: Thread) -> None:
        """Let others look at a thread that stands at an armed call. Raises Stopped."""
        wanted = self._simulation
        time_ns = self.clock[NOW] - self.began_ns
        is_due = wanted.armed_since_ns is not None and time_ns > wanted.armed_since_ns
        if is_due and thread.node.name == wanted.debugged:
            self._stop_at(thread)
        if wanted.shows_armed_calls:
            show_to_harness(thread, time_ns, self.secrets.known, self.logs.outside)

    def check_time(self) -> None:
        """Act on `Simulation.cut_s`; raises Stopped. Call it often. A signal handler may do that,
        so the scheduler is left to the loop of the threads.
        """
        now_s = time.time()
        if now_s > self._cut_s + _CUT_GRACE_S:
            raise SimulationStopped(None)
        if self._simulation.cut_s <= now_s < self._cut_s:
            self._cut_s = now_s
            self._must_tell_runner = True

    def check_progress(self) -> None:
        """Raise NotModelled if a thread spins, or waits in the kernel. Call it about once a second.

        Neither depends on how busy this machine is: one is measured in processor time, the other is
        a state.
        """
        thread = self._running
        self.spinning = None
        if thread is None or not thread.runs:
            return
        with suppress(OSError):  # it has just ended
            status = read_file(f"/proc/{thread.tid}/stat").rpartition(b")")[2].split()
            used_s = time.process_time() + (int(status[11]) + int(status[12])) / 100
            seen_ns, since_s, blocked = self._progress
            blocked = blocked + 1 if status[0] in b"SZ" else 0
            if seen_ns != self.clock[NOW]:
                since_s = used_s
                blocked = 0
            self._progress = (self.clock[NOW], since_s, blocked)
            self.spinning = (thread.node.name, used_s - since_s)
            if blocked >= _BLOCKED_CHECKS:
                raise NotModelled(f"{thread} waits in a way that is not modelled")
            if used_s - since_s > self._simulation.spin_s:
                raise NotModelled(
                    f"after {thread}, that thread spins: "
                    f"it has run for {self._simulation.spin_s:g} s "
                    "without waiting or reading the clock, and no other thread can run meanwhile"
                )

    def _change_libraries(self, status: FileStatus) -> None:
        """Add the handlers that write jumps into the code of guests."""
        tracer = self.tracer
        page = self._page
        tracer.use([RandomDevice(page, tracer.handler_of("mmap"))])
        if self._log is None:  # it must get each call, and once
            tracer.use([StatusShortcuts(page, status, self._world.devices)])

    def _record(self) -> ActivityRecorder:
        self.network.recording = recording = ActivityRecorder(self.clock)
        for name, disk in self.disks.items():
            disk.watch(partial(recording.disk_call, name))
        return recording

    def node(self, name: str) -> GuestNode:
        """Return a node, or that of the clients."""
        return self._clients if name == CLIENTS else self._nodes[name]

    def _draws(self, purpose: str) -> Callable[[], float]:
        return Random(f"{self._simulation.seed}/{purpose}").random  # noqa: S311 - it must repeat

    def _report(self, descriptor: int) -> Callable[[bytes], None]:
        """Return a function that writes to a pipe of the runner, once."""
        assert self._running is not None
        pipe = self._running.process.copy(descriptor)

        def tell(data: bytes) -> None:
            with suppress(BrokenPipeError):
                os.write(pipe, data)
            os.close(pipe)
            self._scheduler.changed[self._clients] = None

        return tell

    @handles("order", timed=False)
    def _order(self, thread: Thread, address: int, size: int, *_: int) -> None:
        """Carry out an order and answer with the size of its reply; without a `size`, hand that
        over.
        """
        if thread.node is not self._clients:
            raise NotModelled(f"{thread} is not modelled")
        if not size:
            thread.poke(address, self._replies.pop(thread))
            thread.answer(0)
            return
        path, arguments, named = pickle.loads(thread.peek(address, size))  # noqa: S301 - from the runner
        part: Any = self
        for name in path:
            part = part[name] if isinstance(part, dict) else getattr(part, name)
        self._replies[thread] = pickle.dumps(part(*arguments, **named))
        thread.answer(len(self._replies[thread]))

    # -- orders ------------------------------------------------------------------------------------

    def move(self, name: str, host_name: str, address: str) -> None:
        """Give a node another host name and address."""
        move(self.node(name), self.network, host_name, address)

    def departures(self, *names: str) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
        """Return what these nodes were refused and what was ignored; by default of all guests."""
        nodes = [*map(self.node, names or (*self._nodes, CLIENTS))]
        return (
            {node.name: [*node.refused] for node in nodes if node.refused},
            {node.name: [*node.ignored] for node in nodes if node.ignored},
        )

    def task(self) -> bytes:
        """Return what the runner is to do."""
        return self._simulation.task

    def finish(self, result: bytes) -> None:
        """End the simulation."""
        raise SimulationStopped(result)

    def end_preparation(self) -> None:
        """Run all further commands, because they may talk to a node. An archive is complete now."""
        if self.prepared.fills:
            raise SimulationStopped(None)
        self.prepared.kept = {}

    def begin_first_start(self, name: str) -> None:
        """Let a node's disk note from now on who writes, and when."""

        def is_hook() -> bool:
            if (thread := self._running) is None:
                return False
            return thread.node is self._clients or thread.process.program.is_hook

        self.disks[name].volume.begin_first_start(WriteContext(lambda: self.clock[NOW], is_hook))

    def begin(self, began_ns: int) -> None:
        """Note when the load began."""
        self.began_ns = began_ns
        self.processor_time.begin_load()
        if self._log is not None:
            self._log.began_ns = began_ns
        if self._simulation.until_ns is not None:
            self._scheduler.stop_at(began_ns + self._simulation.until_ns, SimulationStopped(None))

    def end(self) -> None:
        """Keep the `fingerprint` as it is: Python ends threads and tasks in the order of their
        addresses.
        """
        self.fingerprint = self.tracer.fingerprint

    def set_deadline(self, duration_ns: int) -> None:
        """Let the run end as unknown if the runner has not finished after this time."""
        if self._deadline:
            self._scheduler.cancel(self._deadline)
        late = (
            "the run is stuck: a method of the system or its client has not returned in "
            f"{duration_ns // SECOND_NS} simulated seconds"
        )
        end_ns = self.clock[NOW] + duration_ns
        self._deadline = self._scheduler.at(end_ns, throw, NotModelled(late))

    def start(self, name: str, command: programs.GuestCommand, report: int) -> int:
        """Start a program and return its id. The runner's pipe `report` gets its exit code and
        `FiredCrash`.
        """
        node = self._nodes[name]
        tell = self._report(report)
        if command.output and node.root and not node.root.running:
            tell(pickle.dumps((-SIGKILL, None)))
            return 0

        def ended(code: int) -> None:
            if not code and program.left_processes:
                with open(command.output or f"{RUN}/nodes/{name}/node.log", "a") as log:
                    log.write(f"\n{HOOK_LEFT_RUNNING if command.is_hook else LEFT_RUNNING}\n")
            if node.root and node.root.running == program.pid:  # further commands end with it
                node.root.running = 0
                while node.processes:
                    self.tracer.kill(next(iter(node.processes.values())))
            if not node.processes:
                node.ended_ns = self.clock[NOW]
                self._scheduler.resume(node)
                self.disks[name].forget_mappings()
                shutil.rmtree(shared_memory(name), ignore_errors=True)
            tell(pickle.dumps((code, self._fired)))

        self.links.without_power.discard(name)
        self.disks[name].end_syncs_of_killed()
        if node.root is None:
            command = self._moved.command_as_then(command)
            self._world.show_named(" ".join([*command.arguments, *command.environment.values()]))
            self.tracer.executed |= dict.fromkeys(command.arguments)
        program = GuestProgram(node, ended, is_hook=command.is_hook)
        pid = programs.start(node, command, everything=self._log is not None)
        return self.tracer.adopt(pid, program).tid

    def signal(self, name: str, pid: int, number: int) -> None:
        """Kill a program with all its processes, ask them to end (SIGTERM), pause its node
        (SIGSTOP) or end that (SIGCONT).
        """
        node = self._nodes[name]
        if number == SIGCONT:
            self._scheduler.resume(node)
        elif number == SIGSTOP:
            node.paused = pid in node.processes
        elif number == SIGTERM and node.root and pid in node.processes:  # as Docker does
            os.kill(pid, node.root.files.container.stop_signal)
            interrupt(self._scheduler, node.processes[pid].threads.values())
        elif number == SIGTERM:
            for process in node.processes.values():
                os.kill(process.pid, number)
                interrupt(self._scheduler, process.threads.values())
        elif pid in node.processes:
            self.tracer.kill(node.processes[pid])

    def silence_power_losses(self, name: str) -> None:
        """Let the armed power losses of a node be as silent as `switch_off`."""
        self._silenced.add(self._nodes[name])

    def shorten_keepalives(self, name: str) -> None:
        """See `cluster.worlds.system.hosts.HostOnThisMachine`."""
        self._nodes[name].has_short_keepalives = True

    def switch_off(self, name: str, pid: int) -> None:
        """Kill the program `pid`. Other nodes hear nothing of its node until its next start."""
        self.network.switch_off(self._nodes[name])
        self.signal(name, pid, SIGKILL)

    def children(self, name: str, pid: int) -> list[ProcessFacts]:
        """Return the processes of the program `pid` that may be killed alone."""
        own = [
            process.pid
            for process in self._nodes[name].processes.values()
            if process.program.pid == pid
        ]
        return victims_among(read_processes(own))

    def look(self, names: list[str]) -> None:
        """See `cluster.worlds.look.Looks`. The runner learns nothing, so the run stays the same."""
        if self._simulation.shows_nodes and self._cut_s == inf:  # a cut leaves no time for it
            span_ns, outside = (self.began_ns, self.clock[NOW]), self.logs.outside
            show_nodes(map(self.node, names), self.network, span_ns, self.secrets.known, outside)

    def kill_process(self, name: str, pid: int) -> None:
        """Kill one of `children`."""
        self.tracer.kill(self._nodes[name].processes[pid])

    def set_clock(self, name: str, method: str, *arguments: int) -> None:
        """Call a method of the node's `GuestClock`; its threads then compute their
        timeouts again.
        """
        node = self._nodes[name]
        getattr(node.clock, method)(self.clock[NOW], *arguments)
        self._timers.follow_clocks(node)
        interrupt(self._scheduler, node.threads())

    def limit(self, name: str, cpu_percent: int, open_files: int) -> None:
        """Limit the programs of a node; 0: no limit."""
        node = self._nodes[name]
        node.cpu_percent = cpu_percent
        node.open_files = open_files
        for pid in node.processes:
            programs.limit_files(pid, open_files)


def _runner_ended(code: int) -> None:
    raise RunnerEnded(code, masked(log_tail(Path(RUN, "runner.log"))))
