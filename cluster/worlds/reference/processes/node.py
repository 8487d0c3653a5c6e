"""The state of one node of the reference cluster that runs as a real process, across its restarts
(*incarnations*), and why its process ended.
"""

from __future__ import annotations

import asyncio
import signal
from pathlib import Path
from typing import Any

from reprise.cluster.reference.client import NodeConnection
from reprise.cluster.reference.node.replica import NodeHalted
from reprise.cluster.requests import CrashOrder
from reprise.cluster.worlds.log_tail import log_tail
from reprise.cluster.worlds.reference.processes.host import ProcessHandle


class NodeRecord:
    """One node: its folder, its process and what outlives that process."""

    def __init__(self, name: str, directory: Path) -> None:
        self.name = name
        self.directory = directory
        self.log = directory / "node.log"
        self.trace = directory / "trace.jsonl"
        self.launching = asyncio.Lock()
        """Held while a process is being started; to end that process, wait for this lock."""
        self.process: ProcessHandle | None = None
        self.intent = ""
        """Why the harness ended this process: kill, power, stop; ``""``: it did not."""
        self.paused = False
        self.served = False
        """Whether this process has served requests, so that it can be asked to stop."""
        self.log_start = 0
        """Offset in the log where this incarnation begins."""
        self.incarnation = 0
        self.changes: dict[str, Any] = {}
        """Configuration that differs from the other nodes'."""
        self.drift_ppm = 0
        """How much too fast the node's monotonic clock runs, in this and later incarnations."""
        self.orders: list[CrashOrder] = []
        """Crash orders given while the node was stopped; they hold from its next start on."""
        self.exit_code: int | None = None
        self.connection: NodeConnection | None = None
        """The world's own connection to the node."""

    def begin_incarnation(self) -> None:
        """Count the next incarnation and reset the state of the last one."""
        self.incarnation += 1
        self.exit_code = None
        self.intent = ""
        self.paused = False
        self.served = False
        self.log_start = self.log.stat().st_size if self.log.exists() else 0

    async def alive(self) -> ProcessHandle | None:
        """Return the node's process, or None if it is stopped.

        Wait for one that is being started.
        """
        async with self.launching:
            return self.process

    def last_output(self) -> str:
        """Return the last lines that this incarnation wrote to the log."""
        return log_tail(self.log, self.log_start)


def exit_cause(node: NodeRecord, exit_code: int, fired_action: str) -> tuple[str, str]:
    """Return why a process ended (as in `cluster.trace.Stopped`), and its last log line if that
    helps.

    `fired_action` is the action of the crash point that fired, or ``""``.
    """
    last_line = node.last_output().rpartition("\n")[2]
    if exit_code == NodeHalted.exit_code:
        return "halt", last_line
    if exit_code == -signal.SIGKILL:
        return node.intent or fired_action or "kill", ""
    if exit_code == 0 or (node.intent, exit_code) == ("stop", -signal.SIGTERM):
        return "stop", ""
    return "error", last_line
