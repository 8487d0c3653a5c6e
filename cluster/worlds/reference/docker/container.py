"""One process of a reference node in its Docker container, from start to exit.

The container runs as long as the process. Signals are sent to the process directly, and its end is
seen directly: that takes microseconds, through the Docker daemon 20 to 200 ms. The exit code comes
from the kernel, or from the daemon if the kernel is too old.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.worlds.errors import UNKNOWN_EXIT, WorldFailed
from reprise.cluster.worlds.hosts.docker.waits import DAEMON_S
from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.reference.docker.exit_status import exit_code_of
from reprise.cluster.worlds.reference.processes.host import AwaitedProcess, ExitCallback

if TYPE_CHECKING:
    from docker.models.containers import Container


_EXIT_POLLS = 100
_EXIT_POLL_S = 0.001
"""The kernel has the exit code once the container's shim, the parent process, has read it.

That takes about a millisecond.
"""
_SIGNALLED = 128
"""Added to the signal's number in Docker's exit code of a killed process.

The first process of a container cannot kill itself with a signal, so it exits with such a code.
"""


class ContainerProcess(AwaitedProcess):
    """The process of a container that was just started.

    Implements `ProcessHandle`; create it in the event loop.
    """

    def __init__(self, container: Container, ended: ExitCallback) -> None:
        """`container` was started and reloaded.

        Raises WorldFailed if its process is not visible here.
        """
        self.pid = int(container.attrs["State"]["Pid"])
        super().__init__(ended)
        self._container = container
        self._finishing: asyncio.Task[None] | None = None
        self._descriptor = _open(self.pid, str(container.id))
        if self._descriptor < 0:
            self._finishing = asyncio.create_task(self._finish(time.monotonic_ns()))
        else:
            asyncio.get_running_loop().add_reader(self._descriptor, self._exited)

    async def signal(self, number: signal.Signals) -> None:
        """See `ProcessHandle`. Does nothing if the process has exited."""
        if self._descriptor >= 0:
            with contextlib.suppress(ProcessLookupError):
                linux_calls.pidfd_send_signal(self._descriptor, number)

    def _exited(self) -> None:
        asyncio.get_running_loop().remove_reader(self._descriptor)
        self._finishing = asyncio.create_task(self._finish(time.monotonic_ns()))

    async def _finish(self, ended_ns: int) -> None:
        code = await self._kernel_exit_code()
        if code is None:
            code = UNKNOWN_EXIT
            with contextlib.suppress(OSError):  # it has ended, even if the daemon does not say how
                status = await asyncio.to_thread(self._container.wait, timeout=DAEMON_S)
                code = int(status["StatusCode"])
        self._report_end(_SIGNALLED - code if code > _SIGNALLED else code, ended_ns)

    async def _kernel_exit_code(self) -> int | None:
        descriptor, self._descriptor = self._descriptor, -1
        if descriptor < 0:
            return None
        try:
            for _ in range(_EXIT_POLLS):
                code = exit_code_of(descriptor)
                if code is not None:
                    return code
                await asyncio.sleep(_EXIT_POLL_S)
        finally:
            os.close(descriptor)
        return None


def _open(pid: int, container: str) -> int:
    """Return a descriptor of process `pid`, or -1 if it has exited.

    Raises WorldFailed if that process is not in `container`.
    """
    if pid == 0:
        return -1
    try:
        descriptor = linux_calls.pidfd_open(pid)
    except ProcessLookupError:
        return -1
    try:
        groups = Path(f"/proc/{pid}/cgroup").read_text()
    except (FileNotFoundError, ProcessLookupError):
        os.close(descriptor)
        return -1
    if container in groups:
        return descriptor
    os.close(descriptor)
    raise WorldFailed(
        f"process {pid} should be the node, but is another process here: "
        "the harness must run in the same process namespace as the Docker daemon"
    )
