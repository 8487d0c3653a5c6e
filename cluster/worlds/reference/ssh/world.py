"""The world `ssh`: a cluster on remote hosts that are reached over SSH, one node on each.

`cluster.worlds.reference.processes.world` has the faults of processes; the agent
(`cluster.worlds.ssh_agent`) carries them out on the host. If packets can be dropped there (root and
nft), the kernels of the hosts cut links; otherwise the nodes cut their own links, as in the world
`local`. At the end only the run folder is left, and the program on the hosts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.process_config import LinkCuts
from reprise.cluster.trace import LIMIT_LIFTED
from reprise.cluster.worlds.damage import require_stopped
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.network.packet_queue import report_gap
from reprise.cluster.worlds.reference.processes.world import ProcessOptions, ProcessWorld
from reprise.cluster.worlds.reference.ssh.site import SshHost, SshSite
from reprise.cluster.worlds.world import DiskFault, FileDamage, Limits, LinkFault


class SshOptions(ProcessOptions, frozen=True, kw_only=True):
    """Options of the world `ssh`."""

    reach: SshAccess
    power_disk: bool = False
    """Mount each node's disk so that it can lose power and fail; needs FUSE on the hosts."""
    wall_clocks: bool = False
    """Make the nodes' wall clocks changeable; may need a C compiler on the hosts."""
    seed: int = 0
    """Decides what happens to packets on bad links."""
    kek: bytes = b""
    """The key-encryption key of nodes with data keys; it is on no host's disk."""


class SshWorld(ProcessWorld):
    """Implements `FileFaults` and `FileLimits`, besides those of `ProcessWorld`.

    Also `DiskFaults` and `RealtimeFaults` with the options for them, and `LinkFaults`,
    `ClientFaults` and `ResourceFaults` if the hosts allow them.
    """

    name = "ssh"

    def __init__(
        self, nodes: Sequence[str], *, directory: Path, config: NodeConfig, options: SshOptions
    ) -> None:
        self._reported_drops = 0
        self._cut_off: tuple[str, ...] = ()
        self._network_lock = asyncio.Lock()
        self._limits: dict[str, Limits] = {}
        self._bad_links: dict[tuple[str, str], LinkFault] = {}
        self._equipment: dict[str, Any] = {}
        self._ssh = SshSite(
            options.reach,
            seed=options.seed,
            power_disk=options.power_disk,
            wall_clocks=options.wall_clocks,
            kek=options.kek,
            start_ns=lambda: self.start_ns,
            lost=lambda reason: self.spawn(_fail(reason)),
        )
        super().__init__(nodes, directory=directory, config=config, options=options, site=self._ssh)
        self.capabilities |= {"file-faults", "limit-files"}
        if options.wall_clocks:
            self.capabilities |= {"realtime"}
        if options.power_disk:
            self.capabilities |= {"power", "disk-faults"}

    async def up(self) -> None:
        """See `World`. Adds the abilities that the hosts turn out to have."""
        await super().up()
        self.capabilities |= self._ssh.able
        if self._kernel_cuts:
            self.capabilities |= {"cut-clients"}

    def facts(self) -> dict[str, int]:
        """See `ProcessWorld`: the greatest possible error between times of different nodes."""
        errors = [clock.uncertainty_ns for clock in self._ssh.clocks.values()]
        return {"clock_uncertainty_ns": max(errors, default=0)}

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. Limits are set again once the new process serves."""
        await super().start(node, **changes)
        if node in self._limits:
            await self._limit(node)

    async def heal(self) -> None:
        """See `World`. First records how many packets were dropped since the last time."""
        if not self._kernel_cuts:
            await super().heal()
            return
        with self._fault_times.undoing("heal", ""):
            self._cut, self._bad_links = (), {}
            await self._carry_out_links()
            if self._cut_off:
                await self.cut_clients(())
            hosts = self._ssh.hosts.values()
            drops = sum(await asyncio.gather(*(host.ask("drops") for host in hosts)))
            if drops > self._reported_drops:
                self._fault("dropped", "links", drops - self._reported_drops)
            self._reported_drops = drops

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        """See `ClientFaults`. Drops only packets of the nodes' ports, so that SSH still works."""
        with self._fault_times.applying("cut-clients", " ".join(nodes)) if nodes else nullcontext():
            await self._carry_out_client_cuts(nodes)

    async def _carry_out_client_cuts(self, nodes: Sequence[str]) -> None:
        if not self._kernel_cuts:
            raise WorldFailed(
                "clients cannot be cut off: this user may not drop packets on the hosts"
            )
        self._cut_off = tuple(nodes)
        addresses = list(self._ssh.addresses().values())
        async with self._network_lock:
            await asyncio.gather(
                *(
                    host.ask("cut_clients", nodes=addresses, shut=node in nodes)
                    for node, host in self._ssh.hosts.items()
                )
            )

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        with self._fault_times.applying(
            "degrade", " ".join(f"{source}>{target}" for source, target in links)
        ):
            if "link-faults" not in self._ssh.able:
                raise WorldFailed(
                    "links cannot be made bad: this user may not delay packets on the hosts"
                )
            self._bad_links |= dict.fromkeys(links, fault)
            await self._carry_out_links()

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """See `RealtimeFaults`; only with `SshOptions.wall_clocks`."""
        await self._host(node).ask("clock", offset_ns=offset_ns, drift_ppm=drift_ppm)
        self._fault("clock-set" if offset_ns or drift_ppm else "clock-right", node)

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        """See `FileFaults`. Disks are exchanged by copying both to the harness."""
        hit = require_stopped(self, node, damage)
        if damage.kind == "swap":
            done = await self._swap(hit)
        else:
            done = await self._host(node).ask("damage", **msgspec.to_builtins(damage))
        if damage.kind != "keep":
            for name in hit:
                self._fault(f"disk-{damage.kind}", name)
        return done

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        """See `DiskFaults`; only with `SshOptions.power_disk`."""
        await self._host(node).ask("disk_fault", **msgspec.to_builtins(fault))
        self._fault(f"disk-{fault.kind}", node)

    async def disk_heal(self, node: str) -> None:
        with self._fault_times.undoing("disk-heal", node):
            await self._host(node).ask("disk_heal")

    async def limit_files(self, node: str, open_files: int) -> None:
        limits = self._limits.get(node, Limits())
        self._limits[node] = msgspec.structs.replace(limits, open_files=open_files)
        await self._limit(node)
        self._fault("limit-files" if open_files else LIMIT_LIFTED, node)

    async def limit(self, node: str, limits: Limits) -> None:
        self._limits[node] = limits
        await self._limit(node)
        self._fault(LIMIT_LIFTED if limits == Limits() else "limit", node)

    async def _limit(self, node: str) -> None:
        await self._host(node).ask("limit", **msgspec.to_builtins(self._limits[node]))

    async def _swap(self, hit: list[str]) -> dict[str, Any]:
        first, second = (self._host(name) for name in hit)
        disks = [await first.fetch_disk(), await second.fetch_disk()]
        await second.give_disk(disks[0])
        await first.give_disk(disks[1])
        for packed in disks:
            packed.unlink()
        return {"kind": "swap", "nodes": hit}

    async def _carry_out_cuts(self) -> None:
        if self._kernel_cuts:
            await self._carry_out_links()
        else:
            await super()._carry_out_cuts()

    async def _carry_out_links(self) -> None:
        """Send the current cuts and bad links of the whole cluster to each host."""
        async with self._network_lock:
            faults = [
                (source, target, msgspec.to_builtins(fault))
                for (source, target), fault in self._bad_links.items()
            ]
            hosts, addresses = self._ssh.hosts, self._ssh.addresses()
            if not self._equipment:
                asked = (host.ask("equipment", address=addresses[n]) for n, host in hosts.items())
                self._equipment = dict(zip(hosts, await asyncio.gather(*asked), strict=True))
            links = {"addresses": addresses, "cut": self._cut, "faults": faults}
            asked = (
                host.ask("links", **links, equipment=self._equipment) for host in hosts.values()
            )
            for gap in await asyncio.gather(*asked):
                report_gap(gap)

    def _cuts_of(self, node: str) -> LinkCuts:
        return LinkCuts() if self._kernel_cuts else super()._cuts_of(node)

    @property
    def _kernel_cuts(self) -> bool:
        return "cut" in self._ssh.able

    def _host(self, node: str) -> SshHost:
        if node not in self._ssh.hosts:
            raise WorldFailed(f"{node} has no host: the world is not up")
        return self._ssh.hosts[node]


async def _fail(reason: str) -> None:
    raise WorldFailed(reason)
