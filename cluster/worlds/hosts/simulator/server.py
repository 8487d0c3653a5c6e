"""The fork server of the deterministic simulator: loads all code once, and forks for each
simulation.

It forks two processes: the *supervisor*, which traces all programs, and the *runner*, which runs
the test with its clients. Every simulation thus begins with the same memory. Its supervisor is
process 1 of new namespaces, so the kernel ends all programs with it; it ends with this process, and
when the socket to the harness (`simulator`) closes.
"""

from __future__ import annotations

import gc
import os
import pickle
import resource
import select
import signal
import socket
import struct
import subprocess
import traceback
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from hashlib import blake2b
from itertools import chain
from pathlib import Path
from typing import NoReturn

import msgspec

from reprise.cluster.masking.records import masked_record
from reprise.cluster.trace import Event
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.namespaces.namespaces import BRIDGE_ADDRESS
from reprise.cluster.worlds.hosts.simulator import programs
from reprise.cluster.worlds.hosts.simulator.clocks import START_NS
from reprise.cluster.worlds.hosts.simulator.debugging import hand_over, real_id
from reprise.cluster.worlds.hosts.simulator.devices import make_network
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN, FixedWorld
from reprise.cluster.worlds.hosts.simulator.logs import GuestLogs
from reprise.cluster.worlds.hosts.simulator.prepared import Kept
from reprise.cluster.worlds.hosts.simulator.python_prompt.interpreter import NoPrompt
from reprise.cluster.worlds.hosts.simulator.python_prompt.prompt import prompt_in
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW
from reprise.cluster.worlds.hosts.simulator.supervisor import (
    RunnerEnded,
    Simulation,
    SimulationStopped,
    Supervisor,
)
from reprise.cluster.worlds.hosts.simulator.system_calls import NotModelled
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import call, libc, stand_for
from reprise.cluster.worlds.platforms import no_simulator, why_no_namespaces

POSITION = struct.Struct("=xqq")
"""Sent during a simulation: `SimulationEnd.simulated_ns` and `SimulationEnd.load_ns` so far. Unlike
a pickle it begins with a zero.
"""
_RUNNER_FAILED = 125
_CHECK_S = 0.5
_BLOCK_BYTES = 1 << 20
_SET_DEATH_SIGNAL = 1
_LIMITS = {resource.RLIMIT_CORE: 0, resource.RLIMIT_NOFILE: 1 << 20, resource.RLIMIT_STACK: 8 << 20}


class SimulationEnd(msgspec.Struct, kw_only=True):
    """How a simulation has ended. At most one of the first three is set; none at
    `Simulation.until_ns`, or if the runner did not finish after `Simulation.cut_s`.
    """

    result: bytes | None = None
    """What the runner has returned."""
    obstacle: str = ""
    """Why the run proves nothing."""
    error: Exception | None = None
    """Why this machine cannot simulate, or a defect of the simulator."""
    crash: tuple[int, str] | None = None
    """If the obstacle is that a client has ended its process: exit code and last output."""
    spinning: tuple[str, float] | None = None
    """See `Supervisor.spinning`."""
    trace: list[Event] = []
    """Without a `result`: see `AssertionFiles.trace`."""
    refused: dict[str, list[str]] = {}
    ignored: dict[str, list[str]] = {}
    """See `departures`."""
    fingerprint: str = ""
    """A hash of the timed system calls and of the logs of the nodes."""
    executed: list[str] = []
    """The files that guests have executed, and the words of their commands."""
    opened: list[str] = []
    """The paths that they have tried to open, if files are kept."""
    kept: dict[bytes, Kept] = {}
    """Of a simulation that has filled an `Archive`."""
    load_ns: int = 0
    """The time since the load began; 0: it has not."""
    simulated_ns: int = 0
    calls: int = 0
    cpu_parts: dict[str, float] = {}
    """See `ProcessorTime.parts`."""
    memory_bytes: int = 0
    """The most that the supervisor has used."""
    stopped: list[int] = []
    """The processes of `Simulation.debugged`, by their ids on the real machine."""
    is_at_call: bool = False
    """Whether an armed call or `Simulation.printed` has stopped it, and not the time."""
    has_pdb: bool = False
    """Whether pdb starts in one of them when the harness sends a byte; see `python_prompt`."""
    why_no_pdb: str = ""
    """Of a node that runs Python."""
    down_since_ns: int | None = None
    """If it has no process: when they ended, since the load began. None: before that, or never."""
    release: Callable[[], None] | None = None
    """Ends the `stopped` processes."""
    connection: socket.socket | None = None
    """To their supervisor."""

    @property
    def cpu_s(self) -> float:
        """The processor time of supervisor and guests."""
        return sum(self.cpu_parts.values())


def serve(runner: Callable[[], None]) -> NoReturn:
    """Make a simulation for each request on standard input, which is a socket, until that is
    closed.

    A request is one byte, 1 if calls are logged, and a `Simulation`; the reply is an
    `SimulationEnd`.
    """
    # Guests inherit signals, limits and the umask, which must not be those of the user's shell.
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP, signal.SIGPIPE}:
        signal.signal(number, signal.SIG_DFL)
    for limit, value in _LIMITS.items():
        hard = resource.getrlimit(limit)[1]
        resource.setrlimit(limit, (min(value, hard) if hard >= 0 else value, hard))
    os.umask(0o022)
    # Otherwise each fork would look through all that is loaded, and so copy its pages.
    gc.freeze()
    gc.disable()  # for the runner, see the event loop in `world`
    while request := os.read(0, 1):
        # Not `os.fork`, whose hooks seed `random` from the real machine.
        if not libc.fork():
            _isolate(runner, logged=request == b"\1")
        if os.wait()[1]:
            break
    os._exit(0)  # the command waits for this, and nothing needs to be freed


def _isolate(runner: Callable[[], None], *, logged: bool) -> NoReturn:
    """Make the namespaces, and fork the supervisor."""
    as_root, run_pdb = os.geteuid() == 0, None
    try:
        call("prctl", _SET_DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0)
        outside = f"/proc/self/fd/{os.open('/', os.O_PATH)}"
        claim = socket.socket(socket.AF_UNIX)
        if not as_root:
            stand_for(0, 0)
        call("unshare", abi.NEW_MOUNTS | abi.NEW_PROCESSES | abi.NEW_IPC | abi.NEW_HOST_NAME)
        # Only the children of a process enter its new namespace of processes.
        if libc.fork():
            claim.close()
            os._exit(bool(os.wait()[1]))
        call("prctl", _SET_DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0)
        socket.sethostname("clients")
        network = make_network(BRIDGE_ADDRESS)
        world = FixedWorld()
    except FileNotFoundError as error:
        _reply(SimulationEnd(error=no_simulator(f"{error.filename} is missing")))
    except OSError as error:
        reason, remedy = why_no_namespaces(str(error.strerror), as_root=as_root)
        _reply(SimulationEnd(error=no_simulator(reason, remedy)))
    try:
        Path(RUN, "runner.log").touch(0o644)  # in the runner, its inode would be a matter of chance
        pid = libc.fork()  # before the request is read, whose paths would change its memory
        if not pid:
            _be_runner(runner, logged=logged)
        _choose_processor(claim, pid)
        with open(0, "rb", closefd=False) as requests:
            simulation = pickle.load(requests)  # noqa: S301 - from the harness
        ending, run_pdb = _supervise(simulation, world, outside, pid, network)
    except (WorldMissing, WorldFailed) as error:
        ending = SimulationEnd(error=error)
    except BaseException:  # noqa: BLE001 - this copy of the server must not go on
        ending = SimulationEnd(
            error=RuntimeError(f"the simulator has failed:\n{traceback.format_exc()}")
        )
    _reply(ending, run_pdb)


def _choose_processor(claim: socket.socket, runner: int) -> None:
    """Stay on one processor, which halves the cost of a stop; on one that the fewest simulations
    have.

    The name of `claim`, a socket of the real machine, tells others about the choice.
    """
    here = libc.sched_getcpu()
    for sharing in range(64):
        for number in sorted(os.sched_getaffinity(0), key=lambda processor: processor != here):
            with suppress(OSError):
                claim.bind(f"\0reprise-simulation/{number}/{sharing}")
                os.sched_setaffinity(0, {number})
                os.sched_setaffinity(runner, {number})
                return


def _be_runner(runner: Callable[[], None], *, logged: bool) -> NoReturn:
    try:
        # What clients print must not reach the user's terminal; it explains a crash.
        os.dup2(os.open(f"{RUN}/runner.log", os.O_WRONLY | os.O_APPEND), 1)
        os.dup2(1, 2)
        programs.limit_files(0, 0)
        programs.become_guest(everything=logged)
        runner()
    except BaseException:  # noqa: BLE001 - this copy of the server must not go on
        traceback.print_exc()
    finally:
        os._exit(_RUNNER_FAILED)


def _supervise(
    simulation: Simulation, world: FixedWorld, outside: str, *runner: int
) -> tuple[SimulationEnd, Callable[[], None] | None]:
    """Run the simulation, end its guests and copy its files. `outside` leads to the real root
    folder. Also return the function that runs pdb, if a node gets that.
    """
    ending, run_pdb = SimulationEnd(), None
    logs = GuestLogs(simulation.nodes, outside, simulation.folder)
    with open(outside + (simulation.calls or os.devnull), "w", encoding="utf-8") as calls:
        supervisor = Supervisor(simulation, world, calls if simulation.calls else None, logs)
        signal.signal(signal.SIGALRM, lambda *_: _check(supervisor))
        signal.setitimer(signal.ITIMER_REAL, _CHECK_S, _CHECK_S)
        # Each stop makes a few objects, and hardly any cycle.
        gc.set_threshold(100_000)
        gc.enable()
        try:
            supervisor.run(*runner)
        except SimulationStopped as stopped:
            ending.result = stopped.args[0]
        except NotModelled as obstacle:
            ending.obstacle = str(obstacle)
            if isinstance(obstacle, RunnerEnded) and obstacle.code != _RUNNER_FAILED:
                ending.crash = (obstacle.code, obstacle.output)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
    ending.cpu_parts = supervisor.processor_time.parts()
    ending.spinning = supervisor.spinning
    if ending.result is None:
        ending.trace = masked_record(supervisor.assertions.trace(supervisor.began_ns))
    if simulation.debugged and ending.result is None and not ending.obstacle:
        run_pdb = _keep_stopped(simulation, supervisor, ending, outside)
    if not ending.stopped:
        supervisor.tracer.kill_all()
    tracer = supervisor.tracer
    now_ns = supervisor.clock[NOW]
    digest = blake2b(str(supervisor.fingerprint or tracer.fingerprint).encode(), digest_size=16)
    for block in chain.from_iterable(map(logs.blocks, logs.of_nodes)):
        digest.update(block)
    ending.fingerprint = digest.hexdigest()
    ending.executed = [*tracer.executed]
    ending.opened = [*supervisor.names.opened]
    ending.load_ns = supervisor.load_ns()
    ending.simulated_ns = now_ns - START_NS
    ending.calls = tracer.calls
    ending.memory_bytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
    ending.refused, ending.ignored = supervisor.departures()
    if supervisor.recording:
        began_ns = supervisor.began_ns or now_ns
        supervisor.recording.store(Path(RUN), began_ns)
        logs.store_times(began_ns)
    if supervisor.prepared.fills:
        ending.kept = supervisor.prepared.kept
    if simulation.folder:
        for name in () if ending.stopped else simulation.nodes:
            if root := supervisor.node(name).root:
                root.files.remove_unchanged()
        with closing(supervisor.secrets):
            _copy_files(os.open(outside + simulation.folder, os.O_PATH))
            logs.fill_holes(outside + simulation.folder)
    return ending, run_pdb


def _keep_stopped(
    simulation: Simulation, supervisor: Supervisor, ending: SimulationEnd, outside: str
) -> Callable[[], None] | None:
    """Note the debugged node in `ending`. Hand it over, or return the function that runs pdb."""
    node, prompt = supervisor.node(simulation.debugged), None
    ending.is_at_call = supervisor.stopped_at is not None
    if node.ended_ns > supervisor.began_ns:
        ending.down_since_ns = node.ended_ns - supervisor.began_ns
    try:
        prompt = prompt_in(node, supervisor.stopped_at) if simulation.opens_pdb else None
    except NoPrompt as reason:
        ending.why_no_pdb = str(reason)
    if prompt is None:
        ending.stopped = hand_over(node, supervisor.tracer, outside)
        return None
    ending.has_pdb = True
    ending.stopped = [real_id(process, outside) for process in node.processes.values()]
    is_crashed = ending.is_at_call and simulation.printed is None
    return partial(prompt.serve, supervisor.for_lone_thread, is_crashed=is_crashed)


def _end_with_harness(*_: object) -> None:
    """A harness that was killed can end nothing, but its socket closes."""
    hung_up = select.poll()
    hung_up.register(0, select.POLLRDHUP)
    if hung_up.poll(0):
        os._exit(1)


def _check(supervisor: Supervisor) -> None:
    _end_with_harness()
    now_ns = supervisor.clock[NOW]
    began_ns = supervisor.began_ns
    with suppress(OSError):
        os.write(0, POSITION.pack(now_ns - START_NS, now_ns - began_ns if began_ns else 0))
    supervisor.check_progress()
    supervisor.check_time()


def _copy_files(folder: int) -> None:
    if not (log := Path(RUN, "runner.log")).stat().st_size:
        log.unlink()
    # Only the entries, so that the folder of a private run keeps its mode.
    if entries := sorted(map(str, Path(RUN).iterdir())):
        # The real folders are read-only here, except through a descriptor from before.
        command = ["/bin/cp", "-dR", "--preserve=mode,links", *entries, f"/proc/self/fd/{folder}/"]
        subprocess.run(command, pass_fds=[folder], check=True, capture_output=True)


def _reply(ending: SimulationEnd, run_pdb: Callable[[], None] | None = None) -> NoReturn:
    with suppress(OSError), open(0, "wb") as replies:
        pickle.dump(ending, replies)
        replies.flush()
        # The stopped processes end with this one, when the socket is closed.
        if ending.stopped and os.read(0, 1) and run_pdb:
            signal.signal(signal.SIGALRM, _end_with_harness)  # a command of pdb may never return
            signal.setitimer(signal.ITIMER_REAL, _CHECK_S, _CHECK_S)
            run_pdb()
    os._exit(0)
