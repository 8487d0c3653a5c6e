"""System calls that wait: futexes, sleeps, polls, locks and children.

Descriptors are polled here, on copies, and the kernel makes a call only when it will not block.
"""

from __future__ import annotations

import errno
import fcntl
import os
import select
import signal
from collections.abc import Iterable
from struct import Struct

from cluster.worlds.lockstep.clocks import MILLISECOND_NS, SECOND_NS
from cluster.worlds.lockstep.guests import PAIR, POINTER, RESULT, Thread
from cluster.worlds.lockstep.linux import int32, read_file
from cluster.worlds.lockstep.scheduler import MONOTONIC, NEVER, NOW, WALL, Scheduler
from cluster.worlds.lockstep.system_calls import NUMBERS, NotModelled, handles

WALL_CLOCKS = (0, 5)
"""CLOCK_REALTIME and its coarse form."""
PARKED, SIGNALLED, TIMED_OUT, READY = range(4)
"""What `Waits.wait` and `Waits.wait_for` return."""

_SLEEP_MIN_NS = MILLISECOND_NS
"""Shorter sleeps last this long: the runtime of Go would otherwise wake 50,000 times a second."""
_YIELD_NS, _YIELD_STREAK = 20_000, 100
_WAIT, _WAKE, _REQUEUE, _COMPARE_REQUEUE, _WAIT_BITS, _WAKE_BITS = 0, 1, 3, 4, 9, 10
_PRIVATE, _BY_WALL, _ALL = 128, 256, 1 << 30
_IGNORED_BY_DEFAULT = sum(
    1 << number - 1 for number in (signal.SIGCHLD, signal.SIGCONT, signal.SIGURG, signal.SIGWINCH)
)
_POLLED = Struct("ih2x")


def time_at(thread: Thread, address: int, unit_ns: int = 1) -> int:
    """Return the timespec at `address`, or with a unit of 1000 the timeval; `NEVER` for null."""
    data = thread.peek(address, 16) if address else b""
    if len(data) < 16:
        return NEVER
    seconds, part = PAIR.unpack(data)
    return int(min(NEVER, seconds * SECOND_NS + part * unit_ns))


def interrupt(scheduler: Scheduler, threads: Iterable[Thread]) -> None:
    """Let these threads look for a signal; those that have none wait again."""
    for thread in threads:
        thread.signalled = True
        if not thread.suspended:
            scheduler.wake(thread)


def wake_futex(scheduler: Scheduler, by: Thread, address: int, count: int, *, shared: bool) -> int:
    """Wake up to `count` threads that wait for a futex; return how many.

    Processes may have a shared futex at different addresses. So all are woken that wait at this
    place of any page; programs must expect to be woken without a reason.
    """
    table, key = (by.node.futexes, address & 0xFFF) if shared else (by.process.futexes, address)
    waiting, woken = table.get(key), 0
    while waiting and (shared or woken < count):
        thread = waiting.pop(0)
        if thread.again:
            thread.answer(0)
            scheduler.wake(thread)
            woken += 1
    if waiting is not None and not waiting:
        del table[key]
    return min(woken, count)


class Waits:
    """The handlers, and `wait` for those of other modules."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler, self._clock = scheduler, scheduler.clock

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
        if thread.signalled and _has_signal(thread, mask, wanted):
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
            if _has_signal(thread, mask, _signals_read(thread, polled)):
                return SIGNALLED
        poller = thread.poller
        if poller is None:
            poller = select.poll()
            for descriptor, events in polled:
                copy = thread.borrow(descriptor)
                if copy < 0:
                    return READY  # for an error
                poller.register(copy, events)
            thread.poller = poller if thread.copies else None
        if poller.poll(0):
            return READY
        if until_ns <= self._clock[NOW]:
            return TIMED_OUT
        if thread.poller is not None:
            thread.node.pollers[thread] = None
        thread.streak = 0
        self._scheduler.park(thread, until_ns)
        return PARKED

    @handles("futex")
    def _futex(self, thread: Thread, address: int, flags: int, value: int, *more: int) -> None:
        operation, shared, value = flags & 127, not flags & _PRIVATE, value & 0xFFFFFFFF
        if operation in (_WAKE, _WAKE_BITS, _REQUEUE, _COMPARE_REQUEUE):
            count = value if operation == _WAKE else _ALL
            thread.answer(wake_futex(self._scheduler, thread, address, count, shared=shared))
            return
        if operation not in (_WAIT, _WAIT_BITS):
            raise NotModelled(f"{thread}: its operation {operation} is not modelled")
        table = thread.node.futexes if shared else thread.process.futexes
        key = address & 0xFFF if shared else address
        waiting = table.pop(key, [])
        if thread in waiting:
            waiting.remove(thread)
        until_ns = time_at(thread, more[0])
        if until_ns < NEVER and operation == _WAIT:
            until_ns = self.after(thread, until_ns)
        elif until_ns < NEVER:
            until_ns = self.when(thread, until_ns, wall=bool(flags & _BY_WALL))
        if thread.integer(address, 4) != value:
            thread.answer(-errno.EAGAIN)
        elif ending := self.wait(thread, until_ns):
            thread.answer(-errno.EINTR if ending == SIGNALLED else -errno.ETIMEDOUT)
        else:
            waiting.append(thread)
        if waiting:
            table[key] = waiting

    @handles("nanosleep")
    def _nanosleep(self, thread: Thread, duration: int, left: int, *_: int) -> None:
        self._sleep(thread, 1, 0, duration, left)

    @handles("clock_nanosleep")
    def _sleep(self, thread: Thread, clock: int, absolute: int, time: int, *more: int) -> None:
        if absolute & 1:
            until_ns = self.when(thread, time_at(thread, time), wall=clock in WALL_CLOCKS)
        else:
            until_ns = self.after(thread, time_at(thread, time))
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
        self._rest(thread, min(_SLEEP_MIN_NS, _YIELD_NS + 50 * thread.streak))

    @handles("pause")
    def _pause(self, thread: Thread, *_: int) -> None:
        self.wait(thread, NEVER)

    @handles("rt_sigsuspend")
    def _suspend(self, thread: Thread, mask: int, *_: int) -> None:
        self.wait(thread, NEVER, mask)

    @handles("rt_sigtimedwait")
    def _take_signal(self, thread: Thread, wanted: int, _: int, timeout: int, *__: int) -> None:
        until_ns = self.after(thread, time_at(thread, timeout))
        if self.wait(thread, until_ns, 0, thread.integer(wanted)) == TIMED_OUT:
            thread.answer(-errno.EAGAIN)

    @handles("epoll_wait", "epoll_pwait", "epoll_pwait2")
    def _epoll(self, thread: Thread, epoll: int, _: int, __: int, timeout: int, *more: int) -> None:
        exact, plain = (thread.number == NUMBERS[one] for one in ("epoll_pwait2", "epoll_wait"))
        until_ns = self.after(thread, time_at(thread, timeout) if exact else _milliseconds(timeout))
        polled = [(epoll, select.POLLIN)]
        if self.wait_for(thread, polled, until_ns, 0 if plain else more[0]) == TIMED_OUT:
            thread.answer(0)

    @handles("poll", "ppoll")
    def _poll(self, thread: Thread, entries: int, count: int, timeout: int, *more: int) -> None:
        exact = thread.number == NUMBERS["ppoll"]
        until_ns = self.after(thread, time_at(thread, timeout) if exact else _milliseconds(timeout))
        polled = [*_POLLED.iter_unpack(thread.peek(entries, 8 * (count & 0xFFFFFFFF)))]
        events: dict[int, int] = {}
        for descriptor, wanted in polled:
            if descriptor >= 0:
                events[descriptor] = events.get(descriptor, 0) | wanted & 0x7FFF
        if self.wait_for(thread, events.items(), until_ns, more[0] if exact else 0) == TIMED_OUT:
            thread.poke(entries, b"".join([_POLLED.pack(*entry) for entry in polled]))
            thread.answer(0)

    @handles("select", "pselect6")
    def _select(self, thread: Thread, count: int, *arguments: int) -> None:
        *sets, timeout, signals = arguments
        unit_ns = 1000 if thread.number == NUMBERS["select"] else 1
        until_ns = self.after(thread, time_at(thread, timeout, unit_ns))
        count, events = max(0, int32(count)), dict[int, int]()
        for address, event in zip(
            sets, (select.POLLIN, select.POLLOUT, select.POLLPRI), strict=True
        ):
            bits = thread.integer(address, (count + 7) // 8) if address else 0
            for descriptor in range(min(count, bits.bit_length())):
                if bits >> descriptor & 1:
                    events[descriptor] = events.get(descriptor, 0) | event
        mask = thread.integer(signals) if signals and unit_ns == 1 else 0
        ending = self.wait_for(thread, events.items(), until_ns, mask)
        if ending == TIMED_OUT:
            for address in sets:
                thread.poke(address, bytes((count + 63) // 64 * 8))
            thread.poke(timeout, bytes(16))
            thread.answer(0)
        elif ending and timeout:  # the kernel would take real time off the timeout
            thread.rewrite({4: 0}, lambda _: thread.poke(timeout, self._left(until_ns, unit_ns)))

    @handles("wait4")
    def _wait_for_child(self, thread: Thread, _: int, __: int, options: int, *more: int) -> None:
        def returned(result: int) -> None:
            thread.poke(more[0], bytes(144))  # the resources that the child used
            if not result and not options & os.WNOHANG:
                self.repeat(thread, NEVER)

        thread.rewrite({2: options | os.WNOHANG}, returned)

    @handles("waitid")
    def _wait_for_id(self, thread: Thread, _: int, __: int, about: int, *more: int) -> None:
        def returned(result: int) -> None:
            thread.poke(more[1], bytes(144))
            thread.poke(about + 32, bytes(16))
            if not result and not more[0] & os.WNOHANG and not thread.integer(about + 16, 4):
                self.repeat(thread, NEVER)

        thread.rewrite({3: more[0] | os.WNOHANG}, returned)

    @handles("flock", "fcntl")
    def _lock(self, thread: Thread, _: int, how: int, *__: int) -> None:
        def returned(result: int) -> None:
            if result == -errno.EAGAIN:
                self.repeat(thread, self._clock[NOW] + _SLEEP_MIN_NS)

        if thread.number == NUMBERS["fcntl"]:
            thread.rewrite({1: how - 1}, returned)  # F_SETLK for F_SETLKW
        elif not how & fcntl.LOCK_NB:
            thread.rewrite({1: how | fcntl.LOCK_NB}, returned)

    def repeat(self, thread: Thread, until_ns: int) -> None:
        """Let a thread make the call that has just returned again, at this time or when it is
        woken.
        """
        thread.set({POINTER: thread.registers[POINTER] - 2, RESULT: thread.number})
        self._scheduler.park(thread, until_ns)
        thread.again, thread.streak = False, 0

    def _rest(self, thread: Thread, duration_ns: int) -> None:
        self._scheduler.park(thread, self._clock[NOW] + duration_ns)
        thread.again = False

    def _left(self, until_ns: int, unit_ns: int) -> bytes:
        seconds, part_ns = divmod(max(0, until_ns - self._clock[NOW]), SECOND_NS)
        return PAIR.pack(seconds, part_ns // unit_ns)


def _milliseconds(timeout: int) -> int:
    return NEVER if timeout & 0x80000000 else (timeout & 0xFFFFFFFF) * MILLISECOND_NS


def _masks(tid: int) -> list[int]:
    """Return the signals that are pending for a thread and for its process, blocked, ignored and
    caught.
    """
    status = read_file(f"/proc/{tid}/status")
    return [int(word, 16) for word in status[status.index(b"SigPnd") :].split(None, 10)[1:10:2]]


def _has_signal(thread: Thread, mask: int, wanted: int) -> bool:
    """Return whether the kernel would end the thread's call for a signal. It prefers the first
    thread.
    """
    own, shared, blocked, ignored, caught = _masks(thread.tid)
    thread.signalled = bool(own | shared)
    if (own | shared) & wanted:
        return True
    if shared and thread.tid != thread.process.pid:
        shared &= _masks(thread.process.pid)[2]
    blocked = thread.integer(mask) if mask else blocked
    return bool((own | shared) & ~blocked & ~ignored & (caught | ~_IGNORED_BY_DEFAULT))


def _signals_read(thread: Thread, polled: Iterable[tuple[int, int]]) -> int:
    """Return the signals that make one of these descriptors ready: only its owner can poll a
    signalfd.
    """
    process = thread.process
    for descriptor, _ in polled if process.signals_read else ():
        about = f"/proc/{thread.tid}/fdinfo/{descriptor}"
        member = b"tfd: %8d " % process.signal_descriptor
        if descriptor == process.signal_descriptor or (
            os.path.exists(about) and member in read_file(about)
        ):
            return process.signals_read
    return 0
