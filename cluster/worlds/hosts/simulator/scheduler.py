"""The scheduler of the deterministic simulator: draws which thread runs next, fires timers, and
lets the simulated clock jump while all threads wait.

Only one thread of all nodes runs at a time. A *parked* thread is one that waits in a simulated
system call. Pure: the clock and the random draws are passed in.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heapify, heappop, heappush
from typing import Any

from reprise.cluster.worlds.hosts.simulator.clocks import EPOCH_NS, MILLISECOND_NS
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread

NOW, READINGS_LEFT, MONOTONIC, WALL = 0, 1, 2, 3
"""Indexes in the clock: the time of the world, how often a thread may still read it before it must
yield, and what the clocks of the running node add to it.
"""
NEVER = 1 << 63

_CALL_NS = 2000
"""How long a system call takes, with the readings of the clock before it.

Each reading adds a nanosecond, so that no two are equal, but the next call swallows these. Python
reads the clock whenever it takes a lock, also to import a module or to print. If that took time, a
replay would differ after an added print, and with other packages installed.
"""
_MANY_READINGS_NS = 10_000
"""More readings than fit into a call take a multiple of this."""
_READINGS_MAX, _READINGS_IN_A_LOOP = 8192, 1024
"""A thread that reads the clock so often without a call waits for it in a loop, and yields; from
then on sooner.
"""
_READINGS_OF_A_FAULT = 4
"""A fault costs much more processor time than a reading."""
_PREEMPTION = 1 / 64
"""The chance that others run before a call."""
_LAG_CHANCE, _LAG_MAX_NS = 1 / 8, 30 * MILLISECOND_NS
"""Computing takes no time here. In its place a preempted thread lags now and then, and a forked one
always.
"""
_STREAK_MAX = 5000
_REST_NS = 5 * MILLISECOND_NS
"""A thread that has made so many calls without waiting rests when it is preempted: a busy loop
would otherwise keep the clock from moving.
"""
_CANCELLED_MAX = 4096


def throw(error: Exception) -> None:
    """Raise `error`; the action of a timer that ends the simulation."""
    raise error


class ThreadScheduler:
    """The threads that can run, and the timers. `draw` returns a number in [0, 1)."""

    def __init__(self, clock: memoryview, draw: Callable[[], float]) -> None:
        self.clock = clock
        self.changed: dict[GuestNode, None] = {}
        """Nodes whose descriptors may have become ready."""
        self.always_polled: dict[GuestNode, None] = {}
        """Nodes that others can reach without the network, so that nobody marks them as changed."""
        self._draw = draw
        self._ready: list[Thread] = []
        self._timers: list[list[Any]] = []
        """A heap of time, number, action and argument; the action of a cancelled timer is None."""
        self._set = 0
        self._timers_max = _CANCELLED_MAX
        self._skewed: GuestNode | None = None
        self._stop_ns = NEVER
        self._stop = Exception()
        self._unread_ns = clock[NOW]
        """The time before the running thread's readings of the clock since its last call."""
        clock[READINGS_LEFT] = _READINGS_MAX

    def at(self, when_ns: int, action: Callable[[Any], object], argument: object) -> list[Any]:
        """Call `action` with `argument` at this time of the world; return the timer."""
        self._set += 1
        timer = [when_ns, self._set, action, argument]
        heappush(self._timers, timer)
        if len(self._timers) > self._timers_max:
            self._timers[:] = [timer for timer in self._timers if timer[2]]
            heapify(self._timers)
            self._timers_max = 2 * len(self._timers) + _CANCELLED_MAX
        return timer

    def stop_at(self, when_ns: int, stop: Exception) -> None:
        """Raise `stop` at this time, also in the middle of a thread's turn, before its call."""
        # Users take the time from a trace of calls, which rounds it to microseconds.
        self._stop_ns = when_ns - 500
        self._stop = stop
        self.at(when_ns, throw, stop)

    def cancel(self, timer: list[Any]) -> None:
        """Keep a timer from firing."""
        timer[2] = timer[3] = None

    def step(self, thread: Thread) -> bool:
        """Let the call of `thread` take its time, once. Return False if others run before it."""
        if thread.began_ns:
            return True
        clock = self.clock
        percent = thread.node.cpu_percent
        read_ns = clock[NOW] - self._unread_ns
        took_ns = _CALL_NS
        if read_ns >= _CALL_NS:
            took_ns = (read_ns // _MANY_READINGS_NS + 1) * _MANY_READINGS_NS
        clock[NOW] = thread.began_ns = self._unread_ns = self._unread_ns + took_ns
        clock[READINGS_LEFT] = _READINGS_MAX if clock[READINGS_LEFT] > 0 else _READINGS_IN_A_LOOP
        if thread.began_ns >= self._stop_ns:
            raise self._stop
        thread.streak += 1
        if self._draw() >= _PREEMPTION:
            return True
        thread.release()
        rest_ns = _REST_NS if thread.streak > _STREAK_MAX else 0
        if self._draw() < _LAG_CHANCE:
            rest_ns += int(self._draw() * _LAG_MAX_NS)
        if 0 < percent < 100:
            rest_ns += _REST_NS * (100 - percent) // percent
        self.park(thread, thread.began_ns + rest_ns)
        return False

    def count_reading(self, thread: Thread) -> None:
        """Note that a thread has read the clock by a fault; if it does so in a loop, it rests."""
        self.clock[READINGS_LEFT] -= _READINGS_OF_A_FAULT
        if self.clock[READINGS_LEFT] <= 0:
            self.clock[READINGS_LEFT] = _READINGS_IN_A_LOOP
            self.park(thread, self.clock[NOW] + MILLISECOND_NS)
            thread.again = False

    def park(self, thread: Thread, until_ns: int) -> None:
        """Stop `thread` until `wake` or this time; then its handler is called again."""
        thread.runs = False
        thread.parked = True
        thread.again = True
        if until_ns < NEVER:
            thread.timer = self.at(until_ns, self.wake, thread)

    def wake(self, thread: Thread) -> None:
        """Let a parked thread run when it is drawn."""
        if thread.parked:
            self._unpark(thread)
            self._ready.append(thread)

    def stall(self, thread: Thread, duration_ns: int) -> None:
        """Let the running thread stand still where it is, also if it has just been parked."""
        again = thread.again
        self._unpark(thread)
        self.park(thread, self.clock[NOW] + duration_ns)
        thread.again = again
        thread.suspended = True

    def add(self, thread: Thread, *, lags: bool) -> None:
        """Let a new thread run when it is drawn, or if it `lags`, a drawn time later."""
        self.park(thread, self.clock[NOW] + (int(self._draw() * _LAG_MAX_NS) if lags else 0))
        thread.again = False

    def remove(self, thread: Thread) -> None:
        """Forget a thread that has ended."""
        thread.runs = False
        self._unpark(thread)
        for waiting in (self._ready, thread.node.held):
            if thread in waiting:
                waiting.remove(thread)
        self.changed[thread.node] = None

    def resume(self, node: GuestNode) -> None:
        """End the pause of a node."""
        node.paused = False
        self._ready += node.held
        node.held.clear()

    def next_thread(self) -> Thread:
        """Return the thread that runs next; the clock jumps while all wait. One timer must
        be left.
        """
        clock = self.clock
        timers = self._timers
        ready = self._ready
        changed = self.changed
        if self._skewed is not None:
            self._skewed.clock.latest_ns = clock[NOW] + clock[MONOTONIC]
            clock[MONOTONIC] = 0
            clock[WALL] = EPOCH_NS
            self._skewed = None
        if self.always_polled:
            changed.update(self.always_polled)
        while True:
            while timers[0][0] <= clock[NOW]:
                _, _, action, argument = heappop(timers)
                if action:
                    action(argument)
            for node in changed:
                for thread in node.pollers.ready():
                    self.wake(thread)
            changed.clear()
            while ready:
                thread = ready.pop(int(self._draw() * len(ready)) if len(ready) > 1 else 0)
                node = thread.node
                if node.paused or thread.process.stopped:
                    node.held.append(thread)
                    continue
                if not node.clock.right:
                    self._skewed = node
                    clock[MONOTONIC], clock[WALL] = node.clock.offsets(clock[NOW])
                changed[node] = None
                self._unread_ns = clock[NOW]
                return thread
            clock[NOW] = timers[0][0]

    def _unpark(self, thread: Thread) -> None:
        thread.parked = thread.suspended = False
        if thread.timer is not None:
            thread.timer[2] = thread.timer[3] = None
            thread.timer = None
        if thread.poller is not None:
            thread.node.pollers.discard(thread)
