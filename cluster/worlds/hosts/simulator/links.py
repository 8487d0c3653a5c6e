"""The model of the links between nodes in the deterministic simulator: how long packets travel, and
partitions, loss, delay and limits of bandwidth. Pure.

TCP hides loss, duplicates and reordering from programs: all that they see is bytes that come late.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from reprise.cluster.worlds import message_points
from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS, SECOND_NS
from reprise.cluster.worlds.hosts.simulator.holds import HeldConnections
from reprise.cluster.worlds.network.links import Link
from reprise.cluster.worlds.world import LinkFault

CLIENTS = message_points.CLIENTS
"""The name of the runner's node."""

_LOCAL_NS = 20_000
_DELAY_MIN_NS, _DELAY_MAX_NS = 200_000, 2 * MILLISECOND_NS
_RETRY_NS, _DOUBLINGS_MAX = 200 * MILLISECOND_NS, 3


def retry_ns(attempt: int) -> int:
    """Return how long a sender waits after its packet was lost for the `attempt`-th time,
    from 0.
    """
    return _RETRY_NS << min(attempt, _DOUBLINGS_MAX)


class SimLinks:
    """The links between all nodes, with the faults of `cluster.worlds.network.faults`."""

    def __init__(
        self,
        draw: Callable[[], float],
        nodes: Sequence[str] = (),
        owner: Callable[[str], str] = str,
    ) -> None:
        """`owner` returns the node whose network a node uses. Faults name only such owners."""
        names = (*nodes, CLIENTS)
        self._carriers = {(a, b): (owner(a), owner(b)) for a in names for b in names}
        """Link -> the link between the owners, which carries its packets."""
        self._nodes = nodes
        self.without_power: set[str] = set()
        """The nodes that no packet of another node reaches, also after `heal`."""
        self._used: set[Link] = set()
        self._draw = draw
        self._cut: Sequence[Link] = ()
        self._shut: Sequence[Link] = ()
        self._faults: dict[Link, LinkFault] = {}
        self._busy_until_ns: dict[Link, int] = {}
        self.connections = HeldConnections()
        self._sliced: Sequence[str] = ()

    def cut(self, links: Sequence[Link]) -> None:
        """Drop all packets from first to second node of each link; replaces earlier cuts."""
        self._cut = [(source, target) for source, target in links]

    def isolate(self, node: str, peers: Sequence[str]) -> None:
        """Also cut the links between `node` and its `peers`."""
        links = [self._carrier(link) for peer in peers for link in ((node, peer), (peer, node))]
        self._cut = [*self._cut, *(link for link in links if link[0] != link[1])]

    def _carrier(self, link: Link) -> Link:
        return self._carriers.get(link, link)

    def is_cut(self, link: Link) -> bool:
        """Return whether all packets of `link` are dropped."""
        link = self._carrier(link)
        if link[1] in self.without_power and link[0] not in (CLIENTS, link[1]):
            return True
        return link in self._cut or link in self._shut

    def cut_clients(self, nodes: Sequence[str]) -> None:
        """Drop all packets between `nodes` and clients; replaces earlier such cuts."""
        self._shut = [link for node in nodes for link in ((node, CLIENTS), (CLIENTS, node))]

    def degrade(self, links: Sequence[Link], fault: LinkFault) -> None:
        """Apply `fault` to these links; other bad links stay as they are."""
        self._faults |= dict.fromkeys([(source, target) for source, target in links], fault)

    def hold_connection(self, node: str, senders: Sequence[str], least_bytes: int) -> None:
        """See `ConnectionFaults`."""
        self.connections.want(node, senders or [CLIENTS], least_bytes)

    def with_held_connections(self) -> list[str]:
        """Return the nodes from which a packet was kept back."""
        return [*self.connections.held]

    def slice_messages(self, nodes: Sequence[str]) -> None:
        """See `ConnectionFaults`."""
        self._sliced = [*self._sliced, *nodes]

    def first_part(self, link: Link, size: int) -> int:
        """Return how many bytes of a packet arrive before the rest."""
        if link[1] not in self._sliced or size < 2:
            return size
        # The square makes a cut within a short header as likely as it should be.
        return 1 + int(self._draw() ** 2 * (size - 1))

    def heal(self) -> None:
        """Undo all faults."""
        self.connections, self._sliced = HeldConnections(), ()
        self._cut, self._shut, self._faults, self._busy_until_ns = (), (), {}, {}

    def peers(self) -> dict[str, list[str]]:
        """Return for each node the others that it has sent something to."""
        return {
            node: [peer for peer in self._nodes if peer != node and (node, peer) in self._used]
            for node in self._nodes
        }

    def loses(self, link: Link) -> bool:
        """Return whether a packet that should arrive now is lost, so that it must be sent again."""
        if self.is_cut(link):
            return True
        link = self._carrier(link)
        return link in self._faults and self._draw() < self._faults[link].loss

    def copies(self, link: Link) -> int:
        """Return how often a datagram arrives, unless it is lost."""
        link = self._carrier(link)
        return 2 if link in self._faults and self._draw() < self._faults[link].duplication else 1

    def arrival_ns(self, link: Link, now_ns: int, size: int) -> int:
        """Return when `size` bytes arrive that are sent now."""
        self._used.add(link)
        link = self._carrier(link)
        if link[0] == link[1]:
            return now_ns + _LOCAL_NS
        delay_ns = _DELAY_MIN_NS + self._draw() * (_DELAY_MAX_NS - _DELAY_MIN_NS)
        if fault := self._faults.get(link):
            delay_ns += fault.delay_ns * (1 + self._draw()) + fault.jitter_ns * self._draw()
            if fault.bandwidth_bps:
                now_ns = max(now_ns, self._busy_until_ns.get(link, 0))
                now_ns += 8 * size * SECOND_NS // fault.bandwidth_bps
                self._busy_until_ns[link] = now_ns
        return now_ns + int(delay_ns)
