"""The *holder* of a node: a container that keeps its network namespace, and does nothing else.

The node's programs run in other containers, which join that namespace. So its address and its
packet rules outlast a restart, and are in force before a program sends its first packet.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reprise.cluster.worlds.hosts.docker.cleanup import labels
from reprise.cluster.worlds.hosts.docker.daemon import require_visible
from reprise.cluster.worlds.hosts.docker.waits import waiting_for_docker
from reprise.cluster.worlds.images.resolver import ADDRESS
from reprise.cluster.worlds.network.faults import NodeInterface

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container


def start_holder(
    client: DockerClient,
    node: str,
    image: str,
    *,
    run: str,
    network: str,
    address: str,
    aliases: Sequence[str] = (),
    **names: Any,
) -> Container:
    """Start the holder of `node`. `names` are Docker's options for the host name and /etc/hosts.

    Without a `network`, the caller gives it its address and its resolver.
    """
    # Docker chooses the MAC address: from API 1.52 on it refuses one for the whole container (moby
    # pull 51189), and before 1.44 it ignores that of an endpoint.
    endpoint = client.api.create_endpoint_config(ipv4_address=address, aliases=[*aliases])
    attached = {"dns": ["127.0.0.1"], "network": network, "networking_config": {network: endpoint}}
    alone = {"dns": [ADDRESS], "network_mode": "none"}
    with waiting_for_docker(f"give {node} its address"):
        container = client.containers.create(
            image,
            entrypoint=["sleep", "infinity"],
            name=f"reprise-{run}-{node}-network",
            labels=labels(run),
            user="65534:65534",
            cap_drop=["ALL"],
            **(attached if network else alone),
            **names,
        )
        container.start()
        container.reload()
        require_visible(container)  # its network gets our rules, and programs are signalled like it
    return container


def add_name(holder: Container, name: str, address: str) -> None:
    """Let the programs of a node resolve a further name: they share the holder's /etc/hosts."""
    with Path(f"/proc/{holder.attrs['State']['Pid']}/root/etc/hosts").open("a") as names:
        names.write(f"{address} {name}\n")


def namespace_of(holder: Container) -> str:
    """Return the path of the network namespace of a container that was started and reloaded."""
    return f"/proc/{holder.attrs['State']['Pid']}/ns/net"


def interface_of(holder: Container, address: str) -> NodeInterface:
    """Return the interface of a container that was started and reloaded."""
    networks = holder.attrs["NetworkSettings"]["Networks"].values()
    return NodeInterface(
        address=address,
        namespace=namespace_of(holder),
        mac_address=next((network["MacAddress"] for network in networks), ""),
    )
