"""Runs a node's program in Linux namespaces of its own: start, signals, exit code.

Each program has its own PID, mount, host name and IPC namespace (`first` makes them) and the
network namespace of its host. It ends with the harness.
"""

from __future__ import annotations

import marshal
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import IO, TYPE_CHECKING, Protocol

from reprise.cluster.worlds.hosts.namespaces.namespaces import NetworkNamespace
from reprise.cluster.worlds.linux import linux_calls

if TYPE_CHECKING:
    from reprise.cluster.worlds.hosts.namespaces.first import Order


_FIRST = Path(__file__).with_name("first.py")


class RunningProgram(Protocol):
    """A program with all its processes. Methods block for some ms at most, unless they wait."""

    pid: int

    def kill(self) -> None:
        """Kill all processes; `wait` returns when they have ended."""

    def signal_all(self, number: signal.Signals) -> None:
        """Send a signal to all processes."""

    def members(self) -> list[int]:
        """Return the ids of the processes."""

    def end(self) -> int:
        """Return a new file descriptor that is readable once all processes have ended."""

    def wait(self, timeout_s: float | None = None) -> int:
        """Wait until all processes have ended; return the exit code, -9 if killed from outside.

        Raises subprocess.TimeoutExpired. Call it once.
        """


class IsolatedProgram:
    """A `RunningProgram` in namespaces of its own."""

    def __init__(
        self,
        order: Order,
        network: NetworkNamespace | None,
        log: IO[bytes],
        before: Callable[[int], None] | None = None,
    ) -> None:
        """Start it in `network` (None: ours); its output goes to `log`.

        `before` gets `pid` while that process has no children yet.
        """
        with nullcontext() if network is None else network.entered():
            self._popen = subprocess.Popen(
                [sys.executable, "-IS", str(_FIRST), order["host"], *order["command"]],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,
                pass_fds=[order["calls"]] if "calls" in order else [],
            )
        assert self._popen.stdin is not None
        assert self._popen.stdout is not None
        self._input, self._output = self._popen.stdin, self._popen.stdout
        self._asking = threading.Lock()
        self._first_pid = 0
        """Process 1 of the namespace, as we see it; 0: not known yet."""
        self._first = -1
        """A descriptor of it; -1: it has ended."""
        try:
            if before is not None:
                before(self._popen.pid)
        except BaseException:
            self._popen.communicate()  # without an order it ends
            raise
        self._write(marshal.dumps(dict(order)).hex())
        self.pid = self._popen.pid
        """The process that exits when everything of the program has ended."""

    def kill(self) -> None:
        with self._asking:
            self._meet_first()
            if self._first >= 0:
                with suppress(ProcessLookupError):
                    linux_calls.pidfd_send_signal(self._first, signal.SIGKILL)

    def signal_all(self, number: signal.Signals) -> None:
        self._ask(number)

    def signal_command(self, number: int) -> None:
        """Send a signal only to the process that was started."""
        self._ask(-number)

    def first_pid(self) -> int:
        """Return process 1 of its namespaces, once these are complete; -1 if it has ended."""
        with self._asking:
            self._meet_first()
            return self._first_pid if self._first >= 0 else -1

    def _ask(self, number: int) -> None:
        with self._asking:
            self._meet_first()
            if self._first >= 0:
                self._write(str(int(number)))
                self._output.readline()

    def members(self) -> list[int]:
        with self._asking:
            self._meet_first()
        if self._first < 0:
            return []
        space = process_space(self._first_pid)
        return [pid for pid in members_of(space) if pid != self._first_pid]

    def end(self) -> int:
        return linux_calls.pidfd_open(self.pid)

    def wait(self, timeout_s: float | None = None) -> int:
        """Wait until all processes have ended; return the exit code of the program.

        -9 if it was killed from outside. Raises subprocess.TimeoutExpired. Call it once.
        """
        self._popen.wait(timeout_s)
        with self._asking:
            self._meet_first()
            if self._first >= 0:
                os.close(self._first)
                self._first = -1
            code = self._output.read().strip()
            with suppress(BrokenPipeError):  # a signal that came too late is still in its buffer
                self._input.close()
            self._output.close()
        return int(code) if code else -signal.SIGKILL

    def _meet_first(self) -> None:
        """Read the id of process 1, which it says when it begins."""
        if self._first_pid == 0:
            self._first_pid = int(self._output.readline() or -1)
            if self._first_pid > 0:
                with suppress(ProcessLookupError):
                    self._first = linux_calls.pidfd_open(self._first_pid)

    def _write(self, line: str) -> None:
        with suppress(BrokenPipeError):
            self._input.write(f"{line}\n".encode())
            self._input.flush()


def process_space(pid: int) -> int:
    """Return the number of the PID namespace of a process; 0: the process has ended."""
    try:
        return os.stat(f"/proc/{pid}/ns/pid").st_ino  # noqa: PTH116 - hundreds
    except OSError:
        return 0


def members_of(space: int) -> list[int]:
    """Return the processes in the PID namespace `space`."""
    if space == 0:
        return []
    pids = map(int, filter(str.isdigit, os.listdir("/proc")))  # noqa: PTH208
    return [pid for pid in pids if process_space(pid) == space]
