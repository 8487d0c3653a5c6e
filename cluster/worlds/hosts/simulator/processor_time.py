"""Measures the real processor time that a simulation costs, divided into start-up, the supervisor
that traces the programs, the clients and the nodes.
"""

from __future__ import annotations

import os
import resource
from collections.abc import Iterable
from contextlib import suppress

from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.linux.abi import read_file

_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


class ProcessorTime:
    """Divides the time of a supervisor and its guests."""

    def __init__(self, clients: GuestNode, nodes: Iterable[GuestNode]) -> None:
        self._clients, self._nodes = clients, [*nodes]
        self._before_load: dict[str, float] = {}

    def begin_load(self) -> None:
        """Count all that was used so far as start-up."""
        self._before_load = self._used()

    def parts(self) -> dict[str, float]:
        """Return the seconds of each part. Ask before the guests are killed: the kernel does not
        keep the time of a process whose parent has not waited for it.
        """
        used = self._used()
        before = self._before_load or used
        since = {name: max(0.0, used[name] - before[name]) for name in used}
        return {"start-up": sum(before.values()), **since}

    def _used(self) -> dict[str, float]:
        own, ended = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
        return {
            "supervisor": sum(own[:2]),
            "clients": _living_s(self._clients),
            "nodes": sum(ended[:2]) + sum(map(_living_s, self._nodes)),
        }


def _living_s(node: GuestNode) -> float:
    """Return the time of a node's processes, and of the children that they have waited for."""
    ticks = 0
    for pid in node.processes:
        with suppress(OSError):  # it is ending
            status = read_file(f"/proc/{pid}/stat").rpartition(b")")[2].split()
            ticks += sum(map(int, status[11:15]))
    return ticks / _TICKS_PER_SECOND
