"""Ends a simulated run whose nodes send ever more messages, so that every run ends.

A livelock costs a real cluster its processors. In simulation it would cost time and memory without
limit while simulated time hardly passes. `LivelockGuard` compares the events of the kernel with
simulated time, the number of nodes, their heartbeats and the requests of clients; the limits are
far above what an overloaded but working cluster needs.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from reprise.cluster.worlds.reference.simulator.kernel import Kernel

CHECK_EVERY = 10_000
"""Events of the kernel between two checks."""
EVENTS_PER_REQUEST = 200
"""Events that one request of a client may cause for each node."""
EVENTS_PER_HEARTBEAT = 10
"""The same for one heartbeat of one Raft group."""
BURST_PER_NODE_S = 10_000
"""Further events per node and simulated second between two checks."""
LASTING_PER_NODE_S = 2_000
"""The same over the whole run, once it has had `LASTING_FROM` events."""
LASTING_FROM = 500_000
_SHOWN_MAX = 3
_SECOND_NS = 1_000_000_000


class Livelock(Exception):
    """The nodes keep each other busy without progress. The text names the most
    frequent messages.
    """

    def __init__(self, at_ns: int, what: str) -> None:
        super().__init__(what)
        self.at_ns = at_ns


class LivelockGuard:
    """Checks a kernel every `CHECK_EVERY` events.

    `requests` returns the number of requests so far, `messages` the messages that are on their way
    as texts. `interrupt` is called at each check and may raise. `waiting` returns the number of
    requests without an answer, whose events may come after the check. `heartbeats_hz` counts those
    of all groups.
    """

    def __init__(
        self,
        kernel: Kernel,
        nodes: int,
        requests: Callable[[], int],
        messages: Callable[[], list[str]],
        interrupt: Callable[[], None] | None = None,
        *,
        waiting: Callable[[], int] = int,
        heartbeats_hz: int = 0,
    ) -> None:
        self._kernel = kernel
        self._nodes = nodes
        self._requests = requests
        self._messages = messages
        self._interrupt = interrupt
        self._waiting = waiting
        self._heartbeats_hz = heartbeats_hz
        self._before = (0, 0, 0)
        self._left = 0
        """Events that requests from before the last check may still cause."""
        kernel.watch(CHECK_EVERY, self.check)

    def check(self) -> None:
        """Raise Livelock if there were too many events."""
        if self._interrupt is not None:
            self._interrupt()
        now = (self._kernel.now_ns, self._kernel.events, self._requests())
        time_ns, events, requests = (
            after - before for after, before in zip(now, self._before, strict=True)
        )
        self._before = now
        left = self._left + self._allowed(time_ns, requests, BURST_PER_NODE_S) - events
        self._left = min(left, self._allowed(0, self._waiting(), 0))
        lasting = max(LASTING_FROM - 1, self._allowed(now[0], now[2], LASTING_PER_NODE_S))
        if left < 0 or now[1] > lasting:
            raise Livelock(now[0], self._message())

    def _allowed(self, time_ns: int, requests: int, per_second: int) -> int:
        per_second += EVENTS_PER_HEARTBEAT * self._heartbeats_hz
        return self._nodes * (per_second * time_ns // _SECOND_NS + EVENTS_PER_REQUEST * requests)

    def _message(self) -> str:
        messages = Counter(self._messages())
        most = ", ".join(f"{count:,} {text}" for text, count in messages.most_common(_SHOWN_MAX))
        return (
            f"the nodes keep each other busy without progress: {self._kernel.events:,} events in "
            f"{self._kernel.now_ns / _SECOND_NS:.2f} s; on their way: {most or 'no messages'}"
        )
