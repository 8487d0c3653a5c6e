"""Decides the *fate* of each packet on a bad link: delayed, lost, duplicated or reordered.

It is a function of seed, link and packet number on that link. No state is kept between packets, so
a restarted daemon or another packet count on one link does not affect other links. The parameters
mean what they mean to netem: each packet is delayed by `delay_ns` plus up to `jitter_ns`, drawn for
each packet (so jitter reorders packets); with probability `reordering` it is not delayed and
overtakes others.
"""

from __future__ import annotations

import heapq
import struct
from collections import deque
from hashlib import blake2b
from typing import Generic, TypeVar

import msgspec

from reprise.cluster.worlds.world import LinkFault

Item = TypeVar("Item")
AddressLink = tuple[str, str]
"""The IPv4 addresses of two nodes. The second may be `OTHER_ADDRESSES`."""
OTHER_ADDRESSES = "*"
"""Stands for all destinations but the receiver's own address."""
QUEUE_PACKETS = 1000
"""Packets that may wait for bandwidth."""

_DRAWS = struct.Struct(">5Q")
_STEPS = 1 << 64


class Receiver(msgspec.Struct, frozen=True):
    """The address of the node at which a queue is, and the MAC address (or ``""``) for the address
    of each node.
    """

    address: str
    nodes: dict[str, str]

    def link_of(self, source: str, target: str, mac_address: str) -> AddressLink:
        """Return the link of a packet that has arrived. Its sender is found as in `links`."""
        if source not in self.nodes:
            source = next((node for node, mac in self.nodes.items() if mac == mac_address), "")
        return source, target if target == self.address else OTHER_ADDRESSES


class Fate(msgspec.Struct, frozen=True):
    """Delays of the packet and of its duplicate, if any; an empty tuple is a lost packet."""

    delays_ns: tuple[int, ...]
    overtakes: bool = False


_LOST = Fate(())


def fate_of(fault: LinkFault, seed: int, link: str, number: int) -> Fate:
    """Return the fate of packet `number` on `link` under `fault`."""
    digest = blake2b(f"{seed}/{link}/{number}".encode(), digest_size=_DRAWS.size).digest()
    lost, duplicated, first, second, early = _DRAWS.unpack(digest)
    if lost < fault.loss * _STEPS:
        return _LOST
    overtakes = early < fault.reordering * _STEPS
    delays = [0 if overtakes else fault.delay_ns + _share(fault.jitter_ns, first)]
    if duplicated < fault.duplication * _STEPS:
        delays.append(fault.delay_ns + _share(fault.jitter_ns, second))
    return Fate(tuple(delays), overtakes)


def _share(max_ns: int, draw: int) -> int:
    """Map a 64-bit `draw` to [0, `max_ns`], uniformly."""
    return (max_ns + 1) * draw >> 64


class Wire:
    """A link with a limit of bandwidth, which carries one packet after the other."""

    def __init__(self) -> None:
        self._ends_ns: deque[int] = deque()

    def carry(self, size: int, bandwidth_bps: int, now_ns: int) -> int | None:
        """Return when `size` further bytes are through; None if too many packets are waiting."""
        while self._ends_ns and self._ends_ns[0] <= now_ns:
            self._ends_ns.popleft()
        if len(self._ends_ns) >= QUEUE_PACKETS:
            return None
        begin_ns = self._ends_ns[-1] if self._ends_ns else now_ns
        self._ends_ns.append(begin_ns + 8 * size * 1_000_000_000 // bandwidth_bps)
        return self._ends_ns[-1]


class DelayQueue(Generic[Item]):
    """A queue of items by due time; items with equal times keep their order."""

    def __init__(self) -> None:
        self._heap: list[tuple[int, int, Item]] = []
        self._count = 0

    def __len__(self) -> int:
        return len(self._heap)

    def hold(self, due_ns: int, item: Item) -> None:
        self._count += 1
        heapq.heappush(self._heap, (due_ns, self._count, item))

    def due(self, now_ns: int) -> list[Item]:
        """Remove and return all items that are due, in order."""
        items = []
        while self._heap and self._heap[0][0] <= now_ns:
            items.append(heapq.heappop(self._heap)[2])
        return items

    def wait_ns(self, now_ns: int) -> int | None:
        """Return the time until the next item is due, at least 0; None if there is none."""
        return max(0, self._heap[0][0] - now_ns) if self._heap else None
