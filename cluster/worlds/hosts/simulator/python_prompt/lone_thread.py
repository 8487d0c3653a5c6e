"""Runs one thread of a simulation that has stopped, and calls functions in it.

Its system calls still go to their handlers, so it has its disk, its sockets and its clock. But no
timer fires: the other nodes and the network stand still. So do the other threads of its process,
except while it waits for a lock, which one of them may hold.
"""

from __future__ import annotations

import ctypes
import errno
from collections.abc import Callable
from struct import pack

from reprise.cluster.worlds.hosts.simulator.clock_page import ZEROS, ClockPage
from reprise.cluster.worlds.hosts.simulator.futexes import leave_queues
from reprise.cluster.worlds.hosts.simulator.guests import (
    ARGUMENTS,
    CALL,
    POINTER,
    RESULT,
    STACK,
    SYSCALL,
    Thread,
)
from reprise.cluster.worlds.hosts.simulator.scheduler import (
    MONOTONIC,
    NEVER,
    NOW,
    READINGS_LEFT,
    WALL,
    ThreadScheduler,
)
from reprise.cluster.worlds.hosts.simulator.system_calls import NAMES, NUMBERS, Handler
from reprise.cluster.worlds.hosts.simulator.tracer import Tracer

_RETURN_CODE = b"\x48\x89\xc7" + pack("<BI", 0xB8, NUMBERS["sched_yield"]) + SYSCALL
"""``mov rdi, rax; mov eax, number; syscall``: stops a thread, and shows what a function returned.
It stands at the end of the code in the clock page.
"""
_RED_ZONE_BYTES = 128
"""Below its stack pointer a function may keep so much."""
_GET_FLOATS, _SET_FLOATS, _FLOATS_BYTES = 14, 15, 512
"""Requests of ptrace for the registers of floating point numbers, and their size."""
_NOT_MADE = -errno.ENOSYS
"""The result of a call at which a thread has just arrived."""
_FUTEX, _SPINS = NUMBERS["futex"], NUMBERS["preempted"]
_IMMOVABLE = ("clone", "fork", "vfork", "exit", "preempted")
"""After these a thread is not between two steps of a function, or would never stop again."""


class CannotGoOn(Exception):
    """Says what has become of the thread."""


def is_movable(thread: Thread) -> bool:
    """Return whether a thread stands at a system call from which it can go on alone."""
    thread.read_registers()
    return (
        thread.peek(thread.registers[POINTER] - len(SYSCALL), len(SYSCALL)) == SYSCALL
        and NAMES.get(thread.number, "clone") not in _IMMOVABLE
        and thread.process.suspends is None
    )


class LoneThread:
    """`thread` must be movable. `own_locks` has the futexes inside whose code it is not safe to
    call a function. `answer` sees each of its calls first, and returns whether it has answered.

    The methods raise CannotGoOn, and what the handlers of calls raise.
    """

    def __init__(
        self,
        thread: Thread,
        parts: tuple[Tracer, ThreadScheduler, ClockPage],
        own_locks: range,
        answer: Callable[[Thread], bool],
    ) -> None:
        self._thread, self._own_locks, self._answer = thread, own_locks, answer
        self._tracer, self._scheduler, page = parts
        self._clock = clock = page.clock
        self._is_free = False
        """Whether it goes on after a call. Other threads never do."""
        self._is_held = False
        """Whether the thread that ran last has reached a new call, and is held before it."""
        self._saved: list[int] = []
        self._floats = ctypes.create_string_buffer(_FLOATS_BYTES)
        self._stack = 0
        self._tracer.divert(self._gate)
        thread.node.watcher = None  # an armed fault would wait for the runner
        page.write(ZEROS.start - len(_RETURN_CODE), _RETURN_CODE)
        clock[MONOTONIC], clock[WALL] = thread.node.clock.offsets(clock[NOW])
        clock[READINGS_LEFT] = NEVER - 1
        for each in thread.process.threads.values():
            each.again |= each.runs and _is_before_call(each)  # the stop has cut its handler short

    def leave_call(self) -> None:
        """Take the thread out of the call at which it stands, until `go_on`."""
        thread = self._thread
        while self._is_at_own_lock(thread):
            self._run()
        self._scheduler.remove(thread)
        leave_queues(thread)
        is_before_call = _is_before_call(thread)
        self._saved = saved = thread.registers[:]
        if is_before_call:
            saved[RESULT] = saved[CALL]
            saved[POINTER] -= len(SYSCALL)
        saved[CALL] = -1
        thread.request(_GET_FLOATS, None, self._floats)
        self._stack = saved[STACK] - _RED_ZONE_BYTES
        self._is_free = True

    def put(self, data: bytes) -> int:
        """Return an address at which the thread finds `data`, until `go_on`."""
        self._stack -= len(data)
        self._thread.poke(self._stack, data)
        return self._stack

    def call(self, function: int, *arguments: int) -> int:
        """Let it call a function of C with up to three arguments, and return the result."""
        thread = self._thread
        top = self._stack // 16 * 16 - 8  # as the ABI aligns it
        thread.poke(top, pack("q", ZEROS.start - len(_RETURN_CODE)))
        given = dict(zip(ARGUMENTS, arguments, strict=False))
        self._move({CALL: -1, POINTER: function, STACK: top, **given})
        while thread.registers[POINTER] != ZEROS.start:
            self._run()
        return thread.arguments[0]

    def go_on(self) -> None:
        """Put it back into its call, and run it as long as it can."""
        self._thread.request(_SET_FLOATS, None, self._floats)
        self._move(dict(enumerate(self._saved)))
        while True:
            self._run()

    def _move(self, registers: dict[int, int]) -> None:
        self._thread.again, self._thread.then = False, None
        self._thread.set(registers)

    def _run(self) -> None:
        """Run the thread until it is held or has to wait, and then do what may end that wait."""
        thread = self._thread
        is_further = self._turn(thread)
        if thread.suspended:
            raise CannotGoOn("starts a process or ends a thread, and nothing else goes on")
        if is_further or not thread.again:
            return
        sleepers = [thread]
        if thread.number == _FUTEX:
            others = [
                other
                for other in thread.process.threads.values()
                if other is not thread and not other.suspended and other.number != _SPINS
            ]
            if any(map(self._turn, sorted(others, key=self._distance_from_lock))):
                return
            # An extension may keep the global lock while it waits for the disk.
            sleepers = others if self._is_at_own_lock(thread) else []
        if not (ends_ns := [end_ns for each in sleepers if (end_ns := _end_of_sleep_ns(each))]):
            raise CannotGoOn(f"waits in {NAMES[thread.number]}, and nothing else goes on")
        self._clock[NOW] = max(self._clock[NOW], min(ends_ns))

    def _turn(self, thread: Thread) -> bool:
        """Let a thread try its call again; return whether it has got further."""
        self._is_held = False
        self._scheduler.remove(thread)
        thread.began_ns = thread.began_ns or self._clock[NOW]
        self._tracer.run(thread)
        has_ended = thread.tid not in thread.process.threads
        if self._thread.tid not in thread.process.threads:
            raise CannotGoOn("has ended")
        return self._is_held or has_ended

    def _gate(self, handler: Handler, thread: Thread, *arguments: int) -> None:
        thread.handler = handler
        thread.began_ns = self._clock[NOW]  # so the call takes no time, and nobody preempts it
        is_free = self._is_free and thread is self._thread
        if not is_free or thread.registers[POINTER] == ZEROS.start:
            self._is_held = True
            self._scheduler.park(thread, NEVER)
        elif not self._answer(thread):
            handler(thread, *arguments)

    def _is_at_own_lock(self, thread: Thread) -> bool:
        return thread.number == _FUTEX and thread.arguments[0] in self._own_locks

    def _distance_from_lock(self, thread: Thread) -> tuple[bool, bool]:
        """A thread that has nothing to do with the lock should stay where it is."""
        return not self._is_at_own_lock(thread), thread.number != _FUTEX


def _end_of_sleep_ns(thread: Thread) -> int:
    """Return 0 unless it waits for nothing but the time, as in a sleep or an fsync."""
    if thread.timer is None or thread.poller is not None or thread.number == _FUTEX:
        return 0
    return int(thread.timer[0])


def _is_before_call(thread: Thread) -> bool:
    thread.read_registers()
    return bool(thread.registers[CALL] >= 0 and thread.registers[RESULT] == _NOT_MADE)
