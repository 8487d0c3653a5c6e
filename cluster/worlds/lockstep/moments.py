"""Strikes a node right after one of its system calls; see `cluster.worlds.world.Moment`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from cluster.worlds.lockstep.guests import Node, Thread
from cluster.worlds.lockstep.links import Links
from cluster.worlds.lockstep.network import Network
from cluster.worlds.lockstep.scheduler import Scheduler
from cluster.worlds.world import Moment


class ArmedMoment:
    """At most one moment. `report` returns a function that writes to a pipe of the runner, and
    closes it.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        network: Network,
        links: Links,
        nodes: Mapping[str, Node],
        report: Callable[[int], Callable[[bytes], None]],
    ) -> None:
        self._scheduler, self._network, self._links = scheduler, network, links
        self._nodes, self._report = nodes, report
        self._tell: Callable[[bytes], None] | None = None

    def arm(self, names: Sequence[str], moment: Moment, pipe: int) -> None:
        """Wait for `moment` at these nodes; `pipe` gets the name of the first that reaches it."""
        self.disarm()
        self._tell = self._report(pipe)
        for name in names:
            self._nodes[name].watcher = partial(self._watch, moment, Counter())

    def disarm(self, struck: str = "") -> None:
        """Stop waiting, and tell the runner."""
        for node in self._nodes.values():
            node.watcher = None
        tell, self._tell = self._tell, None
        if tell is not None:
            tell(struck.encode())

    def _watch(self, moment: Moment, counts: Counter[str], thread: Thread, name: str) -> None:
        counts[name] += 1
        if name != moment.name or counts[name] < moment.number:
            return
        node = thread.node
        if moment.then == "stall":
            self._scheduler.stall(thread, moment.duration_ns)
        elif moment.then == "cut":
            self._links.isolate(node.name, [*self._nodes])
        else:  # it stands still until the runner has killed it
            node.paused = True
            self._scheduler.stall(thread, 0)
        if moment.then == "hold":
            self._network.hold(node, moment.duration_ns)
        self.disarm(node.name)
