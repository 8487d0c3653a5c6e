"""Creates the private Docker network of a run: one bridge with fixed IPv4 addresses, in a free
subnet.
"""

from __future__ import annotations

import ipaddress
import socket
import struct
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker.cleanup import HARNESS, labels

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.networks import Network


Subnet = ipaddress.IPv4Network

POOL = ipaddress.IPv4Network("10.213.0.0/16")
"""Each run gets a /24 of this range."""
FIRST_HOST = 11
"""The last byte of the first node's address."""


class SubnetBusy(WorldFailed):
    """Another run has the subnet that a compose file asks for."""


def free_subnets(taken: Iterable[Subnet]) -> Iterable[Subnet]:
    """Yield the subnets of the pool that overlap none of `taken`, in order."""
    taken = list(taken)
    return (
        subnet
        for subnet in POOL.subnets(new_prefix=24)
        if not any(subnet.overlaps(other) for other in taken)
    )


def routed_networks(table: str) -> list[Subnet]:
    """Return the networks in `table` (the text of /proc/net/route), except the default route."""
    found = []
    for line in table.splitlines()[1:]:
        _, destination, _, _, _, _, _, mask, *_ = line.split("\t")
        if int(mask, 16):
            found.append(ipaddress.IPv4Network((_address(destination), _address(mask))))
    return found


def make_network(
    client: DockerClient, run: str, nodes: Sequence[str], *, internal: bool = False
) -> tuple[Network, dict[str, str]]:
    """Create the network of `run`; return it and the nodes' addresses.

    From one that is `internal`, nothing but the nodes and this machine can be reached.
    Raises WorldFailed if no subnet is free.
    """
    for subnet in free_subnets([*_routed(), *_known(client.networks.list())]):
        if network := _create(client, run, subnet, str(subnet[1]), internal=internal):
            numbered = enumerate(nodes, FIRST_HOST)
            return network, {name: str(subnet[number]) for number, name in numbered}
    raise WorldFailed(f"every subnet of {POOL} is in use; remove networks: docker network prune")


def gateway_for(address: str) -> str:
    """Return the gateway, such as ``10.213.0.1/24``, for an address that `make_network` gave."""
    return f"{ipaddress.IPv4Interface(f'{address}/24').network[1]}/24"


def make_fixed_network(client: DockerClient, run: str, gateway: str) -> Network:
    """Create an internal network around a `gateway` such as ``10.5.0.1/16``.

    Raises SubnetBusy, and WorldFailed if the subnet would take the routes of another network.
    """
    interface = ipaddress.IPv4Interface(gateway)
    subnet = interface.network
    networks = client.networks.list()
    theirs = _known(
        [network for network in networks if HARNESS not in (network.attrs["Labels"] or {})]
    )
    # The bridge of another run has a route a moment before Docker lists it.
    if any(map(subnet.overlaps, [*theirs, *_routed(without="br-")])):
        raise WorldFailed(
            f"ipv4_address: this machine uses {subnet} already, perhaps for your project; "
            "run `docker compose down`, or use --world local"
        )
    is_routed = any(map(subnet.overlaps, _routed()))
    network = None if is_routed else _create(client, run, subnet, str(interface.ip), internal=True)
    if network is None:
        raise SubnetBusy(f"ipv4_address: another run has {subnet}; use --jobs 1 or --world local")
    return network


def _create(
    client: DockerClient, run: str, subnet: Subnet, gateway: str, *, internal: bool
) -> Network | None:
    """Return the new network; None if another run has just taken its subnet."""
    from docker.errors import APIError  # noqa: PLC0415 - an extra
    from docker.types import IPAMConfig, IPAMPool  # noqa: PLC0415 - an extra

    pool = IPAMConfig(pool_configs=[IPAMPool(subnet=str(subnet), gateway=gateway)])
    try:
        return client.networks.create(
            f"reprise-{run}", driver="bridge", ipam=pool, internal=internal, labels=labels(run)
        )
    except APIError as error:
        if "overlap" in str(error.explanation):
            return None
        raise


def _routed(without: str | tuple[()] = ()) -> list[Subnet]:
    """Return the routes of this machine, `without` those of devices whose names begin so."""
    lines = Path("/proc/net/route").read_text().splitlines()
    return routed_networks("\n".join(line for line in lines if not line.startswith(without)))


def _known(networks: Iterable[Network]) -> list[Subnet]:
    """Return the subnets of Docker's networks. A network that is down has no route."""
    configured = [pool for network in networks for pool in (network.attrs["IPAM"]["Config"] or [])]
    subnets = [ipaddress.ip_network(pool["Subnet"]) for pool in configured]
    return [subnet for subnet in subnets if isinstance(subnet, Subnet)]


def _address(digits: str) -> str:
    return socket.inet_ntoa(struct.pack("<I", int(digits, 16)))
