"""Simulates alarms, POSIX timers and timerfd on the clock of the deterministic simulator.

The kernel makes the last two, checks their arguments and keeps their ids, but they are set and
fired here.
"""

from __future__ import annotations

import errno
import os
import select
import signal
from collections.abc import Callable, Iterator
from contextlib import suppress
from ctypes import create_string_buffer
from fcntl import ioctl
from functools import partial
from itertools import count
from struct import Struct, pack
from time import CLOCK_MONOTONIC, CLOCK_PROCESS_CPUTIME_ID

from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS, SECOND_NS, WALL_CLOCKS
from reprise.cluster.worlds.hosts.simulator.cpu_clocks import ASKING_NS, use, user_of
from reprise.cluster.worlds.hosts.simulator.guests import PAIR, GuestNode, Process, Thread
from reprise.cluster.worlds.hosts.simulator.pending_signals import (
    FROM_TIMER,
    INFO,
    interrupt,
    queued,
    send,
)
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.hosts.simulator.waits import INVALID, time_at
from reprise.cluster.worlds.linux.abi import int32, libc

_ALARMS = (signal.SIGALRM, signal.SIGVTALRM, signal.SIGPROF)
"""Those of setitimer. In `Process.timers` each has the negative number of its signal."""
_ABSOLUTE, _CANCEL_ON_SET = 1, 2
_EVENT, _NO_SIGNAL, _TO_THREAD = Struct("qiii"), 1, 4
"""A sigevent: value, signal, how, thread."""
_SET_TICKS = 0x40085400
_FIRST_MARK = 1 << 32
"""Seconds. All timerfd share one inode, so each is known by its interval in the kernel."""
_PERIOD_MIN_NS = MILLISECOND_NS
"""A timer with a shorter interval expires several times at once."""
_INT_MAX = (1 << 31) - 1


class _Timer:
    """A timer of `process`. `expire` gets it, and how often it has expired."""

    def __init__(
        self, process: Process, clock: int, expire: Callable[[_Timer, int], object]
    ) -> None:
        self.process, self.clock, self.expire = process, clock, expire
        self.user: Process | Thread | None = None
        """Whose processor time it counts, if it does."""
        self.by_wall = False
        self.due_ns = self.interval_ns = 0
        """By its clock."""
        self.tid = self.overruns = 0
        """Of a POSIX timer: who gets its signal (0: the process), and how many were left out."""
        self.descriptor = self.mark = 0
        """Of a timerfd: where `process` had it last."""


class Timers:
    """The handlers of the system calls of timers."""

    def __init__(self, scheduler: ThreadScheduler) -> None:
        self._scheduler = scheduler
        self._armed: dict[_Timer, list[object]] = {}
        """Timer -> that of the scheduler."""
        self._by_mark: dict[int, _Timer] = {}
        """The timerfd that are set."""
        self._marks = count(_FIRST_MARK)

    def follow_clocks(self, node: GuestNode) -> None:
        """Call it when a clock of `node` was set, or has got another rate."""
        for timer in [armed for armed in self._armed if armed.process.program.node is node]:
            self._arm(timer, timer.due_ns)

    @handles("alarm")
    def _alarm(self, thread: Thread, seconds: int, *_: int) -> None:
        timer = self._alarm_of(thread.process, signal.SIGALRM)
        left_ns = self._left_ns(timer)
        thread.answer(max(bool(left_ns), (left_ns + SECOND_NS // 2) // SECOND_NS))
        self._set(timer, (seconds & 0xFFFFFFFF) * SECOND_NS, 0)

    @handles("setitimer", "getitimer")
    def _interval_timer(self, thread: Thread, which: int, new: int, old: int, *_: int) -> None:
        sets = thread.number == NUMBERS["setitimer"]
        times = _times_at(thread, new, 1000) if sets and new else (0, 0)
        if int32(which) not in range(len(_ALARMS)) or times is None:
            return  # the kernel refuses it
        timer = self._alarm_of(thread.process, _ALARMS[int32(which)])
        use(thread, ASKING_NS if timer.user and not sets else 0)
        thread.poke(old if sets else new, self._state(timer, 1000))
        thread.answer(0)
        if sets:
            self._set(timer, times[0], times[1] if times[0] else 0)

    def _alarm_of(self, process: Process, number: int) -> _Timer:
        def expire(*_: object) -> None:
            os.kill(process.pid, number)
            interrupt(self._scheduler, process.threads.values())

        if -number not in process.timers:
            is_real = number == signal.SIGALRM
            timer = _Timer(
                process, CLOCK_MONOTONIC if is_real else CLOCK_PROCESS_CPUTIME_ID, expire
            )
            timer.user, process.timers[-number] = None if is_real else process, timer
        found: _Timer = process.timers[-number]
        return found

    @handles("timer_create")
    def _create(self, thread: Thread, clock: int, event: int, id_at: int, *_: int) -> None:
        def returned(error: int) -> None:
            if error:
                return
            name = thread.integer(id_at, 4)
            value, number, how, tid = name, int(signal.SIGALRM), 0, 0
            if event:
                value, number, how, tid = _EVENT.unpack(thread.peek(event, _EVENT.size))
            info = INFO.pack(0 if how == _NO_SIGNAL else number, 0, FROM_TIMER, name, 0, value)
            timer = _Timer(thread.process, int32(clock), partial(self._signal, info))
            timer.user, timer.tid = user_of(thread, int32(clock)), tid if how == _TO_THREAD else 0
            thread.process.timers[name] = timer

        thread.then = returned

    def _signal(self, info: bytes, timer: _Timer, expirations: int) -> None:
        """A timer has one signal under way at most."""
        number, _, _, name, _, value = INFO.unpack(info)
        if timer.process.timers.get(name) is not timer:  # the process has executed another program
            self._arm(timer, 0)
        elif (FROM_TIMER, name) in (pending[2:4] for pending in queued(timer.process, timer.tid)):
            timer.overruns = min(timer.overruns + expirations, _INT_MAX)
        elif number:
            timer.overruns = min(expirations - 1, _INT_MAX)
            info = INFO.pack(number, 0, FROM_TIMER, name, timer.overruns, value)
            send(self._scheduler, timer.process, timer.tid, info)

    @handles("timer_settime")
    def _set_posix(self, thread: Thread, name: int, flags: int, new: int, *more: int) -> None:
        timer, times = _posix_timer(thread, name), _times_at(thread, new)
        if timer is not None and times is not None:
            thread.poke(more[0], self._state(timer))
            thread.answer(0)
            self._set(timer, times[0], times[1] if times[0] else 0, flags)

    @handles("timer_gettime")
    def _get_posix(self, thread: Thread, name: int, address: int, *_: int) -> None:
        if timer := _posix_timer(thread, name):
            use(thread, ASKING_NS if timer.user else 0)
            thread.poke(address, self._state(timer))
            thread.answer(0)

    @handles("timer_getoverrun")
    def _overruns(self, thread: Thread, name: int, *_: int) -> None:
        if timer := _posix_timer(thread, name):
            thread.answer(timer.overruns)

    @handles("timer_delete")
    def _delete(self, thread: Thread, name: int, *_: int) -> None:
        if timer := _posix_timer(thread, name):
            self._arm(timer, 0)
            del thread.process.timers[int32(name)]

    @handles("timerfd_create")
    def _create_descriptor(self, thread: Thread, clock: int, *_: int) -> None:
        def returned(descriptor: int) -> None:
            if descriptor >= 0:
                _reset(thread.borrow(descriptor), next(self._marks), int32(clock))

        thread.then = returned

    @handles("timerfd_gettime")
    def _get_descriptor(self, thread: Thread, descriptor: int, address: int, *_: int) -> None:
        if mark := _mark_of(thread.borrow(descriptor))[0]:
            timer = self._by_mark.get(mark)
            thread.poke(address, self._state(timer) if timer else bytes(2 * PAIR.size))
            thread.answer(0)

    @handles("timerfd_settime")
    def _set_descriptor(self, thread: Thread, descriptor: int, flags: int, *more: int) -> None:
        copy, times = thread.borrow(descriptor), _times_at(thread, more[0])
        mark, clock = _mark_of(copy)
        if not mark or times is None or int32(flags) & ~(_ABSOLUTE | _CANCEL_ON_SET):
            return  # the kernel refuses it
        if flags & _CANCEL_ON_SET:
            thread.node.ignored["TFD_TIMER_CANCEL_ON_SET"] = None
        timer = self._by_mark.pop(mark, None) or _Timer(thread.process, clock, self._tick)
        timer.process, timer.descriptor, timer.mark = thread.process, int32(descriptor), mark
        thread.poke(more[1], self._state(timer))
        thread.answer(0)
        _reset(copy, mark, clock)
        if any(times):
            self._by_mark[mark] = timer
        self._set(timer, *times, flags)

    def _tick(self, timer: _Timer, expirations: int) -> None:
        """No copy of a timerfd is kept here: it would stay in the guest's epoll after its close."""
        is_open = False
        for process, descriptor in _holders_of(timer):
            if (copy := process.copy(descriptor)) >= 0:
                if is_open := _mark_of(copy)[0] == timer.mark:
                    timer.process, timer.descriptor = process, descriptor
                    _add_ticks(copy, timer, expirations)
                    self._scheduler.changed[process.program.node] = None
                os.close(copy)
                if is_open:
                    break
        if not is_open or not timer.interval_ns:
            self._arm(timer, 0)
            del self._by_mark[timer.mark]

    def _set(self, timer: _Timer, first_ns: int, interval_ns: int, flags: int = 0) -> None:
        """Let a timer expire after `first_ns`, or at that time; 0: not at all."""
        # Setting the wall clock does not change a duration.
        timer.by_wall = bool(flags & _ABSOLUTE) and timer.clock in WALL_CLOCKS
        timer.interval_ns, timer.overruns = interval_ns, 0
        start_ns = 0 if flags & _ABSOLUTE or not first_ns else self._reading_ns(timer)
        self._arm(timer, start_ns + first_ns)

    def _arm(self, timer: _Timer, due_ns: int, at_least_ns: int = 0) -> None:
        if pending := self._armed.pop(timer, None):
            self._scheduler.cancel(pending)
        timer.due_ns = due_ns
        if due_ns:
            left_ns = max(at_least_ns, due_ns - self._reading_ns(timer))
            if not timer.by_wall:
                left_ns = timer.process.program.node.clock.lasting(left_ns)
            when_ns = self._scheduler.clock[NOW] + left_ns
            self._armed[timer] = self._scheduler.at(when_ns, self._look_at, timer)

    def _look_at(self, timer: _Timer) -> None:
        """Its clock may have been slower than that of the world."""
        late_ns, interval_ns = self._reading_ns(timer) - timer.due_ns, timer.interval_ns
        if not timer.process.threads and not timer.mark:
            self._arm(timer, 0)
        elif late_ns < 0:
            self._arm(timer, timer.due_ns, _PERIOD_MIN_NS)
        else:
            expirations = 1 + (interval_ns and late_ns // interval_ns)
            next_ns = interval_ns and timer.due_ns + expirations * interval_ns
            self._arm(timer, next_ns, _PERIOD_MIN_NS)
            timer.expire(timer, expirations)

    def _reading_ns(self, timer: _Timer) -> int:
        if timer.user is not None:
            return timer.user.used_ns
        now_ns: int = self._scheduler.clock[NOW]
        return now_ns + timer.process.program.node.clock.offsets(now_ns)[timer.by_wall]

    def _left_ns(self, timer: _Timer) -> int:
        return timer.due_ns and max(1000, timer.due_ns - self._reading_ns(timer))

    def _state(self, timer: _Timer, unit_ns: int = 1) -> bytes:
        """Return the interval and the time that is left as an itimerspec or an itimerval."""
        times = (
            divmod(time_ns, SECOND_NS) for time_ns in (timer.interval_ns, self._left_ns(timer))
        )
        return b"".join(PAIR.pack(seconds, part_ns // unit_ns) for seconds, part_ns in times)


def _times_at(thread: Thread, address: int, unit_ns: int = 1) -> tuple[int, int] | None:
    """Return first time and interval of an itimerspec or itimerval; None if that is wrong."""
    times = time_at(thread, address + PAIR.size, unit_ns), time_at(thread, address, unit_ns)
    return None if INVALID in times else times


def _posix_timer(thread: Thread, name: int) -> _Timer | None:
    return thread.process.timers.get(int32(name)) if int32(name) >= 0 else None


def _reset(copy: int, mark: int, clock: int, first_ns: int = 0) -> None:
    """Take the ticks of a timerfd, and give it an interval that tells its mark and its clock."""
    libc.timerfd_settime(copy, _ABSOLUTE, pack("4q", mark, clock, 0, first_ns), None)


def _mark_of(copy: int) -> tuple[int, int]:
    """Return mark and clock of a timerfd; zeros for anything else."""
    state = create_string_buffer(2 * PAIR.size)
    libc.timerfd_gettime(copy, state)
    return PAIR.unpack_from(state)


def _add_ticks(copy: int, timer: _Timer, ticks: int) -> None:
    expired = select.poll()
    expired.register(copy, select.POLLIN)
    if expired.poll(0):
        ticks += int.from_bytes(os.read(copy, 8), "little")
    try:
        ioctl(copy, _SET_TICKS, pack("Q", ticks))
    except OSError as error:
        if error.errno != errno.ENOTTY:
            raise
        # A kernel without CONFIG_CHECKPOINT_RESTORE: let it expire once, long ago.
        timer.process.program.node.ignored["the count of a timerfd"] = None
        _reset(copy, timer.mark, timer.clock, 1)
        expired.poll()


def _holders_of(timer: _Timer) -> Iterator[tuple[Process, int]]:
    """Yield where a timerfd may be: it can be copied, inherited and sent."""
    if timer.process.threads:
        yield timer.process, timer.descriptor
    for process in timer.process.program.node.processes.values():
        for name in os.listdir(folder := f"/proc/{process.pid}/fd"):
            with suppress(FileNotFoundError):
                if os.readlink(f"{folder}/{name}") == "anon_inode:[timerfd]":
                    yield process, int(name)
