"""The hosts of the world ``docker``: runs the nodes of a system under test in containers on a
private network. Implements `SystemHosts` of `cluster.worlds.system.hosts`.

Each node has one container that holds its address (`holders`), and others for its programs
(`system_host`, `compose_host`). Programs reach the other nodes and this machine, and nothing else.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any
from zlib import crc32

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.systems.compose import deployment
from reprise.cluster.systems.compose.keys import HOST_GATEWAY
from reprise.cluster.systems.compose.shared_networks import SharedNetworks
from reprise.cluster.trace import Identity
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule, require_fuse
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker.base import base_image
from reprise.cluster.worlds.hosts.docker.cleanup import remove_leftovers, remove_run
from reprise.cluster.worlds.hosts.docker.command_output import output_of
from reprise.cluster.worlds.hosts.docker.compose_host import ComposeHost
from reprise.cluster.worlds.hosts.docker.daemon import (
    connect,
    require_daemon_here,
    require_host,
)
from reprise.cluster.worlds.hosts.docker.engine_paths import EnginePaths
from reprise.cluster.worlds.hosts.docker.holders import add_name, interface_of, start_holder
from reprise.cluster.worlds.hosts.docker.network import SubnetBusy, make_fixed_network, make_network
from reprise.cluster.worlds.hosts.docker.system_host import ContainerHost, ContainerSetting
from reprise.cluster.worlds.hosts.docker.waits import waiting_for_docker
from reprise.cluster.worlds.hosts.namespaces.recorded_folder import MOUNTS
from reprise.cluster.worlds.images.cache import images_for
from reprise.cluster.worlds.images.node_files import ContainerLayout
from reprise.cluster.worlds.linux.guard import Guard
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, changes_directory, repair
from reprise.cluster.worlds.linux.short_path import short_path
from reprise.cluster.worlds.network.faults import HostNetwork
from reprise.cluster.worlds.system.programs import portable

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container
    from docker.models.networks import Network
    from docker.types import Mount

_SUBNET_S = 300
"""How long a run waits for another that has the same fixed addresses."""


class ContainerHosts:
    """The hosts of one run."""

    def __init__(
        self,
        nodes: Sequence[str],
        directory: Path,
        *,
        image: str,
        service_images: Mapping[str, str] = {},
        files: Path | None = None,
        name_rule: NameRule = "ext4",
        zeros: bool = True,
        seed: int = 0,
        containers: Mapping[str, deployment.Container] = {},
        records_folders: bool = False,
    ) -> None:
        """`image` is that of the system's own nodes. `files` is a folder that programs may read,
        at the same path as here.

        For the others see `cluster.worlds.hosts.namespaces.hosts.IsolatedHosts`.
        """
        self.hosts: Mapping[str, ContainerHost] = {}
        self._nodes = tuple(nodes)
        self._directory = directory.absolute()
        self._images = {OWN: image, **service_images}
        self._files = files
        self._name_rule: NameRule = name_rule
        self._zeros = zeros
        self._seed = seed
        self._containers = containers
        self._records_folders = records_folders
        self._folders = self._directory / (MOUNTS if records_folders else "nodes")
        self._run = f"{directory.name}-{secrets.token_hex(4)}"
        self._network: HostNetwork | None = None
        self._client: DockerClient | None = None
        self._holders: dict[str, Container] = {}
        self._docker_network = ""
        self._resolved: dict[str, str] = {}
        """The address of each name that a node has or had."""
        self._undo = ExitStack()
        self._paths = EnginePaths()

    @property
    def network(self) -> HostNetwork:
        """The faults of the network; only after `open`."""
        assert self._network is not None, "`open` comes first"
        return self._network

    async def open(self) -> None:
        require_host()
        require_fuse()
        self._client = connect()
        self._undo.callback(Guard(containers=True).dismiss)
        self._undo.callback(self._paths.close)
        try:
            await self._open(self._client)
        except Exception:  # after a cancellation threads still work, so the world closes later
            self.close()
            raise

    def close(self) -> None:
        """See `SystemHosts`. The files of each disk stay in ``data``."""
        self._undo.close()
        if self._client is not None:
            # Again, for a container that was being made meanwhile.
            remove_run(self._client, self._run)
            self._client.close()

    def command(self, command: Sequence[str], install: str) -> list[str]:
        """See `SystemHosts`. The container finds the program; its Python is not ours."""
        return [*command] if self._containers else portable(command)

    def version(self, command: Sequence[str], service: str = OWN) -> str:
        if not command:
            return ""
        client, paths = connect(), EnginePaths()
        try:
            output = output_of(
                client,
                self._images[service],
                self._run,
                stderr=True,
                entrypoint=portable(command),
                userns_mode="host",
                mounts=self._readable(paths),
            )
        except WorldFailed:
            return ""
        finally:
            paths.close()
            client.close()
        return output.strip().partition("\n")[0]

    def move(self, node: str, new: Identity) -> None:
        """See `MovableHosts`. A container keeps its host name, so the node gets a new holder."""
        assert self._client is not None, "`open` comes first"
        self._resolved[new.name] = new.address
        old = self._holders.pop(node)
        for other in self._holders.values():
            add_name(other, *new)
        self._holders[node] = holder = start_holder(
            self._client,
            new.name,
            old.attrs["Image"],
            run=self._run,
            network=self._docker_network,
            address=new.address,
            **self._names(new.name, self._resolved),
        )
        self.hosts[node].use_holder(str(holder.id))
        self.network.move(node, interface_of(holder, new.address))
        with waiting_for_docker(f"take the old address from {node}"):
            old.remove(force=True)

    async def _open(self, client: DockerClient) -> None:
        network, addresses = await self._await_network(client)
        holders = await asyncio.to_thread(self._start_holders, client, str(network.name), addresses)
        self._holders, self._resolved = holders, dict(addresses)
        self._docker_network = str(network.name)
        await asyncio.to_thread(self._prepare_faults, holders, addresses)
        home = short_path(self._folders, self._changes)
        kind = ComposeHost if self._containers else ContainerHost
        self._make_hosts(kind, client, holders, addresses, home)
        await self._make_disks()

    async def _await_network(self, client: DockerClient) -> tuple[Network, dict[str, str]]:
        self._undo.callback(remove_run, client, self._run)
        end_s = time.monotonic() + _SUBNET_S
        with waiting_for_docker(f"provide the subnet of {', '.join(self._nodes)}"):
            while True:
                try:
                    return await asyncio.to_thread(self._make_network, client)
                except SubnetBusy:
                    if time.monotonic() > end_s:
                        raise
                await asyncio.sleep(1)

    def _make_network(self, client: DockerClient) -> tuple[Network, dict[str, str]]:
        require_daemon_here(client)
        repair(changes_directory())
        remove_leftovers(client)
        chosen: dict[str, str] = {}
        if gateway := deployment.gateway_of(self._containers):
            network = make_fixed_network(client, self._run, gateway)
        else:
            network, chosen = make_network(client, self._run, self._nodes, internal=True)
        return network, deployment.placed(chosen, self._containers)

    def _prepare_faults(
        self, holders: Mapping[str, Container], addresses: Mapping[str, str]
    ) -> None:
        self._network = HostNetwork(
            {node: interface_of(holder, addresses[node]) for node, holder in holders.items()},
            label=f"{crc32(self._run.encode()):08x}",
            namespace="",
            changes=self._changes,
            seed=self._seed,
        )
        self._undo.callback(self._network.close)

    def _start_holders(
        self, client: DockerClient, network: str, addresses: Mapping[str, str]
    ) -> dict[str, Container]:
        """Return the holders of the nodes that have a network of their own."""
        owner = SharedNetworks(self._containers).owner
        owners = [node for node in self._nodes if owner(node) == node]
        base = base_image(client, os.environ.get("REPRISE_BASE_IMAGE", ""), lambda _line: None)

        def hold(node: str) -> Container:
            return start_holder(
                client,
                node,
                base,
                run=self._run,
                network=network,
                address=addresses[node],
                **self._names(node, addresses),
            )

        with ThreadPoolExecutor(max_workers=len(self._nodes)) as pool:
            holders = dict(zip(owners, pool.map(hold, owners), strict=True))
        self._changes = ChangeLog(changes_directory(), self._run)
        self._undo.callback(self._changes.close)
        return holders

    def _make_hosts(
        self,
        kind: type[ContainerHost],
        client: DockerClient,
        holders: Mapping[str, Container],
        addresses: Mapping[str, str],
        home: Path,
    ) -> None:
        """Make the hosts, whose programs see their folders in `home`."""
        owner, readable = SharedNetworks(self._containers).owner, self._readable(self._paths)

        def host_of(node: str) -> ContainerHost:
            holder, image = str(holders[owner(node)].id), self._images[service_of(node)]
            return kind(
                node,
                addresses[node],
                setting=ContainerSetting(client, self._run, holder, image, readable, self._paths),
                changes=self._changes,
                folder=self._directory / "nodes" / node,
                name_rule=self._name_rule,
                zeros=self._zeros,
                seen_as=home / node,
            )

        self.hosts = {node: host_of(node) for node in self._nodes}
        for host in self.hosts.values():
            self._undo.callback(host.close)
            host.tear_by(self._seed)
            if self._records_folders:
                host.record_folder_at(self._directory / MOUNTS / host.name)

    async def _make_disks(self) -> None:
        await asyncio.gather(*(asyncio.to_thread(host.make_disk) for host in self.hosts.values()))
        await asyncio.to_thread(self._paths.with_disks, self._folders)
        await asyncio.to_thread(self._fill_volumes)

    def _fill_volumes(self) -> None:
        addresses = {node: host.address for node, host in self.hosts.items()}
        images, nodes = images_for(self._containers), self._directory / "nodes"
        site = ContainerLayout(
            self._containers, images, addresses, lambda node: str(nodes / node / "data")
        )
        for host in self.hosts.values():
            if isinstance(host, ComposeHost):
                host.fill(site)

    def _names(self, node: str, addresses: Mapping[str, str]) -> dict[str, Any]:
        """Return the options for the host name and /etc/hosts, which programs get of the holder."""
        if not self._containers:
            return {"hostname": node, "extra_hosts": dict(addresses)}
        lines = map(
            str.split, deployment.hosts_file(node, self._containers, addresses).splitlines()
        )
        own = self._containers[node]
        return {
            "hostname": own.names[0],
            "aliases": (*own.names, *own.generated_names),  # for Docker's resolver
            "extra_hosts": [
                f"{name}:{address}"
                for address, *names in lines
                if address != HOST_GATEWAY
                for name in names
            ],
        }

    def _readable(self, paths: EnginePaths) -> list[Mount]:
        """Return the mount of the folder that programs may read."""
        from docker.types import Mount  # noqa: PLC0415 - an extra

        if self._files is None or self._files == Path("/"):
            return []
        given = Mount(str(self._files), paths.of(self._files), type="bind", read_only=True)
        given["BindOptions"] = {"NonRecursive": True}
        return [given]
