"""Simulates the system calls that wait, on the clock of the deterministic simulator: sleeps, polls,
and waits for signals. A thread that must wait is *parked*: it stays stopped while others run.

Descriptors are polled here, on copies, and the kernel makes a call only when it will not block:
if a descriptor is ready, a signal is pending, or an argument is wrong. So errors and restarts are
its own.
"""

from __future__ import annotations

import errno
import select
from collections.abc import Iterable
from struct import Struct

from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS, SECOND_NS, WALL_CLOCKS
from reprise.cluster.worlds.hosts.simulator.cpu_clocks import use, user_of
from reprise.cluster.worlds.hosts.simulator.guests import PAIR, POINTER, RESULT, Thread
from reprise.cluster.worlds.hosts.simulator.pending_signals import has_signal, signals_read
from reprise.cluster.worlds.hosts.simulator.scheduler import (
    MONOTONIC,
    NEVER,
    NOW,
    WALL,
    ThreadScheduler,
)
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.linux.abi import int32

INVALID = -1
"""What `time_at` returns for a time that the kernel refuses."""
PARKED, SIGNALLED, TIMED_OUT, READY = range(4)
"""What `WaitCalls.wait` and `WaitCalls.wait_for` return."""

_SLEEP_MIN_NS = MILLISECOND_NS
"""Shorter sleeps last this long: the runtime of Go would otherwise wake 50,000 times a second."""
_YIELD_NS, _YIELD_STREAK = 20_000, 100
_SLEEPING_CLOCKS = (0, 1, 7, 8, 9, 11)
_EPOLL_PLAIN, _EPOLL_EXACT = NUMBERS["epoll_wait"], NUMBERS["epoll_pwait2"]
_MASK_SIZE, _POLLED_MAX = 8, 1 << 20
_POLLED = Struct("ih2x")


def time_at(thread: Thread, address: int, unit_ns: int = 1) -> int:
    """Return the timespec at `address`, or with a unit of 1000 the timeval; `NEVER` for null."""
    if not address:
        return NEVER
    data = thread.peek(address, 16)
    seconds, part = PAIR.unpack(data) if len(data) == 16 else (INVALID, 0)
    if seconds < 0 or not 0 <= part * unit_ns < SECOND_NS:
        return INVALID
    return int(min(NEVER, seconds * SECOND_NS + part * unit_ns))


class WaitCalls:
    """The handlers of these system calls, and `wait` for the handlers in other modules."""

    def __init__(self, scheduler: ThreadScheduler) -> None:
        self._scheduler = scheduler
        self._clock = scheduler.clock

    def after(self, thread: Thread, duration_ns: int) -> int:
        """Return the time of the world at which a timeout of the thread's call ends."""
        return thread.began_ns + thread.node.clock.lasting(duration_ns)

    def when(self, thread: Thread, reading_ns: int, *, wall: bool) -> int:
        """Return the time of the world at which a clock of the running thread
        shows `reading_ns`.
        """
        now_ns = self._clock[NOW]
        left_ns = reading_ns - now_ns - self._clock[WALL if wall else MONOTONIC]
        return now_ns + (left_ns if wall else thread.node.clock.lasting(left_ns))

    def wait(self, thread: Thread, until_ns: int, mask: int = 0, wanted: int = 0) -> int:
        """Park the thread, unless a signal or the time ends its wait.

        `mask` is the address of the signals that the call blocks; `wanted` end it even if blocked.
        """
        if thread.signalled and has_signal(thread, mask, wanted):
            return SIGNALLED
        if until_ns <= self._clock[NOW]:
            return TIMED_OUT
        thread.streak = 0
        self._scheduler.park(thread, until_ns)
        return PARKED

    def wait_for(
        self, thread: Thread, polled: Iterable[tuple[int, int]], until_ns: int, mask: int = 0
    ) -> int:
        """Like `wait`, but return `READY` if one of these descriptors has one of its events."""
        if thread.signalled:
            polled = [*polled]
            if has_signal(thread, mask) or _signalfd_is_ready(thread, polled):
                return SIGNALLED
        poller = thread.poller
        if poller is None:
            poller = select.poll()
            thread.polled = {}
            for descriptor, events in polled:
                copy = thread.borrow(descriptor)
                if copy < 0:
                    return READY  # for an error
                poller.register(copy, events)
                thread.polled[copy] = events
            thread.poller = poller if thread.copies else None
        if poller.poll(0):
            return READY
        if until_ns <= self._clock[NOW]:
            return TIMED_OUT
        if thread.poller is not None:
            thread.node.pollers.add(thread)
        thread.streak = 0
        self._scheduler.park(thread, until_ns)
        return PARKED

    @handles("nanosleep")
    def _nanosleep(self, thread: Thread, duration: int, left: int, *_: int) -> None:
        self._sleep(thread, 1, 0, duration, left)

    @handles("clock_nanosleep")
    def _sleep(self, thread: Thread, clock: int, absolute: int, time: int, *more: int) -> None:
        time_ns = time_at(thread, time)
        clock = int32(clock)
        if not time or time_ns == INVALID:
            return
        if clock not in _SLEEPING_CLOCKS:
            if user_of(thread, clock) is not None:
                thread.refuse("a sleep by processor time", errno.EINVAL)
            return
        if absolute & 1:
            until_ns = self.when(thread, time_ns, wall=clock in WALL_CLOCKS)
        else:
            until_ns = self.after(thread, time_ns)
        ending = self.wait(thread, max(until_ns, thread.began_ns + _SLEEP_MIN_NS))
        if ending == SIGNALLED and not absolute & 1:
            thread.poke(more[0], self._left(until_ns, 1))
        if ending:
            thread.answer(-errno.EINTR if ending == SIGNALLED else 0)

    @handles("sched_yield")
    def _yield(self, thread: Thread, *_: int) -> None:
        """The longer a thread spins, the longer others run."""
        thread.answer(0)
        thread.streak += _YIELD_STREAK
        rest_ns = min(_SLEEP_MIN_NS, _YIELD_NS + 50 * thread.streak)
        use(thread, rest_ns)
        self._rest(thread, rest_ns)

    @handles("pause")
    def _pause(self, thread: Thread, *_: int) -> None:
        self.wait(thread, NEVER)

    @handles("rt_sigsuspend")
    def _suspend(self, thread: Thread, mask: int, size: int, *_: int) -> None:
        if size == _MASK_SIZE and thread.peek(mask, size):
            thread.signalled = True  # nobody tells it of a blocked SIGPIPE, or one before its birth
            self.wait(thread, NEVER, mask)

    @handles("rt_sigtimedwait")
    def _take_signal(self, thread: Thread, wanted: int, _: int, timeout: int, *more: int) -> None:
        timeout_ns = time_at(thread, timeout)
        thread.signalled = True
        if timeout_ns == INVALID or more[0] != _MASK_SIZE or not thread.peek(wanted, _MASK_SIZE):
            return
        until_ns = self.after(thread, timeout_ns)
        if self.wait(thread, until_ns, 0, thread.integer(wanted)) == TIMED_OUT:
            thread.answer(-errno.EAGAIN)

    @handles("epoll_wait", "epoll_pwait", "epoll_pwait2")
    def _epoll(self, thread: Thread, epoll: int, _: int, most: int, *more: int) -> None:
        exact = thread.number == _EPOLL_EXACT
        plain = thread.number == _EPOLL_PLAIN
        timeout_ns = time_at(thread, more[0]) if exact else _milliseconds(more[0])
        if timeout_ns == INVALID or int32(most) <= 0:
            return
        until_ns = self.after(thread, timeout_ns)
        polled = [(epoll, select.POLLIN)]
        if self.wait_for(thread, polled, until_ns, 0 if plain else more[1]) == TIMED_OUT:
            thread.answer(0)

    @handles("poll", "ppoll")
    def _poll(self, thread: Thread, entries: int, count: int, timeout: int, *more: int) -> None:
        exact = thread.number == NUMBERS["ppoll"]
        count = count & 0xFFFFFFFF
        timeout_ns = time_at(thread, timeout) if exact else _milliseconds(timeout)
        data = thread.peek(entries, _POLLED.size * min(count, _POLLED_MAX))
        if timeout_ns == INVALID or len(data) < _POLLED.size * count:
            return
        until_ns = self.after(thread, timeout_ns)
        polled = [*_POLLED.iter_unpack(data)]
        events: dict[int, int] = {}
        for descriptor, wanted in polled:
            if descriptor >= 0:
                events[descriptor] = events.get(descriptor, 0) | wanted & 0x7FFF
        _forget_closed(thread)
        ending = self.wait_for(thread, events.items(), until_ns, more[0] if exact else 0)
        if ending == TIMED_OUT:
            thread.poke(entries, b"".join([_POLLED.pack(*entry) for entry in polled]))
            thread.answer(0)
        if ending and exact and timeout:
            thread.poke(timeout, self._left(until_ns, 1))

    @handles("select", "pselect6")
    def _select(self, thread: Thread, count: int, *arguments: int) -> None:
        """The kernel leaves the timeout as it is, see `system_calls.PERSONALITY`."""
        *sets, timeout, signals = arguments
        unit_ns = 1000 if thread.number == NUMBERS["select"] else 1
        count = int32(count)
        timeout_ns = time_at(thread, timeout, unit_ns)
        if timeout_ns == INVALID and unit_ns > 1:
            timeout_ns = _long_timeval(thread, timeout)
        if timeout_ns == INVALID or count < 0:
            return
        _forget_closed(thread)
        until_ns = self.after(thread, timeout_ns)
        events = _selected(thread, count, sets)
        mask = thread.integer(signals) if signals and unit_ns == 1 else 0
        ending = self.wait_for(thread, events.items(), until_ns, mask)
        if ending == TIMED_OUT:
            for address in filter(None, sets):
                thread.poke(address, bytes((count + 63) // 64 * 8))
            thread.answer(0)
        if ending and timeout:
            thread.poke(timeout, self._left(until_ns, unit_ns))

    def repeat(self, thread: Thread, until_ns: int) -> None:
        """Let a thread make the call that has just returned again, at this time or when it is
        woken.
        """
        thread.set({POINTER: thread.registers[POINTER] - 2, RESULT: thread.number})
        self._scheduler.park(thread, until_ns)
        thread.again = False
        thread.streak = 0

    def _rest(self, thread: Thread, duration_ns: int) -> None:
        self._scheduler.park(thread, self._clock[NOW] + duration_ns)
        thread.again = False

    def _left(self, until_ns: int, unit_ns: int) -> bytes:
        seconds, part_ns = divmod(max(0, until_ns - self._clock[NOW]), SECOND_NS)
        return PAIR.pack(seconds, part_ns // unit_ns)


def _forget_closed(thread: Thread) -> None:
    """Let a poll that was woken by a closed descriptor look again at what has that number now."""
    if thread.poller is not None and len(thread.process.threads) > 1:
        ready = {copy for copy, _ in thread.poller.poll(0)}
        if any(
            thread.has_lost(descriptor)
            for descriptor, copy in thread.copies.items()
            if copy in ready
        ):
            thread.release()


def _milliseconds(timeout: int) -> int:
    return NEVER if timeout & 0x80000000 else (timeout & 0xFFFFFFFF) * MILLISECOND_NS


def _long_timeval(thread: Thread, address: int) -> int:
    """Return a timeout of select, which takes more than a million microseconds too."""
    data = thread.peek(address, 16)
    seconds, micros = PAIR.unpack(data) if len(data) == 16 else (INVALID, 0)
    return INVALID if min(seconds, micros) < 0 else min(NEVER, seconds * SECOND_NS + micros * 1000)


def _selected(thread: Thread, count: int, sets: list[int]) -> dict[int, int]:
    """Return the events that select waits for, by descriptor.

    A poll reports every hang-up, and select only to a reader. So the others leave those out.
    """
    events: dict[int, int] = {}
    for address, event in zip(sets, (select.POLLIN, select.POLLOUT, select.POLLPRI), strict=True):
        bits = thread.integer(address, (count + 7) // 8) if address else 0
        for descriptor in range(min(count, bits.bit_length())):
            if bits >> descriptor & 1:
                events[descriptor] = events.get(descriptor, 0) | event
    for descriptor, wanted in [*events.items()]:
        if not wanted & select.POLLIN and (copy := thread.borrow(descriptor)) >= 0:
            poller = select.poll()
            poller.register(copy, wanted)
            counts = wanted | select.POLLNVAL | (select.POLLERR if wanted & select.POLLOUT else 0)
            if any(not found & counts for _, found in poller.poll(0)):
                del events[descriptor]
                thread.poller = None
    return events


def _signalfd_is_ready(thread: Thread, polled: Iterable[tuple[int, int]]) -> bool:
    if not thread.signalled or not thread.process.signals_read:
        return False
    wanted = signals_read(
        thread, [descriptor for descriptor, events in polled if events & select.POLLIN]
    )
    return bool(wanted) and has_signal(thread, 0, wanted)
