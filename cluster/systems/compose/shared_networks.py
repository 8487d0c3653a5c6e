"""Adjusts network faults for containers that share a network by ``network_mode``, such as a
sidecar: a fault hits all of them, and none comes between them. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.compose.settings import is_reached

NodePair = tuple[str, str]


class SharedNetworks:
    """No fault comes between the nodes of one network, and each reaches all of them."""

    def __init__(self, containers: Mapping[str, Container]) -> None:
        self._owners = {
            node: container.network_of
            for node, container in containers.items()
            if container.network_of
        }
        self._ranked = sorted(containers, key=lambda node: not is_reached(containers[node]))

    def owner(self, node: str) -> str:
        """Return the node whose network `node` uses; usually itself."""
        return self._owners.get(node, node)

    def nodes_hit(self, nodes: Sequence[str]) -> list[str]:
        """Return `nodes` and those that share their networks."""
        return [*dict.fromkeys(member for node in nodes for member in self._members(node))]

    def links_hit(self, links: Sequence[NodePair]) -> Sequence[NodePair]:
        """Return the links that fail when a fault is aimed at `links`.

        A partition may put the nodes of one network on different sides. They then follow the one
        that clients reach, or else the owner. Cutting the links of both would isolate them.
        """
        if not self._owners:
            return links
        outer = [link for link in links if self.owner(link[0]) != self.owner(link[1])]
        named = {node for link in outer for node in link}
        deciding = {
            next(member for member in self._members(node) if member in named) for node in named
        }
        return [
            (source, target)
            for link in outer
            if deciding.issuperset(link)
            for source in self._members(link[0])
            for target in self._members(link[1])
        ]

    def between_owners(self, links: Sequence[NodePair]) -> list[NodePair]:
        """Return those of the links that were hit which exist in the network of the run."""
        return [link for link in links if self._owners.keys().isdisjoint(link)]

    def _members(self, node: str) -> list[str]:
        return [member for member in self._ranked if self.owner(member) == self.owner(node)] or [
            node
        ]
