"""`IsolatedHosts` is the world ``local`` for a system under test: a host in Linux namespaces for
each node of one run, joined by a private network.

Each host has an address, a disk that can lose power, and at most one running program, with all its
processes. The run's folder::

    DIRECTORY/hosts              /etc/hosts of every node
    DIRECTORY/nodes/<node>/data/     the node's disk
                           node.log  output of its programs
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.compose.shared_networks import SharedNetworks
from reprise.cluster.trace import Identity
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.host import IsolatedHost
from reprise.cluster.worlds.hosts.namespaces.image_host import ImageHost
from reprise.cluster.worlds.hosts.namespaces.message_gate import MessageGate
from reprise.cluster.worlds.hosts.namespaces.namespaces import (
    NetworkNamespace,
    addresses,
    bridge_for,
    change_address,
    join,
    mac_address_of,
)
from reprise.cluster.worlds.hosts.namespaces.plain_host import PlainHost
from reprise.cluster.worlds.hosts.namespaces.private_network import enter, resolving
from reprise.cluster.worlds.hosts.namespaces.recorded_folder import MOUNTS
from reprise.cluster.worlds.hosts.namespaces.unprivileged import require_isolation
from reprise.cluster.worlds.images.cache import images_for
from reprise.cluster.worlds.images.node_files import ContainerLayout
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, changes_directory, repair
from reprise.cluster.worlds.linux.short_path import same_path, short_path
from reprise.cluster.worlds.network.faults import HostNetwork, NodeInterface
from reprise.cluster.worlds.system.programs import find_program, version_of

__all__ = ["IsolatedHost", "IsolatedHosts"]


class _PlainIsolatedHost(PlainHost, IsolatedHost):
    pass


class _PlainImageHost(PlainHost, ImageHost):
    pass


class IsolatedHosts:
    """The hosts of one run. Call `open` and `close` in the thread that starts programs."""

    def __init__(
        self,
        nodes: Sequence[str],
        directory: Path,
        *,
        name_rule: NameRule = "ext4",
        zeros: bool = True,
        seed: int | None = None,
        containers: Mapping[str, Container] = {},
        opened: str = "",
        records_folders: bool = False,
        home: str = "",
        addresses: Mapping[str, str] = {},
    ) -> None:
        """`name_rule`: see `PowerDisk`. `seed` decides which packets are lost or delayed, and how
        power losses tear; without one they take everything that was not fsynced. `containers` are
        those of a compose file. `opened`: see `IsolatedHost.opened`.

        If it `records_folders`, each is a `RecordedFolder`. With the `home` at which the nodes of
        an earlier run saw their folders, and their `addresses`, each host is a `PlainHost`.
        """
        self.hosts: Mapping[str, IsolatedHost] = {}
        self.gate = MessageGate({})
        self._nodes = tuple(nodes)
        self._directory = directory.absolute()
        self._name_rule: NameRule = name_rule
        self._zeros = zeros
        self._seed = seed
        self._opened = opened
        self._records_folders = records_folders
        self._home, self._addresses = home, addresses
        self._containers = containers
        self._network: HostNetwork | None = None
        self._endpoints: Mapping[str, tuple[NetworkNamespace, str]] = {}
        """The namespace and the first address of each node."""
        self._undo = ExitStack()

    @property
    def network(self) -> HostNetwork:
        """The faults of the network; only after `open`."""
        assert self._network is not None, "`open` comes first"
        return self._network

    def command(self, command: Sequence[str], install: str) -> list[str]:
        return [*command] if self._containers else find_program(command, install)

    def version(self, command: Sequence[str], service: str = OWN) -> str:
        return version_of(command)

    async def open(self) -> None:
        """Make network and disks, and move the calling thread into the network.

        From then on its sockets reach the hosts and nothing else, and so do those of the threads
        that it starts. Raises WorldMissing and WorldFailed.
        """
        require_isolation()
        if os.geteuid() != 0:
            raise WorldFailed(
                "this process cannot isolate nodes without root; "
                "if it is a worker of dask, start it as root, or use --scheduler local"
            )
        if (self._directory / "nodes").exists():
            raise WorldFailed(
                f"{self._directory} holds the nodes of an earlier run; a run needs a fresh folder"
            )
        repair(changes_directory())
        try:
            await self._open()
        except Exception:  # after a cancellation threads still work, so the world closes later
            self.close()
            raise

    def close(self) -> None:
        """End all programs and undo everything. Safe at any time, twice too.

        The files of each disk stay in ``data``.
        """
        self._undo.close()

    def move(self, node: str, new: Identity) -> None:
        """See `MovableHosts`."""
        namespace, first_address = self._endpoints[node]
        change_address(namespace, new.address)
        with (self._directory / "hosts").open("a") as names:  # in place: programs have it mounted
            names.write(f"{new.address} {new.name}\n")
        self.hosts[node].rename(new.name)
        self.gate.move(node, new.address)
        interface = NodeInterface(
            address=new.address, namespace=namespace.path, mac_address=mac_address_of(first_address)
        )
        self.network.move(node, interface)

    async def _open(self) -> None:
        images = images_for(self._containers)
        hub = self._namespace()
        owner = SharedNetworks(self._containers).owner
        ips = self._addresses or addresses(self._nodes, self._containers)
        networks = {name: (self._namespace(), ips[name]) for name in ips if owner(name) == name}
        self._endpoints = endpoints = {name: networks[owner(name)] for name in ips}
        join(hub, networks, bridge_for(self._containers))
        self.gate = MessageGate(endpoints, str(bridge_for(self._containers).ip))
        enter(hub, self._undo)
        if not self._home:
            self._prepare_faults(hub, networks)
        self._directory.mkdir(parents=True, exist_ok=True)
        changes = ChangeLog(changes_directory(), f"isolated-{os.getpid()}-{id(self):x}")
        self._undo.callback(changes.close)
        names = self._directory / "hosts"
        lines = ["127.0.0.1 localhost", *(f"{ip} {name}" for name, (_, ip) in endpoints.items())]
        names.write_text("\n".join([*lines, ""]))
        short = self._short_path(changes)
        kind = ImageHost if images else IsolatedHost
        if self._home:
            kind = _PlainImageHost if images else _PlainIsolatedHost
        self.hosts = {
            name: kind(
                name,
                address,
                network=namespace,
                folder=self._directory / "nodes" / name,
                names=names,
                name_rule=self._name_rule,
                zeros=self._zeros,
                changes=changes,
                short=short if short.is_symlink() else None,
            )
            for name, (namespace, address) in endpoints.items()
        }
        for host in self.hosts.values():
            self._undo.callback(host.close)
            host.opened = self._opened
            if self._records_folders:
                host.record_folder_at(self._directory / MOUNTS / host.name)
            if self._seed is not None:
                host.tear_by(self._seed)
        await self._make_disks()
        site = ContainerLayout(self._containers, images, ips, self._data_of)
        for host in self.hosts.values():
            if isinstance(host, ImageHost):
                host.fill(site)
        if self._containers:
            namespaces = [namespace for namespace, _ in networks.values()]
            self._undo.enter_context(resolving(self._containers, ips, namespaces))

    def _prepare_faults(
        self, hub: NetworkNamespace, networks: Mapping[str, tuple[NetworkNamespace, str]]
    ) -> None:
        self._network = HostNetwork(
            {
                name: NodeInterface(
                    address=address, namespace=namespace.path, mac_address=mac_address_of(address)
                )
                for name, (namespace, address) in networks.items()
            },
            label="isolated",
            namespace=hub.path,
            changes=_Unrecorded(self._directory, "changes"),
            seed=self._seed or 0,
        )
        self._undo.callback(self._network.close)

    def _short_path(self, changes: ChangeLog) -> Path:
        nodes = self._directory / "nodes"
        if self._home:
            return self._undo.enter_context(same_path(Path(self._home), nodes))
        return short_path(self._directory / MOUNTS if self._records_folders else nodes, changes)

    async def _make_disks(self) -> None:
        starts = [asyncio.to_thread(host.make_disk) for host in self.hosts.values()]
        for outcome in await asyncio.gather(*starts, return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome

    def _data_of(self, node: str) -> str:
        return str(self._directory / "nodes" / node / "data")

    def _namespace(self) -> NetworkNamespace:
        namespace = NetworkNamespace()
        self._undo.callback(namespace.close)
        return namespace


class _Unrecorded(ChangeLog):
    """Changes within our namespaces, which end with the harness: nothing needs a record on disk."""

    def _write(self) -> None:
        pass
