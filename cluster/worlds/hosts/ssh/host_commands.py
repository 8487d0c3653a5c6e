"""The commands with which the harness examines a remote host: its clock, the faults that it can
make, and the addresses that it reaches. Reprise's agent on that host carries them out.
"""

from __future__ import annotations

import asyncio
import os
import time
from pathlib import Path

from reprise.cluster.worlds.hosts.ssh.abilities import missing_abilities
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    HostAbilities,
)

_REACH_TIMEOUT_S = 3.0


class HostCommands:
    """Arguments and results can be encoded as MessagePack."""

    NAMES: tuple[str, ...] = ("examine", "reach", "read_clock")

    async def read_clock(self) -> int:
        """Return CLOCK_MONOTONIC of this host. Each call also renews the lease."""
        return time.monotonic_ns()

    async def examine(self) -> HostAbilities:
        """Return what this host can do. Changes nothing, but may build a library."""
        return HostAbilities(
            boot=boot(),
            client=os.environ.get("SSH_CONNECTION", "").partition(" ")[0],
            missing=await asyncio.to_thread(missing_abilities),
        )

    async def reach(self, addresses: list[tuple[str, int]]) -> list[str]:
        """Try to connect to `addresses`; return those that cannot be reached, with the reason.

        Until the nodes start, their agents listen there.
        """
        problems = await asyncio.gather(*(_unreached(host, port) for host, port in addresses))
        return [problem for problem in problems if problem]


def boot() -> str:
    """Return an id of this machine's monotonic clock.

    It consists of the boot id and the time namespace, if there is one.
    """
    namespace = Path("/proc/self/ns/time")
    clocks = str(namespace.readlink()) if namespace.is_symlink() else ""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip() + clocks


async def _unreached(host: str, port: int) -> str:
    try:
        async with asyncio.timeout(_REACH_TIMEOUT_S):
            _, writer = await asyncio.open_connection(host, port)
    except (OSError, TimeoutError) as error:
        return f"{host}:{port} ({str(error) or 'no answer'})"
    writer.close()
    return ""
