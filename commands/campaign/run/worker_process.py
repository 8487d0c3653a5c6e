"""A process that makes calls for `commands.campaign.run.executor`, and ends with its parent.

A `ProcessPoolExecutor` does not do: when one of its workers dies, the results of all others are
lost, and it cannot kill a single worker that hangs.
"""

from __future__ import annotations

import multiprocessing
import os
import pickle
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from ctypes import c_bool
from multiprocessing.connection import Connection
from multiprocessing.sharedctypes import RawValue
from pathlib import Path
from typing import Any, Final
from weakref import WeakSet

from reprise.cluster.python_path import hidden_python_path
from reprise.cluster.worlds.disks.mounted.mount_table import ending_disks_of
from reprise.commands.campaign.project.extensions import registered_files, reload
from reprise.commands.campaign.run.cutting_off import STOP_FLAG
from reprise.commands.campaign.run.interrupts import deferring_interrupts
from reprise.commands.campaign.run.process_note import ProcessNote, writing_note
from reprise.commands.campaign.run.sign_of_life import PROGRESS_THREAD
from reprise.harness.errors import HarnessError, RunFailed

_CLEANUP_S: Final = 20.0
"""How long a run whose parent is gone may take to undo its faults."""
_EXIT_S: Final = 0.25
_KILLED_S: Final = 2.0
"""Even a killed process can hang in the kernel; then it is left behind."""
_TEMPORARY_FOLDER_BYTES: Final = 71
"""Below a longer name, the path of the fork server's socket is too long for macOS or Linux."""
_parent_ends: WeakSet[Connection] = WeakSet()
"""A forked worker closes its copies of these, or no worker would see that the parent is gone."""


class WorkerDied(RunFailed):
    """A worker process ended in the middle of a call."""

    exit_code = 0


def _start_method(*, may_fork: bool) -> str:
    # A fork server imports Reprise once more, which takes as long as a short simulated run.
    if may_fork and is_safe_to_fork():
        return "fork"
    return "forkserver" if len(tempfile.gettempdirb()) <= _TEMPORARY_FOLDER_BYTES else "spawn"


class WorkerProcess:
    """The parent's side of a worker, which makes one call at a time."""

    def __init__(self, preload: Sequence[str], *, may_fork: bool) -> None:
        context: Any = multiprocessing.get_context(_start_method(may_fork=may_fork))
        context.set_forkserver_preload([*preload])
        self.connection, theirs = multiprocessing.Pipe()
        _parent_ends.add(self.connection)
        self.note = ProcessNote()
        self.stop_flag = RawValue(c_bool)
        """Set it to ask the call that is under way to end."""
        # The fork server may be older than the user's files and this environment.
        given = (theirs, self.stop_flag, registered_files(), dict(os.environ), self.note.path)
        self._process = context.Process(target=_serve, args=given)
        with theirs, hidden_python_path():
            self._process.start()

    def send(self, call: Callable[[], Any]) -> None:
        """Start `call`."""
        self.stop_flag.value = False
        with suppress(ConnectionError):  # `receive` reports that the worker is dead
            self.connection.send(call)

    def receive(self) -> tuple[Any, BaseException | None]:
        """Wait for the call, and return its value and its error."""
        try:
            value, error = self.connection.recv()
        except (EOFError, OSError):
            self._process.join(_EXIT_S)
            value, error = None, WorkerDied("a worker process died")
            error.exit_code = self._process.exitcode or 0
        return value, error

    def kill(self) -> None:
        """End the process. Its note can still be read."""
        # `Process.kill` does nothing once a signal to our group has ended the fork server: all
        # its children then seem to have exited with 255.
        if self._process.pid and self._process.exitcode in (None, 255):
            # A process that waits for a stuck disk ends only with that.
            with ending_disks_of(self._process.pid), suppress(ProcessLookupError):
                os.kill(self._process.pid, signal.SIGKILL)
        self._process.join(_KILLED_S)
        self.connection.close()


def is_safe_to_fork() -> bool:
    """Return whether no other thread may hold a lock that a worker needs. Those that show progress
    lock only the output streams, which a worker opens anew.
    """
    harmless = sum(thread.name == PROGRESS_THREAD for thread in threading.enumerate())
    # Unlike `threading`, /proc also knows the threads of compiled libraries.
    return len([*Path("/proc/self/task").glob("*")]) == 1 + harmless


def _serve(
    connection: Connection, stop_flag: c_bool, files: Any, environment: dict[str, str], note: str
) -> None:
    # Ctrl-C and `timeout` signal a whole group, but the parent decides how runs end.
    os.setpgid(0, 0)
    for inherited in _parent_ends:
        inherited.close()
    with suppress(OSError):  # they may be closed
        sys.stdout = os.fdopen(1, "w", buffering=1, errors="replace", closefd=False)
        sys.stderr = os.fdopen(2, "w", buffering=1, errors="replace", closefd=False)
    os.environ.clear()
    os.environ.update(environment)
    STOP_FLAG.set(stop_flag)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    end_with_parent(cleanup_s=_CLEANUP_S)
    with deferring_interrupts(), writing_note(note), suppress(EOFError, OSError, KeyboardInterrupt):
        while request := connection.recv_bytes():
            try:
                if files:
                    reload(*files)
                    files = None
                reply = pickle.dumps((pickle.loads(request)(), None))  # noqa: S301 - from the parent
            except BaseException as error:  # noqa: BLE001 - the parent handles it
                reply = _pickled_error(error)
            connection.send_bytes(reply)
    os._exit(0)  # Python would wait for the threads of a client


def _pickled_error(error: BaseException) -> bytes:
    if not isinstance(error, HarnessError):  # a defect, whose traceback pickle would leave out
        error.add_note("".join(traceback.format_exception(error)))
    try:
        reply = pickle.dumps((None, error))
        pickle.loads(reply)  # noqa: S301 - made here
    except Exception:  # noqa: BLE001 - the exception of a user may hold anything
        return pickle.dumps((None, RunFailed(f"{type(error).__name__}: {error}")))
    return reply


def end_with_parent(cleanup_s: float = 0.0) -> None:
    """Let this process exit when its parent does, even if that was killed. With `cleanup_s` it is
    interrupted first, and has so long to end by itself.
    """

    def watch() -> None:
        if (parent := multiprocessing.parent_process()) is not None:
            parent.join()
            if cleanup_s:
                os.kill(os.getpid(), signal.SIGINT)
                time.sleep(cleanup_s)
            os._exit(1)

    threading.Thread(target=watch, daemon=True).start()
