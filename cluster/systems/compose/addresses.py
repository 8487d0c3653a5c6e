"""Reads the fixed IP addresses in a compose file, and chooses the subnet and the addresses of its
run. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Interface, ip_address, ip_network
from typing import Any

from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import Container

_Keys = Mapping[str, Any]


def networks_of(service: _Keys) -> dict[str, _Keys]:
    """Return the keys of a service in each of its networks."""
    given = service.get("networks") or {"default": None}
    return {name: keys or {} for name, keys in given.items()}


def shared_network(service: _Keys) -> str:
    """Return the service that ``network_mode`` names; ``""``: it names none."""
    kind, _, name = str(service.get("network_mode")).partition(":")
    return name if kind == "service" else ""


def is_used(address: str, project: _Keys) -> bool:
    """Return whether a command or a variable of any service has this address."""
    keys = ("command", "entrypoint", "environment", "extra_hosts", "healthcheck")
    text = str([service.get(key) for service in project["services"].values() for key in keys])
    return bool(re.search(rf"(?<!\d){re.escape(address)}(?!\d)", text))


def fixed_addresses(project: _Keys) -> tuple[str, dict[str, str]]:
    """Return a gateway, such as ``10.5.0.1/16``, and the fixed addresses in its subnet by service.

    A run has one subnet, so this is the one whose addresses are used most. Raises ValueError.
    """

    def rank(subnet: tuple[str, dict[str, str]]) -> tuple[int, int]:
        return sum(is_used(address, project) for address in subnet[1].values()), len(subnet[1])

    return max(_subnets(project), key=rank, default=("", {}))


def _subnets(project: _Keys) -> Iterator[tuple[str, dict[str, str]]]:
    for network, keys in sorted((project.get("networks") or {}).items()):
        pools = ((keys or {}).get("ipam") or {}).get("config") or ()
        for pool in (pool for pool in pools if "subnet" in pool):
            subnet = ip_network(pool["subnet"], strict=False)
            fixed = {
                name: address
                for name, service in project["services"].items()
                if (address := networks_of(service).get(network, {}).get("ipv4_address"))
                and ip_address(address) in subnet
            }
            if fixed:
                gateway = pool.get("gateway") or subnet.network_address + 1
                yield f"{gateway}/{subnet.prefixlen}", fixed


def with_addresses(containers: Mapping[str, Container], project: _Keys) -> dict[str, Container]:
    """If any address is fixed, give all nodes one of its subnet. Raises ValueError."""
    gateway, fixed = fixed_addresses(project)
    found = dict(containers)
    if not fixed:
        return found
    interface = IPv4Interface(gateway)
    holders = {str(interface.ip): "the gateway"}
    reserved = {*holders, *fixed.values()}
    free = (address for address in map(str, interface.network.hosts()) if address not in reserved)
    for node, container in containers.items():
        if container.network_of:
            continue
        address = fixed.get(container.service) or next(free, "")
        if not address:
            raise ValueError(f"subnet: {interface.network} has no room for {node}; enlarge it")
        if holders.setdefault(address, node) != node:
            raise ValueError(
                f"service {container.service}: ipv4_address: {holders[address]} has {address} too; "
                "choose another"
            )
        found[node] = replace(container, address=address, gateway=gateway)
    return found
