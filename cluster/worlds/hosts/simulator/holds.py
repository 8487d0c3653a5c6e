"""Chooses the TCP connections whose bytes arrive late in the deterministic simulator. Pure.

A connection is known by the serial number of its sending end.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from reprise.cluster.worlds.network.links import Link

_DIGITS: Final = 4
"""Messages of one kind differ by so many bytes."""


class HeldMessages:
    """Finds a node's next message that is longer than the one before, as a heartbeat is not."""

    def __init__(self, senders: Sequence[str] = ()) -> None:
        self._sizes: dict[str, dict[Link, int]] = {sender: {} for sender in senders}
        """Node whose message is to be held -> the size of the last one on each link."""

    def awaits(self, sender: str) -> bool:
        """Return whether a message of this node is still to be found."""
        return sender in self._sizes

    def takes(self, link: Link, size: int) -> bool:
        """See a message of a node that it `awaits`, and return whether that is the one."""
        sizes = self._sizes[link[0]]
        is_longer = size > sizes.get(link, size) + _DIGITS
        sizes[link] = size
        if is_longer:
            del self._sizes[link[0]]
        return is_longer


class HeldConnections:
    """Finds for each receiver the first connection that brings it a large enough packet."""

    def __init__(self) -> None:
        self._wanted: dict[str, tuple[Collection[str], int]] = {}
        """Receiver -> the senders, and the least size."""
        self.held: dict[str, int] = {}
        """Receiver -> its connection."""

    def want(self, receiver: str, senders: Collection[str], least_bytes: int) -> None:
        """Let go of an earlier connection to `receiver`, and wait for one from these `senders`."""
        self.held.pop(receiver, None)
        self._wanted[receiver] = senders, least_bytes

    def see(self, link: Link, connection: int, size: int) -> None:
        """Note a packet that is sent."""
        senders, least_bytes = self._wanted.get(link[1], ((), 0))
        if link[0] in senders and size >= least_bytes:
            self.held.setdefault(link[1], connection)
