"""Docker containers for a run that starts on the disks which a crash in an earlier run could have
left. The nodes get the addresses and paths that they had in that run.

Stores keep the addresses of their members on disk, and several states need the same ones at once.
Docker gives a subnet to only one network. So these containers get no network from Docker, and are
joined like the hosts of the world ``local``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from ipaddress import IPv4Interface
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reprise.cluster.systems.compose.deployment import gateway_of
from reprise.cluster.worlds.hosts.docker.cleanup import remove_run
from reprise.cluster.worlds.hosts.docker.compose_host import ComposeHost
from reprise.cluster.worlds.hosts.docker.holders import namespace_of
from reprise.cluster.worlds.hosts.docker.network import gateway_for
from reprise.cluster.worlds.hosts.docker.system_host import ContainerHost
from reprise.cluster.worlds.hosts.docker.system_hosts import ContainerHosts
from reprise.cluster.worlds.hosts.namespaces.namespaces import NetworkNamespace, join
from reprise.cluster.worlds.hosts.namespaces.plain_host import PlainHost
from reprise.cluster.worlds.hosts.namespaces.private_network import enter, resolving
from reprise.cluster.worlds.linux.short_path import same_path

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container


class _PlainContainerHost(PlainHost, ContainerHost):
    pass


class _PlainComposeHost(PlainHost, ComposeHost):
    pass


class ResumedContainerHosts(ContainerHosts):
    """The hosts of such a run. Call `open` and `close` in one thread, which reaches only the nodes
    meanwhile.
    """

    def __init__(
        self, *arguments: Any, home: str, addresses: Mapping[str, str], **more: Any
    ) -> None:
        """The nodes of the earlier run had these `addresses`, and saw their folders in `home`."""
        super().__init__(*arguments, **more)
        self._home, self._addresses = Path(home), addresses

    async def _open(self, client: DockerClient) -> None:
        self._undo.callback(remove_run, client, self._run)
        holders = await asyncio.to_thread(self._start_holders, client, "", self._addresses)
        kind = _PlainComposeHost if self._containers else _PlainContainerHost
        self._make_hosts(kind, client, holders, self._addresses, self._home)
        await self._make_disks()
        # Last, because Docker does not see what this thread mounts from here on.
        self._join(holders)
        self._undo.enter_context(same_path(self._home, self._directory / "nodes"))

    def _join(self, holders: Mapping[str, Container]) -> None:
        hub = self._namespace()
        networks = {
            node: (self._namespace(namespace_of(holder)), self._addresses[node])
            for node, holder in holders.items()
        }
        gateway = gateway_of(self._containers) or gateway_for(self._addresses[self._nodes[0]])
        join(hub, networks, IPv4Interface(gateway))
        enter(hub, self._undo)
        if self._containers:
            namespaces = [namespace for namespace, _ in networks.values()]
            self._undo.enter_context(resolving(self._containers, self._addresses, namespaces))

    def _namespace(self, existing: str = "") -> NetworkNamespace:
        namespace = NetworkNamespace(existing)
        self._undo.callback(namespace.close)
        return namespace
