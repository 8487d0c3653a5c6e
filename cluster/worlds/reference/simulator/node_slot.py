"""The state that the simulator keeps for one node of the reference cluster: what outlives its
restarts, such as its disk and clocks, and the state of the present process (*incarnation*). Data
only.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from reprise.cluster.reference.node.clock import NodeClock, WallClock
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.requests import CrashOrder, Reply
from reprise.cluster.worlds.reference.simulator.kernel import Future

NEVER_NS = 1 << 63


class SimSlot:
    """One simulated node.

    Disk and clocks outlive its incarnations; `node` is None while it is stopped.
    """

    __slots__ = (
        "busy_until_ns",
        "changes",
        "clock",
        "disk",
        "exit_code",
        "exits",
        "held",
        "incarnation",
        "name",
        "node",
        "number",
        "orders",
        "paused",
        "waiting",
        "wake_at_ns",
        "wake_local_ns",
        "wall",
    )

    def __init__(
        self, name: str, number: int, disk: SimDisk, clock: NodeClock, wall: WallClock
    ) -> None:
        self.name = name
        self.number = number
        self.disk = disk
        self.clock = clock
        self.wall = wall
        self.node: ReferenceNode | None = None
        self.incarnation = 0
        self.changes: dict[str, Any] = {}
        """Configuration that differs from the other nodes', from the next start on."""
        self.orders: list[CrashOrder] = []
        """Crash orders given while the node was stopped; they hold from its next start on,
        including recovery."""
        self.busy_until_ns = 0
        self.wake_at_ns = -1
        """World time of the next wake; wakes scheduled for other times are ignored. -1: none."""
        self.wake_local_ns = NEVER_NS
        """The node's own time of that wake; a later deadline needs no other wake."""
        self.paused = False
        self.held: list[tuple[Callable[..., None], tuple[Any, ...]]] = []
        """Events that arrived while the node was paused; it gets them when it resumes."""
        self.waiting: dict[int, Future[Reply]] = {}
        """Requests that the present incarnation received and has not answered."""
        self.exit_code: int | None = None
        self.exits: list[Future[int | None]] = []

    def take_orders(self) -> list[CrashOrder]:
        """Return and remove the stored crash orders, for the incarnation that starts."""
        orders, self.orders = self.orders, []
        return orders

    def forget_wakes(self) -> None:
        """Cancel the scheduled wake."""
        self.wake_at_ns = -1
        self.wake_local_ns = NEVER_NS
