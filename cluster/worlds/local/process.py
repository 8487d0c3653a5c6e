"""One node as a process of this machine: start, signal, wait."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

import cluster
from cluster.worlds.process.host import ExitCallback

__all__ = ["NodeProcess"]


class NodeProcess:
    """A running ``python -m cluster.reference.node.main``, in its own process group so that Ctrl-C does not
    reach it.

    Implements `cluster.worlds.process.host.ProcessHandle`.
    """

    def __init__(
        self, config: Path, log: Path, ended: ExitCallback, environment: Mapping[str, str]
    ) -> None:
        """Start the process in the folder of `config`, with its output in `log`.

        `environment` is added to the environment of this process.
        """
        self.exit_code: int | None = None
        self._ended = ended
        root = str(Path(cluster.__file__).parent.parent)
        inherited = os.environ.get("PYTHONPATH")
        with log.open("ab") as output:
            self._popen = subprocess.Popen(
                [sys.executable, "-m", "cluster.reference.node.main", "--config", str(config)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=config.parent,
                env={
                    **os.environ,
                    "PYTHONPATH": f"{root}:{inherited}" if inherited else root,
                    **environment,
                },
                process_group=0,
            )
        self.pid = self._popen.pid
        self._has_ended = asyncio.Event()
        self._descriptor = os.pidfd_open(self.pid)
        asyncio.get_running_loop().add_reader(self._descriptor, self._exited)

    async def signal(self, number: signal.Signals) -> None:
        if self.exit_code is None:
            self._popen.send_signal(number)

    async def wait(self, timeout_s: float | None = None) -> int | None:
        try:
            await asyncio.wait_for(self._has_ended.wait(), timeout_s)
        except TimeoutError:
            return None
        return self.exit_code

    def destroy(self) -> None:
        """Kill the process without an event loop, when the harness itself ends."""
        if self.exit_code is None:
            self._popen.kill()
            self._popen.wait()

    def _exited(self) -> None:
        asyncio.get_running_loop().remove_reader(self._descriptor)
        os.close(self._descriptor)
        self.exit_code = self._popen.wait()
        self._ended(self.exit_code, time.monotonic_ns())
        self._has_ended.set()
