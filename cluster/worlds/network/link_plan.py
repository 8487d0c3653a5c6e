"""`LinkPlan` decides which tool of Linux injects which part of a network fault between real nodes,
and at which node. Pure.

* nft, at the receiver: cuts and plain loss (`links`).
* tc, at the sender: bandwidth, and with netem all that holds packets back (`links_rates`).
* The packet queue, at the receiver: the rest (`packet_queue`).

A sender can tell only from the receiver's own address who will get a packet. So tc has only the
packets to that address. All others are left to the packet queue, such as multicasts, and those to
an address that the receiver has added.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.network.links import Link, Matrix
from reprise.cluster.worlds.network.links_rates import is_held, overtakable, uses_netem
from reprise.cluster.worlds.network.packet_queue_fates import OTHER_ADDRESSES, AddressLink, Receiver
from reprise.cluster.worlds.world import LinkFault


class Equipment(msgspec.Struct, frozen=True, kw_only=True):
    """What the plan must know of a node's host. An unknown `mac_address` is ``""``."""

    mac_address: str = ""
    has_netem: bool = False
    has_iptables: bool = True


class LinkPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The faults of all links. `addresses` has each node's IPv4 address."""

    addresses: Mapping[str, str]
    equipment: Mapping[str, Equipment]
    cut: tuple[Link, ...] = ()
    shut: tuple[str, ...] = ()
    faults: Mapping[Link, LinkFault] = {}

    def matrix(self) -> Matrix:
        """Return what nft drops."""
        faults = {link: overtakable(fault) for link, fault in self.faults.items()}
        return Matrix(
            addresses=dict(self.addresses),
            mac_addresses={node: mac for node in self.addresses if (mac := self._mac_of(node))},
            cut=self.cut,
            shut=self.shut,
            loss={link: fault.loss for link, fault in faults.items() if only_loss(fault)},
        )

    def uses_netem(self, node: str) -> bool:
        """Return whether netem holds back what `node` sends."""
        host = self._equipment_of(node)
        return host.has_netem and uses_netem(self._sent_by(node), has_iptables=host.has_iptables)

    def shaped_at(self, node: str) -> dict[str, LinkFault]:
        """Return the faults for tc at `node`, by the address of the receiver."""
        netem = self.uses_netem(node)
        return {
            address: fault
            for address, fault in self._sent_by(node).items()
            if fault.bandwidth_bps or (netem and is_held(fault))
        }

    def queued_at(self, node: str) -> dict[AddressLink, LinkFault]:
        """Return the faults for the packet queue of `node`."""
        queued = {}
        for (sender, receiver), given in self.faults.items():
            # A duplicate must not pass a cut.
            if receiver != node or (sender, receiver) in self.cut:
                continue
            fault, source = overtakable(given), self.addresses[sender]
            if is_held(fault):
                queued[source, OTHER_ADDRESSES] = fault
                if not self.uses_netem(sender):
                    queued[source, self.addresses[node]] = replace(fault, bandwidth_bps=0)
            elif fault.bandwidth_bps:
                queued[source, OTHER_ADDRESSES] = replace(fault, loss=0.0)
        return queued

    def receiver(self, node: str) -> Receiver:
        """Return what the packet queue of `node` must know of all nodes."""
        macs = {address: self._mac_of(node) for node, address in self.addresses.items()}
        return Receiver(self.addresses[node], macs)

    def _sent_by(self, node: str) -> dict[str, LinkFault]:
        return {
            self.addresses[receiver]: overtakable(fault)
            for (sender, receiver), fault in self.faults.items()
            if sender == node
        }

    def _equipment_of(self, node: str) -> Equipment:
        return self.equipment.get(node, Equipment())

    def _mac_of(self, node: str) -> str:
        return self._equipment_of(node).mac_address


def only_loss(fault: LinkFault) -> bool:
    """Return whether the fault is plain loss, which `links_table` can do."""
    return fault.loss > 0 and not is_held(fault)
