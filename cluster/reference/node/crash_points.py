"""`NodeProbe`: lets a test crash a node of the reference cluster at a named line of its code, a
*crash point*. `cluster.crash_points` lists them.

The nemesis *arms* a point with an order, such as "kill at the third pass", and the probe counts the
passes until the order fires. How the node then ends or stalls is up to the simulator or the real
process, which provides a `CrashAction`. The probe also checks what the node claims to be durable
against its disk.
"""

from collections.abc import Callable
from typing import Protocol

from reprise.cluster.crash_points import (
    ALL_POINTS,
    CATALOGUE,
    FAILURE_POINTS,
    KEY_POINTS,
    SEGMENT_POINTS,
    VERSION_POINTS,
)
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.requests import CrashOrder
from reprise.cluster.trace import Event, FalseClaim, HitPoint, Passed

__all__ = [
    "ALL_POINTS",
    "CATALOGUE",
    "FAILURE_POINTS",
    "KEY_POINTS",
    "SEGMENT_POINTS",
    "VERSION_POINTS",
    "CrashAction",
    "NodeProbe",
    "UnknownCrashPoint",
    "check_order",
]


class UnknownCrashPoint(ValueError):
    """The plan names a crash point that does not exist; the message lists similar ones."""


def check_order(order: CrashOrder) -> None:
    """Raise UnknownCrashPoint if the crash point does not exist or does not allow the action."""
    if order.point not in ALL_POINTS:
        family = order.point.split(".")[0]
        similar = [name for name in ALL_POINTS if name.startswith(f"{family}.")] or list(CATALOGUE)
        raise UnknownCrashPoint(f"no crash point {order.point!r}; there are {', '.join(similar)}")
    if (order.action == "error") != (order.point in FAILURE_POINTS):
        allowed = "error" if order.point in FAILURE_POINTS else "kill, power or stall"
        raise UnknownCrashPoint(f"crash point {order.point!r} takes the action {allowed}")


class CrashAction(Protocol):
    """Crashes or stalls the node: raises `SimulatedCrash`, exits, or returns after a stall."""

    def __call__(self, order: CrashOrder) -> None:
        """Carry out `order`."""


class NodeProbe:
    """The probe of one replica: fires at armed crash points, and checks durability claims against
    the disk.

    A disk with a `mark` method is called at every crash point: one that keeps a ledger, so that
    ledger and crash points share one order, or one that is observed.

    The replica keeps `index`, `opcode` and `role` up to date: the entry being processed, and its
    Raft role.
    """

    def __init__(
        self,
        *,
        node: str,
        incarnation: int,
        group: int,
        disk: Disk,
        crash_action: CrashAction,
        sink: Callable[[Event], None] | None,
        watched: frozenset[str] = frozenset(),
    ) -> None:
        self.tracing = sink is not None
        self.index = 0
        self.opcode = -1
        self.role = "follower"
        self._node = node
        self._incarnation = incarnation
        self._group = group
        self._disk = disk
        self._crash_action = crash_action
        self._sink = sink
        self._watched = watched
        self._orders: list[tuple[CrashOrder, list[int]]] = []
        self._mark: Callable[[str, str], None] | None = getattr(disk, "mark", None)

    def arm(self, order: CrashOrder) -> None:
        """Add an order that `check_order` accepts."""
        self._orders.append((order, [order.nth]))

    def disarm(self) -> None:
        self._orders.clear()

    def reach(self, point: str) -> None:
        if self._mark is not None:
            self._mark(point, f"g{self._group}/{self.index}")
        if self._watched and point in self._watched:
            self._emit_passed(point)
        if not self._orders:
            return
        for position, (order, left) in enumerate(self._orders):
            if order.point == point and self._matches(order):
                left[0] -= 1
                if left[0] == 0:
                    del self._orders[position]
                    self._fire_at(order)
                    return

    def armed(self, point: str) -> bool:
        """See `cluster.reference.probe.Probe`. Counts as a pass of the point unless it fires
        next.
        """
        for order, left in self._orders:
            if order.point == point and self._matches(order):
                if left[0] == 1:
                    return True
                left[0] -= 1
        return False

    def claim(self, durable_id: str, path: str) -> None:
        """See `cluster.reference.probe.Probe`; a false claim emits a `FalseClaim` event."""
        if self._sink is None:
            return
        missing = self._disk.unsynced(path)
        if missing:
            self._sink(
                FalseClaim(
                    node=self._node,
                    incarnation=self._incarnation,
                    group=self._group,
                    durable_id=durable_id,
                    path=path,
                    missing="; ".join(missing),
                    index=self.index,
                )
            )

    def emit(self, event: Event) -> None:
        if self._sink is not None:
            self._sink(event)

    def _matches(self, order: CrashOrder) -> bool:
        return order.opcode in (-1, self.opcode) and order.role in ("", self.role)

    def _emit_passed(self, point: str) -> None:
        self.emit(
            Passed(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                point=point,
                index=self.index,
                opcode=self.opcode,
                role=self.role,
            )
        )

    def _fire_at(self, order: CrashOrder) -> None:
        self.emit(
            HitPoint(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                point=order.point,
                action=order.action,
                index=self.index,
                opcode=self.opcode,
                role=self.role,
            )
        )
        if order.action != "error":
            self._crash_action(order)
