"""The list of crash points, and the probe that strikes at them.

A name begins with the path that passes it: every entry, a registration, data keys (`KEY_POINTS`),
versions (`VERSION_POINTS`), a local snapshot, the installation of a received one, or a change of
membership. What a strike does is up to the world, which provides a `Strike`. To add a crash point,
add it to `CATALOGUE` and call `probe.reach` there.

The order of the `inst.*` points matters: the Raft snapshot record is saved before the store is
replaced, so that a crash between them leads to another restore, never to an applied index beyond
the log.
"""

from collections.abc import Callable
from typing import Protocol

from cluster.reference.storage.disk import Disk
from cluster.requests import CrashOrder
from cluster.trace import Event, FalseClaim, HitPoint, Passed

CATALOGUE: dict[str, str] = {
    "wal.before_append": "an entry or vote is about to be written to the log",
    "wal.torn_tail": "half of a log frame is written",
    "wal.after_write_before_fsync": "the log frame is written, not fsynced",
    "wal.after_fsync": "the log frame is durable",
    "eng.after_send_before_apply": "messages to peers are sent, committed entries are not applied",
    "eng.before_apply": "one committed entry is about to be applied",
    "eng.after_apply_before_set_applied": "the entry took effect, the applied index has not moved",
    "eng.after_set_applied_before_resolve": (
        "the applied index has moved, the proposer has no reply"
    ),
    "eng.after_resolve": "the proposer has its reply",
    "eng.halt": "the replica is about to halt",
    "reg.before_get": "a registration is about to read its row",
    "reg.after_get_before_set": "the row was read, nothing is written",
    "reg.mid_set": "the row is in the store's log, not fsynced",
    "reg.after_set": "the row is durable",
    "reg.after_return": "the applier returned",
    "reg.get_error": "the store fails to read the row",
    "reg.close_error": "the store reports that the row it returned may be wrong",
    "reg.set_error": "the store fails to write the row",
    "reg.row_corrupt": "the row is overwritten by 11 bytes",
    "snap.trigger": "a local snapshot is due",
    "snap.store_snapshot_taken": "the store was read into memory",
    "snap.tmp_partial": "part of the snapshot file is written",
    "snap.tmp_fsynced": "the temporary file is durable",
    "snap.renamed": "the snapshot file has its name",
    "snap.dirsynced": "the name is durable",
    "snap.applied_index_bumped": "the durable applied index covers the snapshot",
    "snap.raft_snap_file_written": "the raft snapshot file is durable",
    "snap.wal_snap_record_saved": "the log names the snapshot",
    "snap.log_compacted": "the log in memory starts after the snapshot",
    "snap.purged": "old snapshots and segments are gone",
    "inst.spooling": "part of a received snapshot is spooled",
    "inst.spooled_fsynced": "the spool is complete and durable",
    "inst.fsm_renamed": "the spool has its final name",
    "inst.wal_saved": "the log names the received snapshot",
    "inst.before_restore": "the store is about to be replaced",
    "inst.temp_store_filled": "the new store is complete beside the old one",
    "inst.live_renamed_to_backup": "there is no live store",
    "inst.temp_renamed_to_live": "the new store is live, the backup remains",
    "inst.after_restore": "the backup is gone",
    "inst.peers_saved": "the membership file is written",
    "join.after_confchange_proposed": "the leader appended a change of membership",
    "join.after_confchange_applied_before_peers_file": (
        "the change is applied, the membership file is old"
    ),
}
"""Every crash point of any node, and what has happened when it is reached."""

_SIDECAR_STEPS = {
    "tmp_created": "the new sidecar is created under a temporary name",
    "partial": "half of it is written",
    "written": "all of it is written, not fsynced",
    "fsynced": "its content is durable",
    "renamed": "it has its name",
    "dirsynced": "the name is durable",
}


def _key_points(path: str, what: str) -> dict[str, str]:
    """Return the crash points of an entry that changes the data keys."""
    return {
        f"{path}.validated": f"{what}: the entry is valid, nothing has changed",
        f"{path}.unwrapped": f"{what}: its keys can be decrypted",
        f"{path}.row": f"{what}: the rows of keystore and writers are durable, the sidecar is old",
        **_sidecar_points(path, what),
        f"{path}.done": f"{what}: everything but the applied index is durable",
    }


def _sidecar_points(path: str, what: str) -> dict[str, str]:
    return {
        f"{path}.keystore": f"{what}: the data keys are in memory",
        **{f"{path}.sidecar.{step}": f"{what}: {text}" for step, text in _SIDECAR_STEPS.items()},
        f"{path}.cache": f"{what}: the sidecar is durable and in use",
    }


KEY_POINTS: dict[str, str] = {
    **_key_points("boot", "bootstrap"),
    **_key_points("rot", "rotation"),
    **_key_points("cutover_storage", "storage cutover"),
    **_key_points("cutover_raft", "raft cutover"),
    **_sidecar_points("adopt", "a sidecar that is older than the store"),
    "bump.before_write": "a process is about to begin an epoch",
    **{f"bump.sidecar.{step}": f"new epoch: {text}" for step, text in _SIDECAR_STEPS.items()},
    "bump.after_before_first_nonce": "the epoch is durable, and no nonce of it is used",
}
"""The crash points of nodes with data keys. Runs without them never pass one."""

VERSION_POINTS: dict[str, str] = {
    "versions.pending": "the watermark of a compaction is durable, no version is deleted",
    "versions.some_deleted": "some old versions are deleted",
    "versions.final": "all old versions are deleted, and the watermark is final",
}
"""The crash points of stores with versions."""

SEGMENT_POINTS: dict[str, str] = {
    "segment.created": "a new segment of the log has no header yet",
    "segment.written": "its header is written; neither it nor the name is durable",
}
"""The crash points of a new segment. Nodes pass them too seldom for random schedules."""

ALL_POINTS: dict[str, str] = {**CATALOGUE, **KEY_POINTS, **VERSION_POINTS, **SEGMENT_POINTS}

FAILURE_POINTS = frozenset({"reg.get_error", "reg.close_error", "reg.set_error", "reg.row_corrupt"})
"""Points that make the store fail (`action` ``error``) instead of ending the node."""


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


class Strike(Protocol):
    """Ends or stalls the node: raises `Crash`, ends the process, or returns after a stall."""

    def __call__(self, order: CrashOrder) -> None:
        """Carry out `order`."""


class NodeProbe:
    """The probe of one replica: strikes at armed crash points, and checks durability claims against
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
        strike: Strike,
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
        self._strike = strike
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
                    self._strike_at(order)
                    return

    def armed(self, point: str) -> bool:
        """See `cluster.reference.probe.Probe`. Counts as a pass of the point unless it strikes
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

    def _strike_at(self, order: CrashOrder) -> None:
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
            self._strike(order)
