"""Signals between guests, and the timers of processes: alarms and timerfd."""

from __future__ import annotations

import errno
import os
import select
import signal
from typing import Any

import msgspec

from cluster.worlds.lockstep.clocks import SECOND_NS
from cluster.worlds.lockstep.guests import CALL, PAIR, Process, Thread
from cluster.worlds.lockstep.linux import int32
from cluster.worlds.lockstep.scheduler import MONOTONIC, NOW, WALL, Scheduler
from cluster.worlds.lockstep.system_calls import NUMBERS, NotModelled, handles
from cluster.worlds.lockstep.tracer import Tracer
from cluster.worlds.lockstep.waits import WALL_CLOCKS, interrupt, time_at

_ALARM = -1
"""In `Process.timers`, beside the descriptors of timerfd."""


class _Timer(msgspec.Struct):
    """The alarm of a process, or a timerfd; an eventfd stands for that."""

    process: Process
    descriptor: int
    wall: bool = False
    interval_ns: int = 0
    pending: list[Any] | None = None


class Signals:
    """The handlers."""

    def __init__(self, scheduler: Scheduler, tracer: Tracer) -> None:
        self._scheduler, self._tracer = scheduler, tracer

    @handles("kill")
    def _kill(self, thread: Thread, pid: int, number: int, *_: int) -> None:
        pid, everyone = int32(pid), thread.node.processes
        if pid == -1:
            raise NotModelled(f"{thread}: a signal to all processes is not modelled")
        if pid > 0:
            targets = [everyone[pid]] if pid in everyone else []
        else:
            group = -pid or os.getpgid(thread.tid)
            targets = [one for one in everyone.values() if os.getpgid(one.pid) == group]
        if not targets and number:
            thread.answer(-errno.ESRCH)  # other nodes are other machines
        else:
            self._send(thread, number, [one for each in targets for one in each.threads.values()])

    @handles("tgkill", "tkill", "rt_tgsigqueueinfo", "rt_sigqueueinfo")
    def _kill_thread(self, thread: Thread, first: int, second: int, third: int, *_: int) -> None:
        has_both = thread.number in (NUMBERS["tgkill"], NUMBERS["rt_tgsigqueueinfo"])
        tid, number = (int32(second), third) if has_both else (int32(first), second)
        targets = [one for one in thread.node.threads() if one.tid == tid]
        if targets and thread.number == NUMBERS["rt_sigqueueinfo"]:
            targets = [*targets[0].process.threads.values()]
        self._send(thread, number, targets)

    def _send(self, thread: Thread, number: int, targets: list[Thread]) -> None:
        if int32(number) == signal.SIGKILL:  # processes end one by one, in the same order each time
            thread.answer(0)
            for target in targets:
                self._tracer.kill(target.process)
        elif int32(number):
            thread.then = lambda _: interrupt(self._scheduler, targets)

    @handles("signalfd", "signalfd4")
    def _signalfd(self, thread: Thread, _: int, mask: int, *__: int) -> None:
        def returned(descriptor: int) -> None:
            process = thread.process
            if descriptor >= 0:
                process.signal_descriptor, process.signals_read = descriptor, thread.integer(mask)

        thread.then = returned

    @handles("alarm")
    def _alarm(self, thread: Thread, seconds: int, *_: int) -> None:
        timer = _alarm_of(thread)
        thread.answer(-(-self._left_ns(timer) // SECOND_NS))
        self._set(timer, (seconds & 0xFFFFFFFF) * SECOND_NS, 0)

    @handles("setitimer", "getitimer")
    def _interval_timer(self, thread: Thread, which: int, new: int, old: int, *_: int) -> None:
        """Timers of processor time never fire: guests use none."""
        timer = _Timer(thread.process, _ALARM) if int32(which) else _alarm_of(thread)
        sets = thread.number == NUMBERS["setitimer"]
        before = self._state(timer, 1000)
        if sets and new and not int32(which):
            self._set(timer, time_at(thread, new + 16, 1000), time_at(thread, new, 1000))
        thread.poke(old if sets else new, before)
        thread.answer(0)

    @handles("timerfd_create")
    def _create_timer(self, thread: Thread, clock: int, *_: int) -> None:
        def returned(descriptor: int) -> None:
            timers = thread.process.timers
            if descriptor in timers:
                self._set(timers[descriptor], 0, 0)
            if descriptor >= 0:
                timers[descriptor] = _Timer(thread.process, descriptor, clock in WALL_CLOCKS)

        thread.registers[CALL] = NUMBERS["eventfd2"]
        thread.rewrite({0: 0}, returned)

    @handles("timerfd_settime", "timerfd_gettime")
    def _set_timer(self, thread: Thread, descriptor: int, flags: int, new: int, *more: int) -> None:
        timer = thread.process.timers.get(int32(descriptor))
        if timer is None or (copy := thread.borrow(descriptor)) < 0:
            raise NotModelled(f"{thread}, on a timer that was inherited or copied")
        thread.answer(0)
        if thread.number == NUMBERS["timerfd_gettime"]:
            thread.poke(flags, self._state(timer, 1))
            return
        first_ns, interval_ns = time_at(thread, new + 16), time_at(thread, new)
        thread.poke(more[0], self._state(timer, 1))
        fired = select.poll()
        fired.register(copy, select.POLLIN)
        if fired.poll(0):
            os.eventfd_read(copy)
        if first_ns and flags & 1:
            clock = self._scheduler.clock
            first_ns = max(1, first_ns - clock[NOW] - clock[WALL if timer.wall else MONOTONIC])
        self._set(timer, first_ns, interval_ns)

    def _set(self, timer: _Timer, first_ns: int, interval_ns: int) -> None:
        """Let a timer fire after `first_ns` by the clock of its node; 0: not at all."""
        if timer.pending is not None:
            self._scheduler.cancel(timer.pending)
        timer.pending, timer.interval_ns = None, interval_ns
        if first_ns:
            lasting_ns = timer.process.program.node.clock.lasting(first_ns)
            when_ns = self._scheduler.clock[NOW] + lasting_ns
            timer.pending = self._scheduler.at(when_ns, self._fire, timer)

    def _fire(self, timer: _Timer) -> None:
        process = timer.process
        if not process.threads:
            return
        self._set(timer, timer.interval_ns, timer.interval_ns)
        if timer.descriptor == _ALARM:
            os.kill(process.pid, signal.SIGALRM)
            interrupt(self._scheduler, process.threads.values())
        elif (copy := process.copy(timer.descriptor)) >= 0:
            if os.readlink(f"/proc/self/fd/{copy}") == "anon_inode:[eventfd]":
                os.eventfd_write(copy, 1)
                self._scheduler.changed[process.program.node] = None
            os.close(copy)

    def _left_ns(self, timer: _Timer) -> int:
        return int(timer.pending[0] - self._scheduler.clock[NOW]) if timer.pending else 0

    def _state(self, timer: _Timer, unit_ns: int) -> bytes:
        """Return the interval and the time that is left as an itimerspec or an itimerval."""
        times = (
            divmod(one, SECOND_NS) for one in (timer.interval_ns, max(0, self._left_ns(timer)))
        )
        return b"".join(PAIR.pack(seconds, part_ns // unit_ns) for seconds, part_ns in times)


def _alarm_of(thread: Thread) -> _Timer:
    timer: _Timer = thread.process.timers.setdefault(_ALARM, _Timer(thread.process, _ALARM))
    return timer
