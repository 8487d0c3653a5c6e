"""The interfaces between `ProcessWorld`, which runs the reference cluster as real processes, and
where its nodes run: on this machine, in containers or on remote hosts.

A `Site` provides the hosts of a whole cluster, a `Host` runs one node, and a `ProcessHandle` is one
process of a node. They start, signal and wait; the world decides when. While a node runs, its log
and trace must appear in its folder of the run, where the world reads them.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Protocol

from reprise.cluster.reference.node.process_config import Address, ProcessConfig
from reprise.cluster.worlds.real_time.event_loop import is_set_within

ExitCallback = Callable[[int, int], None]
"""Called once in the event loop when a process has ended, with exit code (-9: killed by signal 9)
and CLOCK_MONOTONIC time."""


class ProcessHandle(Protocol):
    """One process of a node."""

    pid: int
    exit_code: int | None
    """None while the process runs."""

    async def signal(self, number: signal.Signals) -> None:
        """Send a signal; do nothing if the process has ended."""

    async def wait(self, timeout_s: float | None = None) -> int | None:
        """Wait until the process has ended and its `ExitCallback` was called.

        Return the exit code, or None after the timeout.
        """


class AwaitedProcess:
    """The part of a `ProcessHandle` that is the same everywhere: its end, and the wait for it."""

    def __init__(self, ended: ExitCallback) -> None:
        self.exit_code: int | None = None
        self._ended = ended
        self._finished = asyncio.Event()

    async def wait(self, timeout_s: float | None = None) -> int | None:
        return self.exit_code if await is_set_within(self._finished, timeout_s) else None

    def _report_end(self, exit_code: int, ended_ns: int) -> None:
        self.exit_code = exit_code
        self._ended(exit_code, ended_ns)
        self._finished.set()


class Host(Protocol):
    """Where one node runs."""

    address: Address
    """Where the node listens, for peers and clients."""
    home: str
    """The node's folder as the node sees it."""
    parent: int
    """The node ends when this process ends (see `ProcessConfig.parent`)."""

    async def start(self, config: ProcessConfig, ended: ExitCallback) -> ProcessHandle:
        """Start the node, which must not be running. Raises WorldFailed."""

    async def lose_power(self) -> None:
        """Discard the unsynced data of the stopped node's disk."""

    async def dump(self) -> dict[str, Any]:
        """Return the disk content of the stopped node, without recovery."""


class Site(Protocol):
    """Where a cluster runs: the hosts of all its nodes."""

    async def open(self, cluster: str, folders: Mapping[str, Path]) -> Mapping[str, Host]:
        """Remove leftovers of earlier runs and create a host for each node.

        `cluster` names this run; `folders`, one for each node, exist already. Raises WorldFailed.
        """

    def close(self) -> None:
        """Kill every process and release all resources.

        Can be called in any state and repeatedly.
        """
