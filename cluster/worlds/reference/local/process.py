"""One node of the reference cluster as a process of this machine: start, signal, wait."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from reprise.cluster import reference
from reprise.cluster.python_path import module_path
from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.reference.processes.host import AwaitedProcess, ExitCallback

_KILLED_S = 5.0


class NodeProcess(AwaitedProcess):
    """A node's process, in its own process group so that Ctrl-C does not reach it.

    Implements `cluster.worlds.reference.processes.host.ProcessHandle`.
    """

    def __init__(
        self, config: Path, log: Path, ended: ExitCallback, environment: Mapping[str, str]
    ) -> None:
        """Start the process in the folder of `config`, with its output in `log`.

        `environment` is added to the environment of this process.
        """
        super().__init__(ended)
        with log.open("ab") as output:
            self._popen = subprocess.Popen(
                [
                    sys.executable,
                    "-m",
                    "reprise.cluster.reference.node.main",
                    "--config",
                    str(config),
                ],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=config.parent,
                env={**os.environ, "PYTHONPATH": module_path(reference), **environment},
                process_group=0,
            )
        self.pid = self._popen.pid
        self._descriptor = linux_calls.pidfd_open(self.pid)
        asyncio.get_running_loop().add_reader(self._descriptor, self._exited)

    async def signal(self, number: signal.Signals) -> None:
        if self.exit_code is None:
            self._popen.send_signal(number)

    def destroy(self) -> None:
        """Kill the process without an event loop, when the harness itself ends."""
        if self.exit_code is None:
            self._popen.kill()
            with suppress(subprocess.TimeoutExpired):  # it hangs in its disk, which ends next
                self._popen.wait(_KILLED_S)

    def _exited(self) -> None:
        asyncio.get_running_loop().remove_reader(self._descriptor)
        os.close(self._descriptor)
        self._report_end(self._popen.wait(), time.monotonic_ns())
