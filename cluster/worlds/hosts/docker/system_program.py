"""Runs one program of a system under test in a Docker container of its own, which ends with it:
start, signals, output and exit code.

The container uses the network of another one, so that a host stays reachable while its program is
down: connections are refused then, as by a machine that is up.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reprise.cluster.worlds.errors import UNKNOWN_EXIT, WorldFailed
from reprise.cluster.worlds.hosts.docker.waits import DAEMON_S
from reprise.cluster.worlds.hosts.namespaces.process import members_of, process_space
from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.linux.dying import is_process_over

if TYPE_CHECKING:
    from docker.models.containers import Container


_SIGNALLED = 128
"""Added to the signal's number in Docker's exit code of a killed process."""
_LATE_S = 10.0
"""An exit that Docker tells later than this must not be taken for a kill that came meanwhile."""


class FollowedProgram:
    """Processes in the PID namespace `space` of a container, whose end a thread reports."""

    def __init__(self) -> None:
        self.pid = self.space = 0
        self._killed = False
        self._exit_code: int | None = None
        self._ended, self._ending = os.pipe2(os.O_CLOEXEC)

    def signal_all(self, number: signal.Signals) -> None:
        self._killed |= number == signal.SIGKILL
        reached: set[int] = set()
        while missed := {*self.members()} - reached:
            for pid in missed:
                self._send(pid, number)
            reached |= missed

    def members(self) -> list[int]:
        return members_of(self.space)

    def end(self) -> int:
        return os.dup(self._ended)

    def wait(self, timeout_s: float | None = None) -> int:
        if not _await_readable(self._ended, timeout_s):
            raise subprocess.TimeoutExpired("", timeout_s or 0)
        os.close(self._ended)
        assert self._exit_code is not None
        return self._exit_code

    def _report(self, exit_code: int) -> None:
        self._exit_code = exit_code
        os.close(self._ending)

    def _send(self, pid: int, number: int) -> None:
        """Signal a process of the container; another one that has its number now gets nothing."""
        with suppress(OSError):
            descriptor = linux_calls.pidfd_open(pid)
            try:
                if self.space and process_space(pid) == self.space:
                    linux_calls.pidfd_send_signal(descriptor, number)
            finally:
                os.close(descriptor)


class ContainerProgram(FollowedProgram):
    """Implements `cluster.worlds.hosts.namespaces.process.RunningProgram`."""

    def __init__(self, container: Container, log: Path, *, is_kept: bool = False) -> None:
        """Start a container; its output goes to `log`. Raises WorldFailed.

        One that `is_kept` can be started again after `await_container`.
        """
        from docker.errors import APIError  # noqa: PLC0415 - an extra

        self.container, self._is_kept = container, is_kept
        output = container.attach(stream=True)
        try:
            container.start()
        except APIError as error:
            container.remove(force=True, v=True)
            program, image = container.attrs["Path"], container.attrs["Config"]["Image"]
            raise WorldFailed(
                f"{program} does not start in the image {image}: {error.explanation}"
            ) from None
        super().__init__()
        container.reload()
        self.pid = int(container.attrs["State"]["Pid"])
        self._first = _descriptor_of(self.pid)
        self.space = _space_of(self.pid, str(container.id))
        copying = copy_output(output, log)
        self._follower = threading.Thread(target=self._follow, args=(copying,), daemon=True)
        self._follower.start()

    def kill(self) -> None:
        """See `RunningProgram`. The kernel ends all processes with the first."""
        self._killed = True
        self._send(self.pid, signal.SIGKILL)

    def has_ended(self) -> bool:
        """Return whether its first process is gone or exiting, which the daemon tells only later.

        An exiting one waits for all others in its container, but its exit code is already set.
        """
        is_gone = not self.space or process_space(self.pid) != self.space
        return is_gone or (not self._killed and is_process_over(self.pid))

    def signal_command(self, number: int) -> None:
        """Send a signal to the first process alone."""
        self._send(self.pid, number)

    def await_container(self) -> None:
        """Wait until the daemon too has seen the end of the program."""
        self._follower.join(DAEMON_S)
        self.container.wait(timeout=DAEMON_S)

    def _follow(self, copying: threading.Thread) -> None:
        """Wait for the end of the program and of its output; then remove the container.

        The end of a killed program is reported at once: the daemon needs some tenths of a second.
        """
        if self._first >= 0:
            _await_readable(self._first)
        code: int = -signal.SIGKILL
        if not self._killed:
            code, late_s = UNKNOWN_EXIT, time.monotonic() + _LATE_S
            copying.join(DAEMON_S)
            with suppress(Exception):  # the end of the run has removed the container
                status = int(self.container.wait(timeout=DAEMON_S)["StatusCode"])
                if not self._killed or time.monotonic() < late_s:
                    code = _SIGNALLED - status if status > _SIGNALLED else status
        self._report(code)
        copying.join(DAEMON_S)
        if self._first >= 0:
            os.close(self._first)
        if not self._is_kept:
            with suppress(Exception):
                self.container.remove(force=True, v=True)


def copy_output(output: Any, log: Path) -> threading.Thread:
    """Return a running thread that appends a stream of the daemon to `log` until it has ended."""
    copying = threading.Thread(target=_copy, args=(output, log), daemon=True)
    copying.start()
    return copying


def _copy(output: Any, log: Path) -> None:
    with suppress(OSError), log.open("ab", buffering=0) as file:
        for piece in output:
            file.write(piece)
    output._response.close()  # noqa: SLF001 - `output.close` leaves the socket half open


def _await_readable(descriptor: int, timeout_s: float | None = None) -> bool:
    """Return whether `descriptor` could be read before the timeout."""
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(None if timeout_s is None else timeout_s * 1000))


def _descriptor_of(pid: int) -> int:
    """Return a descriptor of the first process of a container; -1: it has ended."""
    try:
        return linux_calls.pidfd_open(pid) if pid else -1
    except ProcessLookupError:
        return -1


def _space_of(pid: int, container: str) -> int:
    """Return the PID namespace of a container's first process; 0: it has ended.

    Raises WorldFailed if process `pid` is not in the container.
    """
    space = process_space(pid)
    try:
        groups = Path(f"/proc/{pid}/cgroup").read_text()
    except OSError:
        return 0
    if container not in groups or space == process_space(os.getpid()):
        raise WorldFailed(
            f"process {pid} should be in the container, but is another process here: "
            "the harness must run in the same process namespace as the Docker daemon"
        )
    return space
