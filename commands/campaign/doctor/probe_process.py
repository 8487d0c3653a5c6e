"""Run the *probes* of ``reprise doctor``, each of which tries one feature of this machine. A probe
that fails, crashes or hangs ends only itself, and leaves nothing behind.

Each probe has two processes. The worker calls it. The supervisor ends the worker when its time is
up or the command has ended, even by SIGKILL, and then removes its processes, mounts and files.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Final

import msgspec

from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.linux.orphans import adopt_orphans, children, kill_children
from reprise.cluster.worlds.platforms import linux_obstacle
from reprise.commands.campaign.run.cleanup import clean_up_killed_runs
from reprise.commands.campaign.run.world_errors import remedies_for
from reprise.harness.errors import HarnessError

GRACE_S = 10.0
"""How long a worker may take to undo its work after SIGTERM."""
_TIMEOUT_S: Final = 60.0
_SIDE_BY_SIDE_MAX: Final = 4
_INTERRUPTS: Final = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}
_FORK: Final = multiprocessing.get_context("fork")


class MachineProbe(msgspec.Struct, frozen=True):
    """One feature of this machine to try."""

    call: Callable[[Path], str]
    """Gets an empty folder. Returns what works, or raises WorldFailed."""
    timeout_s: float | None = None
    """None: by the machine's speed."""


class ProbeOutcome(msgspec.Struct, frozen=True):
    """What a probe has shown."""

    works: bool
    detail: str
    remedy: str = ""


def run_probes(probes: Mapping[str, MachineProbe]) -> dict[str, ProbeOutcome]:
    """Run `probes`, a few at a time, and return their outcomes by name."""
    waiting = list(probes)
    running: dict[Connection, str] = {}
    supervisors: list[BaseProcess] = []
    outcomes = {}
    side_by_side = max(1, _SIDE_BY_SIDE_MAX // slowness())  # their short runs must not starve
    try:
        while waiting or running:
            while waiting and len(running) < side_by_side:
                name = waiting.pop(0)
                ours, theirs = _FORK.Pipe()
                running[ours] = name
                supervisor = _FORK.Process(target=_supervise, args=(probes[name], theirs, running))
                before = signal.pthread_sigmask(signal.SIG_BLOCK, _INTERRUPTS)
                try:
                    supervisor.start()  # it keeps these signals blocked
                    supervisors.append(supervisor)
                finally:
                    theirs.close()
                    signal.pthread_sigmask(signal.SIG_SETMASK, before)
            ready = wait(running)
            for connection in [connection for connection in running if connection in ready]:
                with connection:
                    outcomes[running.pop(connection)] = _receive(connection)
    finally:
        for connection in running:
            connection.close()
        for started in supervisors:
            started.join()
    return outcomes


def _receive(connection: Connection) -> ProbeOutcome:
    try:
        outcome: ProbeOutcome = connection.recv()
    except EOFError:
        return ProbeOutcome(False, "the probe has crashed")
    return outcome


def _supervise(
    probe: MachineProbe, command: Connection, inherited: Mapping[Connection, str]
) -> None:
    """Send the outcome of `probe` to `command`; give up when that closes its end."""
    os.setsid()
    for connection in inherited:
        connection.close()
    try:
        with tempfile.TemporaryDirectory(
            prefix="reprise-doctor-", ignore_cleanup_errors=True
        ) as folder:
            outcome = _watch_worker(probe, Path(folder), command)
    except OSError as error:
        outcome = _failure(error)
    with suppress(ConnectionError):
        command.send(outcome)


def _watch_worker(probe: MachineProbe, folder: Path, command: Connection) -> ProbeOutcome:
    os.environ["TMPDIR"] = tempfile.tempdir = str(folder)
    is_linux = not linux_obstacle()
    if is_linux:
        adopt_orphans()
    ours, theirs = _FORK.Pipe()
    worker = _FORK.Process(target=_work, args=(probe, folder, theirs))
    worker.start()
    theirs.close()
    timeout_s = probe.timeout_s or _TIMEOUT_S * slowness()
    if ours in wait([ours, command], timeout_s):
        outcome = _receive(ours)
    else:
        outcome = ProbeOutcome(False, f"the probe has not ended within {timeout_s:g} s")
        worker.terminate()
        worker.join(GRACE_S)
    if not is_linux:
        worker.kill()
    else:
        _kill_below(os.getpid())
        kill_children()
        with suppress(WorldFailed, OSError):  # the next run tries again
            clean_up_killed_runs(containers=False)
    return outcome


def _kill_below(parent: int) -> None:
    """Kill without waiting: a process in a call to a stuck disk ends only after that daemon."""
    for pid, _command in children(of=parent):
        _kill_below(pid)
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal.SIGKILL)


def _work(probe: MachineProbe, folder: Path, supervisor: Connection) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _INTERRUPTS)
        try:
            outcome = ProbeOutcome(True, probe.call(folder))
        except Exception as error:  # noqa: BLE001 - whatever it is, the other probes go on
            outcome = _failure(error)
        supervisor.send(outcome)
    os._exit(0)  # without waiting for threads that the probe has left


def _failure(error: Exception) -> ProbeOutcome:
    detail = " ".join(str(error).split())
    if not isinstance(error, WorldFailed | HarnessError):
        detail = f"{type(error).__name__}: {detail}"
    return ProbeOutcome(
        False, detail, remedies_for(error) if isinstance(error, WorldMissing) else ""
    )
