"""Gives a simulated machine another host name and address, while it runs no program."""

from __future__ import annotations

import socket
from pathlib import Path

from reprise.cluster.worlds.hosts.simulator.devices import set_address
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.hosts.simulator.network import GuestNetwork


def move(node: GuestNode, network: GuestNetwork, host_name: str, address: str) -> None:
    """See `MovableHosts`. Faults know a node by its first name, so they follow it."""
    old = socket.inet_aton(node.address)
    network.by_address[socket.inet_aton(address)] = network.by_address.pop(old)
    node.former_addresses.add(old)
    node.host_name, node.address = host_name, address
    with network.udp_socket(node) as control:
        set_address(control, address, node.netmask)
    with Path(RUN, "hosts").open("a") as names:
        names.write(f"{address} {host_name}\n")
