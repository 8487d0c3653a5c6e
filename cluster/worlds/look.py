"""A snapshot of the user's running nodes, for finding out why they are stuck: their processes,
their TCP connections and, in a simulation, their stacks.

A world takes such a *look* when acknowledged work is overdue, or clients are not served.
"""

from __future__ import annotations

from typing import Protocol, runtime_checkable

import msgspec

from reprise.cluster.masking.mask import Secrets

NativeStack = tuple[tuple[str, int], ...]
"""See `CallStack.native`; the paths are those that the process sees."""


class ConnectionView(msgspec.Struct, frozen=True, kw_only=True):
    """An established connection to another node. Times count from the beginning of the load."""

    peer: str
    port: int
    """That of the side which has accepted it."""
    is_incoming: bool = False
    is_dead: bool = False
    """Whether the peer has no such connection."""
    quiet_since_ns: int = 0
    """When it last sent or received a byte."""
    is_unanswered: bool = False
    """Whether it has sent something after the last byte that it received."""


class NodeView(msgspec.Struct, frozen=True, kw_only=True):
    """A running node. Ids of processes are those of the real machine; sockets go by inode."""

    node: str
    pids: tuple[int, ...]
    connections: dict[int, ConnectionView]
    listeners: frozenset[int]
    native: dict[int, NativeStack] | None = None
    """By the id that a thread knows itself by. Only a simulation has its threads stopped."""


class Look(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes at one moment. In a simulation, `supervisor` is the id of its supervisor."""

    time_ns: int
    nodes: tuple[NodeView, ...]
    secrets: Secrets
    supervisor: int = 0


@runtime_checkable
class Looks(Protocol):
    """The method of a world that can take a `Look`."""

    async def look(self) -> None:
        """Show the user's own nodes to the harness. They notice nothing of it."""
