"""The world `docker`: nodes in containers on a private network, with faults made from the host.

`cluster.worlds.reference.processes.world` has the faults of processes. This module adds network
faults, which the kernel applies between the containers without the nodes' help. Only the run folder
is left at the end; containers of a killed harness are found by their labels and removed at the next
start.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.process_config import LinkCuts
from reprise.cluster.trace import LIMIT_LIFTED
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.limits import GroupLimits, group_of
from reprise.cluster.worlds.network.faults import HostNetwork
from reprise.cluster.worlds.reference.docker.client_connection import ContainerConnection
from reprise.cluster.worlds.reference.docker.image import USER_ID
from reprise.cluster.worlds.reference.docker.site import DockerSite
from reprise.cluster.worlds.reference.processes.host import ProcessHandle
from reprise.cluster.worlds.reference.processes.same_host import (
    DisksAndClocks,
    SameHostOptions,
    SameHostWorld,
)
from reprise.cluster.worlds.reference.processes.world import ProcessOptions
from reprise.cluster.worlds.world import Limits, LinkFault


class DockerOptions(SameHostOptions, frozen=True, kw_only=True):
    """Options of the world `docker`."""

    image: str
    """The tag of a node image (`cluster.worlds.reference.docker.image`)."""
    seed: int = 0
    """Decides what happens to packets on bad links."""


class DockerWorld(SameHostWorld):
    """Implements `LinkFaults`, `ClientFaults` and `ResourceFaults`, besides those of
    `SameHostWorld`.
    """

    name = "docker"

    def __init__(
        self, nodes: Sequence[str], *, directory: Path, config: NodeConfig, options: DockerOptions
    ) -> None:
        surroundings = DisksAndClocks(options, owner=(USER_ID, USER_ID))
        self._docker = DockerSite(options.image, options.seed, surroundings)
        self._groups: dict[str, GroupLimits] = {}
        self._network_lock = asyncio.Lock()
        super().__init__(
            nodes,
            directory=directory,
            config=config,
            options=options,
            site=self._docker,
            surroundings=surroundings,
        )

    def connect(self, node: str) -> ContainerConnection:
        """See `World`; only after `up`."""
        return ContainerConnection(self._connect(node), lambda: self.running(node))

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. A restarted container has a new control group."""
        if not self.running(node):
            self._groups.pop(node, None)
        await super().start(node, **changes)

    async def heal(self) -> None:
        """See `World`. Also records how many packets were dropped since the last time."""
        self._cut = ()
        with self._fault_times.undoing("heal", ""):
            async with self._network_lock:
                await asyncio.to_thread(self._network.heal)
                dropped = await asyncio.to_thread(self._network.swallowed)
            for kind, count in dropped.items():
                if count:
                    self._fault("dropped", kind, count)

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        with self._fault_times.applying(
            "degrade", " ".join(f"{source}>{target}" for source, target in links)
        ):
            slowed = msgspec.structs.replace(
                fault,
                delay_ns=fault.delay_ns * self.slowdown,
                jitter_ns=fault.jitter_ns * self.slowdown,
                bandwidth_bps=math.ceil(fault.bandwidth_bps / self.slowdown),
            )
            async with self._network_lock:
                await asyncio.to_thread(self._network.degrade, links, slowed)

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        with self._fault_times.applying("cut-clients", " ".join(nodes)):
            async with self._network_lock:
                await asyncio.to_thread(self._network.cut_clients, nodes)

    async def limit(self, node: str, limits: Limits) -> None:
        self._limits[node] = limits
        self._limit(node)
        self._fault(LIMIT_LIFTED if limits == Limits() else "limit", node)

    def _apply_limits(self, node: str, process: ProcessHandle, limits: Limits) -> None:
        super()._apply_limits(node, process, limits)
        if node not in self._groups:
            assert self._docker.changes is not None
            try:
                group = group_of(Path(f"/proc/{process.pid}/cgroup").read_text())
            except (FileNotFoundError, ProcessLookupError):
                return
            self._groups[node] = GroupLimits(group, self._docker.changes)
        self._groups[node].apply(limits)

    async def _carry_out_cuts(self) -> None:
        async with self._network_lock:
            await asyncio.to_thread(self._network.cut, self._cut)

    def _cuts_of(self, node: str) -> LinkCuts:
        return LinkCuts()

    def _capabilities(self, config: NodeConfig, options: ProcessOptions) -> frozenset[str]:
        return super()._capabilities(config, options) | {
            "cut",
            "cut-clients",
            "limits",
            "link-faults",
        }

    @property
    def _network(self) -> HostNetwork:
        if self._docker.network is None:
            raise WorldFailed("the network is not up")
        return self._docker.network
