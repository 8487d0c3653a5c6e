"""Runs the nodes of the reference cluster in Docker containers on this machine.

Implements `Site` and `Host` of `cluster.worlds.reference.processes.host`. Each node has one
container, which runs without capabilities and not as root, and can write only the node's folder of
the run, where the world reads log and trace. The container is created once and started again for
each restart of the node; the configuration is in ``config.json``. Its network is that of a holder
(`cluster.worlds.hosts.docker.holders`).
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any
from zlib import crc32

import msgspec

from reprise.cluster.reference.node.process_config import Address, ProcessConfig
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker.cleanup import labels, remove_leftovers, remove_run
from reprise.cluster.worlds.hosts.docker.daemon import (
    connect,
    require_daemon_here,
    require_host,
    require_visible,
)
from reprise.cluster.worlds.hosts.docker.engine_paths import EnginePaths
from reprise.cluster.worlds.hosts.docker.holders import interface_of, start_holder
from reprise.cluster.worlds.hosts.docker.network import make_network
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, changes_directory, repair
from reprise.cluster.worlds.network.faults import HostNetwork, NodeInterface
from reprise.cluster.worlds.real_time.event_loop import NODES_END_S
from reprise.cluster.worlds.reference.docker.container import ContainerProcess
from reprise.cluster.worlds.reference.docker.image import USER_ID
from reprise.cluster.worlds.reference.processes.disks import NodeDisk
from reprise.cluster.worlds.reference.processes.host import ExitCallback, Host
from reprise.cluster.worlds.reference.processes.same_host import DisksAndClocks

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container


PORT = 7000
_HOME = "/node"
_COMMAND = (
    f"exec python -m reprise.cluster.reference.node.main --config {_HOME}/config.json "
    f">>{_HOME}/node.log 2>&1"
)


class DockerSite:
    """The containers of a cluster. Implements `Site`."""

    def __init__(self, image: str, seed: int, surroundings: DisksAndClocks) -> None:
        """`image` is the tag of a node image; `seed` decides what happens to packets on
        bad links.
        """
        self._image = image
        self._seed = seed
        self._surroundings = surroundings
        self._client: DockerClient | None = None
        self._run = ""
        self._addresses: dict[str, str] = {}
        self._paths = EnginePaths()
        self.changes: ChangeLog | None = None
        """The journal of changes of this host; set by `open`."""
        self.label = ""
        """Makes the names of this run's packet rules unique."""
        self.network: HostNetwork | None = None
        """The faults of links; set by `open`."""

    async def open(self, cluster: str, folders: Mapping[str, Path]) -> Mapping[str, Host]:
        """See `Site`. Raises WorldMissing too."""
        require_host()
        self._client = connect()
        self._run = cluster
        require_daemon_here(self._client)
        self.label = f"{crc32(cluster.encode()):08x}"
        holders, mounted = await asyncio.gather(
            asyncio.to_thread(self._start_holders, [*folders]),
            self._surroundings.open(folders),
            return_exceptions=True,  # both must have ended before anything is removed
        )
        if isinstance(mounted, BaseException):
            raise mounted
        if isinstance(holders, BaseException):
            raise holders
        return await asyncio.to_thread(self._create_hosts, folders, holders)

    def close(self) -> None:
        client = self._client
        if client is None:
            return
        try:
            if self.network is not None:
                self.network.close()
            if self.changes is not None:
                self.changes.close()
        finally:
            try:
                remove_run(client, self._run)
            finally:
                client.close()
                self._surroundings.close()
                self._paths.close()

    def _start_holders(self, nodes: Sequence[str]) -> dict[str, Container]:
        """Make the network, and return the holder of each node."""
        client = self._client
        assert client is not None
        repair(changes_directory())
        remove_leftovers(client)
        network, self._addresses = make_network(client, self._run, nodes)

        def hold(node: str) -> Container:
            return start_holder(
                client,
                node,
                self._image,
                run=self._run,
                network=str(network.name),
                address=self._addresses[node],
                hostname=node,
            )

        with ThreadPoolExecutor(max_workers=len(nodes)) as pool:
            return dict(zip(nodes, pool.map(hold, nodes), strict=True))

    def _create_hosts(
        self, folders: Mapping[str, Path], holders: Mapping[str, Container]
    ) -> Mapping[str, Host]:
        client = self._client
        assert client is not None
        self.changes = ChangeLog(changes_directory(), self._run)
        self.network = HostNetwork(
            {node: interface_of(holder, self._addresses[node]) for node, holder in holders.items()},
            label=self.label,
            namespace="",
            changes=self.changes,
            seed=self._seed,
        )

        def create(node: str) -> DockerHost:
            folder = folders[node]
            container = _create_container(
                client,
                node,
                folder,
                source=self._paths.with_disks(folder),
                image=self._image,
                run=self._run,
                holder=str(holders[node].id),
                environment=self._surroundings.environment(_HOME),
            )
            disk = self._surroundings.disk(node, folder)
            return DockerHost(folder, (self._addresses[node], PORT), container, disk)

        with ThreadPoolExecutor(max_workers=len(folders)) as pool:
            return dict(zip(folders, pool.map(create, folders), strict=True))


class DockerHost:
    """The container of one node, and its folder. Implements `Host`."""

    def __init__(
        self,
        folder: Path,
        address: Address,
        container: Container,
        disk: NodeDisk,
        moved: Callable[[NodeInterface], None] | None = None,
    ) -> None:
        """`moved` is called after each start with the node's network interface."""
        self.address = address
        self.home = _HOME
        self.parent = 0
        self.container = container
        self._folder = folder
        self._disk = disk
        self._moved = moved

    async def start(self, config: ProcessConfig, ended: ExitCallback) -> ContainerProcess:
        await asyncio.to_thread(self._start, config)
        process = ContainerProcess(self.container, ended)
        if self._moved is not None:
            await asyncio.to_thread(self._moved, interface_of(self.container, self.address[0]))
        return process

    async def lose_power(self) -> None:
        await asyncio.to_thread(self._disk.lose_power)

    async def dump(self) -> dict[str, Any]:
        return await asyncio.to_thread(self._disk.dump)

    def _start(self, config: ProcessConfig) -> None:
        from docker.errors import APIError  # noqa: PLC0415 - an extra

        config = self._disk.power_on(config)
        path = self._folder / "config.json"
        path.write_bytes(msgspec.json.format(msgspec.json.encode(config)))
        path.chmod(0o644)  # readable for the node, whatever the umask
        _chown_data(self._folder / "data")
        try:
            # Until the daemon has noticed that the last process exited.
            self.container.wait(timeout=NODES_END_S)
            self.container.start()
            self.container.reload()
            require_visible(self.container)
        except APIError as error:
            raise WorldFailed(
                f"{self.container.name} does not start: {error.explanation}"
            ) from error
        except OSError as error:
            raise WorldFailed(f"{self.container.name} does not start: {error}") from error


def _create_container(
    client: DockerClient,
    node: str,
    folder: Path,
    *,
    source: str,
    image: str,
    run: str,
    holder: str,
    environment: dict[str, str],
) -> Container:
    from docker.types import LogConfig, Mount  # noqa: PLC0415 - an extra

    os.chown(folder, USER_ID, USER_ID)
    return client.containers.create(
        image,
        entrypoint=["sh", "-c", _COMMAND],
        name=f"reprise-{run}-{node}",
        environment=environment,
        labels=labels(run),
        user=f"{USER_ID}:{USER_ID}",
        userns_mode="host",  # a daemon with userns-remap would let the node write nowhere
        mounts=[Mount(_HOME, source, type="bind")],
        cap_drop=["ALL"],
        security_opt=["no-new-privileges"],
        read_only=True,
        log_config=LogConfig(type="none"),
        network_mode=f"container:{holder}",
    )


def _chown_data(data: Path) -> None:
    """Make the node the owner of its data: rollback, damage and restore wrote files as root."""
    if data.exists():
        for path in (data, *data.rglob("*")):
            os.chown(path, USER_ID, USER_ID, follow_symlinks=False)
