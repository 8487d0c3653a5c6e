"""Gives a node of a system under test a new *identity*: another name and another IP address, as if
an operator had taken a new machine for it. Nothing answers at the old address from then on.

Only the program and the user's hooks see that. Faults, steps and results keep the first name.
"""

from __future__ import annotations

from collections.abc import Collection
from ipaddress import IPv4Address
from typing import Final

from reprise.cluster.trace import NEW_IDENTITY, Identity
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.system.network import NodeNetwork
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder

_LAST_HOST: Final = 250
"""The highest last byte of a node's address. Above it is that of the clients."""


def next_identity(first_name: str, number: int, addresses: Collection[str]) -> Identity:
    """Return the new identity with this `number` of a node, in a subnet whose nodes have these
    `addresses`. No address comes back, since each new one is the highest. Raises WorldFailed.
    """
    address = max(map(IPv4Address, addresses)) + 1
    if address.packed[-1] > _LAST_HOST:
        raise WorldFailed(
            f"the network of the run has no new address left for {first_name}; "
            "give fewer nodes a new one in one run"
        )
    return Identity(f"{first_name}new{number}", str(address))


class NewIdentities:
    """Moves nodes that are down to new names and addresses."""

    def __init__(self, slots: NodeSlots, network: NodeNetwork, trace: TraceRecorder) -> None:
        self._slots = slots
        self._network = network
        self._trace = trace

    async def give(self, slot: NodeSlot) -> None:
        """Give a node its next identity. Raises WorldFailed."""
        node, number = slot.node, len(slot.former_identities) + 1
        new = next_identity(slot.name, number, self._slots.addresses().values())
        await self._network.move(slot.name, new)
        slot.former_identities.append(Identity(node.name, node.address))
        node.name, node.address = new
        slot.host.address = new.address
        self._trace.record_fault(NEW_IDENTITY, slot.name)
