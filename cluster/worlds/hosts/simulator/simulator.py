"""The harness's entry point to the deterministic simulator of unmodified programs.

`simulate` sends a request to a fork server (`server`), and waits for the result. Each thread keeps
one such server, which ends with the process.
"""

from __future__ import annotations

import atexit
import ctypes
import os
import pickle
import select
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from reprise.cluster.python_path import IMPORT_FOLDER
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.simulator.armed_calls import ARMED_CALL, ArmedCall
from reprise.cluster.worlds.hosts.simulator.python_prompt.prompt import PromptText
from reprise.cluster.worlds.hosts.simulator.server import POSITION, SimulationEnd
from reprise.cluster.worlds.hosts.simulator.supervisor import Simulation
from reprise.cluster.worlds.hosts.simulator.system_calls import PERSONALITY
from reprise.cluster.worlds.look import Look
from reprise.cluster.worlds.platforms import IN_A_CONTAINER, no_simulator, require_simulator

_INTERRUPT_S, _END_TIMEOUT_S = 0.1, 3.0
_ENVIRONMENT = {
    "PYTHONHASHSEED": "0",
    "PYTHONPATH": str(IMPORT_FOLDER),
    "OPENBLAS_NUM_THREADS": "1",
    "GLIBC_TUNABLES": "glibc.pthread.rseq=0",  # the threads of the runner cannot have it
    "LANG": "C.UTF-8",
    "TZ": "UTC",
    **{name: value for name, value in os.environ.items() if name == "LD_LIBRARY_PATH"},
}
_RUN_MODULE = (
    "import gc, runpy, sys; gc.disable(); "
    "runpy.run_module(sys.argv.pop(1), run_name='__main__', alter_sys=True)"
)
"""Like ``python -m``, without looking for garbage among the modules while they are loaded."""
_own = threading.local()


class _Server:
    """A running server. `module`, which arguments may follow, calls `serve` when it is run."""

    def __init__(self, module: str) -> None:
        self.module = module
        self.owner = os.getpid()
        self.socket, theirs = socket.socketpair()
        # Children inherit this. Programs order by addresses and hash them, so those must repeat.
        personality = ctypes.CDLL(None).personality
        before = personality(PERSONALITY)
        if before < 0:
            raise no_simulator(f"it may not fix addresses; {IN_A_CONTAINER}")
        try:
            with theirs:
                self._process = subprocess.Popen(
                    [sys.executable, "-P", "-c", _RUN_MODULE, *module.split()],
                    stdin=theirs.fileno(),
                    stdout=subprocess.DEVNULL,
                    env=_ENVIRONMENT,
                    cwd="/",
                    start_new_session=True,
                )
        finally:
            personality(before)
        atexit.register(self.close)

    def close(self, *, at_once: bool = False) -> None:
        """End the server, and `at_once` also the simulation that it is making."""
        atexit.unregister(self.close)
        self.socket.close()
        # A fork of the harness has inherited the server, but must not end it.
        if self.owner == os.getpid():
            # A debugger that is still attached keeps the dead guests, and so their supervisor.
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(0 if at_once else _END_TIMEOUT_S)
            self._process.kill()
            self._process.wait()


class PdbConnection:
    """The harness's side of `python_prompt`."""

    def __init__(self, supervisor: socket.socket) -> None:
        self._supervisor = supervisor

    def texts(self) -> Iterator[PromptText]:
        """Start pdb, and yield what it says up to its last words. Raises WorldFailed."""
        text = PromptText("prints")
        try:
            self._supervisor.sendall(b"\1")
            with self._supervisor.makefile("rb") as messages:
                while text.kind in ("prints", "asks"):
                    yield (text := pickle.load(messages))  # noqa: S301 - from our server
        except (OSError, EOFError, pickle.UnpicklingError) as error:
            raise WorldFailed(f"the simulator has ended while pdb ran ({error})") from None

    def send(self, line: str) -> None:
        """Answer a text that asks."""
        with suppress(OSError):  # `texts` tells
            self._supervisor.sendall(os.fsencode(f"{line}\n"))


def simulate(
    module: str,
    simulation: Simulation,
    interrupt: Callable[[], None] | None = None,
    progress: Callable[[int, int], None] | None = None,
    at_crash: Callable[[ArmedCall], None] | None = None,
    *,
    at_look: Callable[[Look], None] | None = None,
) -> SimulationEnd:
    """Make a simulation whose runner is that of `module`. Raises WorldMissing and WorldFailed.

    `interrupt` is called now and then, and may raise to end the simulation. So is `progress`, with
    the nanoseconds since the simulation and since its load began (0: it has not). `at_crash` may
    look at each thread that has reached an armed crash, and `at_look` at nodes that may be stuck.
    """
    require_simulator()
    simulation = replace(simulation, shows_armed_calls=bool(at_crash), shows_nodes=bool(at_look))
    # It is put back only after an answer: the late one of another run would be taken for ours.
    server: _Server | None = vars(_own).pop("server", None)
    if server is not None and (server.module, server.owner) != (module, os.getpid()):
        server.close()
        server = None
    server = server or _Server(module)
    try:
        ending = _ask(
            server.socket, simulation, interrupt, progress, {ArmedCall: at_crash, Look: at_look}
        )
        if ending.error is not None:
            raise ending.error  # noqa: TRY301 - the server may not be fit for another
    except BaseException:
        server.close(at_once=True)
        raise
    if ending.stopped:
        ending.release, ending.connection = server.close, server.socket
    else:
        _own.server = server
    return ending


def try_simulator() -> None:
    """Simulate a small program. Raises WorldMissing and WorldFailed."""
    path = os.getenv("PATH", os.defpath)
    simulation = Simulation(
        task=path.encode(), nodes=("n1",), seed=0, named=f"{path} {__file__} {sys.base_prefix}"
    )
    if obstacle := simulate(__package__ or "", simulation).obstacle:
        raise no_simulator(obstacle)


def _ask(
    server: socket.socket,
    simulation: Simulation,
    interrupt: Callable[[], None] | None,
    progress: Callable[[int, int], None] | None,
    viewers: Mapping[type, Any],
) -> SimulationEnd:
    try:
        server.sendall(bytes([bool(simulation.calls)]) + pickle.dumps(simulation))
        while True:
            if select.select([server], [], [], _INTERRUPT_S)[0]:
                kind = server.recv(1, socket.MSG_PEEK)
                if kind == ARMED_CALL:
                    with server.makefile("rb") as message:
                        message.read(len(ARMED_CALL))
                        shown = pickle.load(message)  # noqa: S301 - from our server
                    viewers[type(shown)](shown)
                    server.sendall(ARMED_CALL)
                    continue
                if kind != b"\0":
                    break
                position = POSITION.unpack(server.recv(POSITION.size, socket.MSG_WAITALL))
                if progress is not None:
                    progress(*position)
            if interrupt is not None:
                interrupt()
        with server.makefile("rb") as replies:
            ending: SimulationEnd = pickle.load(replies)  # noqa: S301 - from our server
    except (OSError, EOFError, pickle.UnpicklingError) as error:
        raise WorldFailed(f"the simulator has ended without a result ({error})") from None
    return ending
