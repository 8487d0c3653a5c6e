"""Keeps track of the network partitions during an episode (a script of faults and waits). Pure.

Several partitions may overlap, and nodes are reconnected one by one. `Cuts` computes which directed
links must be cut at any moment, and the nemesis applies them to the network.
"""

from collections.abc import Sequence
from typing import NamedTuple

from reprise.nemesis.partition import Links, between


class PartitionCut(NamedTuple):
    """`nodes` are cut off from the `rest`, or else only the links of a `shape` are cut."""

    nodes: tuple[str, ...]
    rest: tuple[str, ...]
    shape: Links | None = None

    def links(self, left: Sequence[str] = ()) -> Links:
        """Return the links that are cut once these of its nodes have `left` it for the rest."""
        if self.shape is not None:
            return [] if self.nodes[0] in left else self.shape  # a shape lies around the first
        return between([node for node in self.nodes if node not in left], [*self.rest, *left])


class Cuts:
    """Each node is in the last cut that named it, until it is restored."""

    def __init__(self) -> None:
        self._of_node: dict[str, PartitionCut] = {}

    def add(self, cut: PartitionCut) -> None:
        """Put the nodes of `cut` into it."""
        self._of_node |= dict.fromkeys(cut.nodes, cut)

    def restore(self, nodes: Sequence[str]) -> bool:
        """Take `nodes` out of their cuts; return whether any was in one."""
        return bool([self._of_node.pop(node) for node in nodes if node in self._of_node])

    def links(self) -> Links:
        """Return the links that are cut now, some of them several times."""
        return [link for cut in self._of_node.values() for link in cut.links(self._left(cut))]

    def _left(self, cut: PartitionCut) -> list[str]:
        return [node for node in cut.nodes if self._of_node.get(node) is not cut]
