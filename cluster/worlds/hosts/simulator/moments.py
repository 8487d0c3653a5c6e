"""Fires a fault in the deterministic simulator right after a chosen system call of a node.

A `FaultMoment` is, for example, a node's third fsync or its send of a certain message. The node is
then stalled, cut off, or stopped until the *runner* (the process with the nemeses) has killed it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.links import SimLinks
from reprise.cluster.worlds.hosts.simulator.network import GuestNetwork
from reprise.cluster.worlds.hosts.simulator.scheduler import ThreadScheduler
from reprise.cluster.worlds.message_points import MessagePoint, MessageWatch, SampledMessage
from reprise.cluster.worlds.network.links import Link
from reprise.cluster.worlds.world import FaultMoment


class ArmedMoment:
    """The one moment that is armed, if any. `report` returns a function that writes to a pipe of
    the runner, and closes it. `at_crash` gets the thread that has just sent an armed message.
    """

    def __init__(
        self,
        scheduler: ThreadScheduler,
        network: GuestNetwork,
        links: SimLinks,
        nodes: Mapping[str, GuestNode],
        report: Callable[[int], Callable[[bytes], None]],
        *,
        at_crash: Callable[[Thread], None],
    ) -> None:
        self._at_crash = at_crash
        self._scheduler, self._network, self._links = scheduler, network, links
        self._nodes, self._report = nodes, report
        self._tell: Callable[[bytes], None] | None = None
        self._messages = MessageWatch()

    def arm(self, names: Sequence[str], moment: FaultMoment, pipe: int) -> None:
        """Wait for `moment` at these nodes; `pipe` gets the name of the first that reaches it."""
        self.disarm()
        self._tell = self._report(pipe)
        if moment.message is not None:
            self.watch_messages(names, moment.message, moment.number)
            return
        for name in names:
            self._nodes[name].watcher = partial(self._watch, moment, Counter())

    def watch_messages(
        self, names: Sequence[str], point: MessagePoint | None = None, number: int = 1
    ) -> None:
        """Sample what these nodes send, and stop the first that reaches `point` `number` times."""
        self._messages = MessageWatch(point, number)
        self._network.gate = self._lets_pass
        for name in names:
            self._nodes[name].watcher = self._look_at_send

    def sample(self) -> list[SampledMessage]:
        """Return the messages that were watched last."""
        return self._messages.sample

    def disarm(self, fired_at: str = "") -> None:
        """Stop waiting, and tell the runner."""
        self._network.gate = None
        for node in self._nodes.values():
            node.watcher = None
        self._tell_runner(fired_at)

    def _tell_runner(self, fired_at: str) -> None:
        tell, self._tell = self._tell, None
        if tell is not None:
            tell(fired_at.encode())

    def _look_at_send(self, thread: Thread, name: str) -> None:
        """Let the network take a message at once, so that its thread can stop right behind it."""
        if name == "send":
            self._network.collect(self._network.sent.poll(0, 1024))
            if thread.node.paused:
                self._at_crash(thread)
                self._scheduler.stall(thread, 0)

    def _lets_pass(self, link: Link, ports: tuple[int, int], data: bytes) -> bool:
        node, receiver = map(self._nodes.get, link)
        if receiver is not None and receiver.watcher is not None:
            self._messages.receives(link, ports, data)
        if node is None or node.watcher is None or not node.processes:
            return True
        if not self._messages.reaches(link, ports, data):
            return True
        node.paused = True  # until the runner has killed it
        self._tell_runner(node.name)
        return self._messages.lets_it_arrive

    def _watch(self, moment: FaultMoment, counts: Counter[str], thread: Thread, name: str) -> None:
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
