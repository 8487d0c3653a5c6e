"""A simulated world with an observer of every crash point passed (with the disk at that moment) and
every message sent.

Observing draws nothing, takes no simulated time and changes nothing: the run is the same as without
it.
"""

from __future__ import annotations

from typing import Any, Protocol

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.replica import Outbox
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.requests import Reply
from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot
from reprise.cluster.worlds.reference.simulator.world import SimWorld


class WorldObserver(Protocol):
    """The observer. It must not change its arguments."""

    def passed(self, node: str, group: int, point: str, disk: SimDisk, config: NodeConfig) -> None:
        """`node`, started with `config`, passes `point` in `group`; `disk` is its disk now."""

    def sent(self, group: int, message: Message) -> None:
        """A node sends `message`."""


class _ObservedDisk(SimDisk):
    """A disk that reports crash points to the observer."""

    def __init__(self, world: ObservedWorld, node: str, **costs: int) -> None:
        super().__init__(**costs)
        self._world = world
        self._node = node

    def mark(self, point: str, entry: str) -> None:
        super().mark(point, entry)
        group = int(entry.partition("/")[0].removeprefix("g"))
        world = self._world
        world.watcher.passed(self._node, group, point, self, world.configs[self._node])


class _ObservedOutbox:
    """An outbox that reports messages when they are sent."""

    def __init__(self, inner: Outbox, watcher: WorldObserver) -> None:
        self._inner = inner
        self._watcher = watcher

    def send(self, group: int, message: Message) -> None:
        self._watcher.sent(group, message)
        self._inner.send(group, message)

    def complete(self, request: int, reply: Reply) -> None:
        self._inner.complete(request, reply)


class ObservedWorld(SimWorld):
    """A `SimWorld` that reports to `watcher`."""

    def __init__(self, *arguments: Any, watcher: WorldObserver, **options: Any) -> None:
        self.watcher = watcher
        self.configs: dict[str, NodeConfig] = {}
        """Node -> configuration of its present or last incarnation."""
        super().__init__(*arguments, **options)

    def make_disk(self, node: str) -> SimDisk:
        costs = {"fsync_ns": self._options.fsync_ns, "write_ns": self._options.write_ns}
        return _ObservedDisk(self, node, **costs)

    def make_outbox(self, slot: SimSlot) -> Outbox:
        return _ObservedOutbox(super().make_outbox(slot), self.watcher)

    def open_node(self, local_ns: int, slot: SimSlot, config: NodeConfig) -> None:
        self.configs[slot.name] = config
        super().open_node(local_ns, slot, config)
