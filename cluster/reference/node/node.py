"""All Raft groups of one process; deterministic.

`ReferenceNode.open` locks the data directory, then opens group after group. If group k fails,
groups 1..k-1 are closed and the lock is released, so that the same process may try again.

A group that halts ends the process, because a restart repairs what was wrong with this node only.
If the cause is the entry, the next start serves the other groups without this one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.clock import TimestampSource
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import CrashAction, NodeProbe
from reprise.cluster.reference.node.halted import NodeHalted
from reprise.cluster.reference.node.key_guards import KeySource, open_keys
from reprise.cluster.reference.node.replica import Outbox, Replica
from reprise.cluster.reference.node.request_handlers import RequestHandlers
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.requests import CrashOrder, Request
from reprise.cluster.trace import Event


class ReferenceNode:
    """A running node. Create it with `open`; after `receive` or `request`, call `work`."""

    def __init__(
        self,
        config: NodeConfig,
        replicas: dict[int, Replica],
        outbox: Outbox,
        release: Callable[[], None],
        stamps: TimestampSource,
        *,
        halted: Sequence[NodeHalted] = (),
    ) -> None:
        self.config = config
        self.replicas = replicas
        self.halted = halted
        """The halts of the groups that this node does not serve."""
        self._release = release
        self._handlers = RequestHandlers(config, replicas, outbox, stamps)

    @classmethod
    def open(
        cls,
        config: NodeConfig,
        *,
        disk: Disk,
        parts: Components,
        outbox: Outbox,
        crash_action: CrashAction,
        sink: Callable[[Event], None] | None,
        orders: Sequence[CrashOrder],
        below: Callable[[int], int],
        now_ns: int,
        wall_ns: Callable[[], int],
        kek: KeySource | None = None,
    ) -> ReferenceNode:
        """Open every group and replay committed entries.

        `crash_action` carries out armed crash points, `sink` receives the trace (None: no trace),
        `orders` are armed before recovery begins, `below(n)` draws election timeouts, `wall_ns`
        reads the wall clock (no decision needs it to be right), `kek` the key-encryption key.

        Raises LockHeld (another process uses this directory), NodeHalted (exit code 78; every group
        has halted),
        LogDamaged, StoreRefused, SnapshotCorrupt and UnsupportedStoreForWriterRegistry (refused to
        start; nothing was changed), and what `key_guards.open_keys` raises.
        """
        lock = disk.lock("LOCK")
        replicas: dict[int, Replica] = {}
        halted: list[NodeHalted] = []
        kind: type[Replica] = parts.replica or Replica
        try:
            probes = [
                _probe(config, group, disk, crash_action, sink) for group in range(config.groups)
            ]
            for order in orders:
                if order.group < config.groups:
                    probes[order.group].arm(order)
            keys = open_keys(
                parts.keys, config=config, disk=disk, kek=kek, probe=probes[0], wall_ns=wall_ns
            )
            for group, probe in enumerate(probes):
                try:
                    replicas[group] = kind.open(
                        config=config,
                        group=group,
                        disk=disk,
                        parts=parts
                        if keys is None
                        else _with_keys(parts, keys, group, config.groups),
                        probe=probe,
                        outbox=outbox,
                        below=below,
                        now_ns=now_ns,
                        wall_ns=wall_ns,
                    )
                except NodeHalted as halt:
                    halted.append(halt)
                    if len(halted) == config.groups or not kind.halts_alone(halt):
                        raise
        except BaseException:
            for replica in replicas.values():
                replica.abandon()
            lock.release()
            raise
        return cls(config, replicas, outbox, lock.release, TimestampSource(wall_ns), halted=halted)

    def receive(self, group: int, message: Message, now_ns: int) -> None:
        """Take a peer's message for one group; drop it if this node does not have the group."""
        replica = self.replicas.get(group)
        if replica is not None:
            replica.receive(message, now_ns)

    def request(self, number: int, request: Request, now_ns: int) -> None:
        """Take a request; the outbox gets the reply for `number` now or later."""
        self._handlers.request(number, request, now_ns)

    def work(self, now_ns: int) -> None:
        """Process everything that is ready. Raises NodeHalted."""
        for replica in self.replicas.values():
            replica.work(now_ns)

    def wake(self, now_ns: int) -> None:
        """Run what is due, then the work that results."""
        for replica in self.replicas.values():
            replica.wake(now_ns)
            replica.work(now_ns)

    def deadline_ns(self, now_ns: int) -> int:
        """Return when `wake` is needed next, in this node's time."""
        earliest_ns = -1
        for replica in self.replicas.values():
            deadline_ns = replica.deadline_ns(now_ns)
            if earliest_ns < 0 or deadline_ns < earliest_ns:
                earliest_ns = deadline_ns
        return earliest_ns

    def state(self, group: int) -> dict[str, Any] | None:
        """Return the live state of one group, or None if it has halted."""
        return self._handlers.state(group) if group in self.replicas else None

    def arm(self, order: CrashOrder) -> None:
        """Arm an order that `check_order` accepts.

        Ignore it if this node does not have its group.
        """
        if order.group in self.replicas:
            self.replicas[order.group].probe.arm(order)

    def disarm(self) -> None:
        for replica in self.replicas.values():
            replica.probe.disarm()

    def close(self) -> None:
        """Stop cleanly."""
        for replica in self.replicas.values():
            replica.close()
        self._release()

    def abandon(self) -> None:
        """Release everything without writing: the process has crashed."""
        for replica in self.replicas.values():
            replica.abandon()
        self._release()


def _probe(
    config: NodeConfig,
    group: int,
    disk: Disk,
    crash_action: CrashAction,
    sink: Callable[[Event], None] | None,
) -> NodeProbe:
    return NodeProbe(
        node=config.name,
        incarnation=config.incarnation,
        group=group,
        disk=disk,
        crash_action=crash_action,
        sink=sink,
        watched=frozenset(config.watched_points),
    )


def _with_keys(parts: Components, keys: NodeKeys, group: int, groups: int) -> Components:
    """Return the parts of a group whose applier has the data keys of the node."""
    applier = partial(parts.key_applier, keys=keys, group=group, groups=groups)
    with_keys: Components = msgspec.structs.replace(parts, applier=applier)
    return with_keys
