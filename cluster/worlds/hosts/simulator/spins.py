"""Preempts a thread that spins: one that waits for another thread in a loop without a system call.
The deterministic simulator runs one thread at a time, so such a loop would never end.

When such a thread is noticed is chance, so that must leave no trace. If it is in one of the
`cycles` that only another thread can end, it is stepped to a state of that cycle which the seed
chooses, and rests there. Any other thread goes on as if nothing had happened.
"""

from __future__ import annotations

import ctypes
import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from struct import pack

from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage
from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS, SECOND_NS
from reprise.cluster.worlds.hosts.simulator.cycles import (
    LoopCounter,
    ThreadState,
    counters,
    go_round,
    resting_state,
    skip_rounds,
    step,
)
from reprise.cluster.worlds.hosts.simulator.guests import (
    AT_CALL,
    CALL,
    INTERRUPTED,
    POINTER,
    RESULT,
    Thread,
)
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, NotModelled, handles
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import call, read_file

_LOOKS_NS = (MILLISECOND_NS, 30 * MILLISECOND_NS)
"""The real time between two looks at the running thread: after one has spun, and the longest."""
_FIRST_PROBE_NS, _STEP_NS = 25 * MILLISECOND_NS, 400_000
"""A thread is probed after so much processor time without a call, and whenever that has doubled;
with a step for each `_STEP_NS` of it. So stepping adds about a tenth to a long computation.
"""
_EARLY_PROBE_NS = MILLISECOND_NS // 2
"""Not sooner: our signal should not meet a thread that has yet to finish its latest call."""
_RESTS_NS = (MILLISECOND_NS, 16 * MILLISECOND_NS)
"""The first rest of a thread, and the longest; they double while it makes no call."""
_STREAK_OF_A_SPIN = 1001
"""A spin counts as so many calls, so that a streak which began anew hardly meets the old one."""


class Spins:
    """Finds and preempts such threads. `draw` returns a number in [0, 1).

    A thread that has spun for `limit_s` of the world's time ends the run.
    """

    def __init__(
        self, scheduler: ThreadScheduler, page: ClockPage, draw: Callable[[], float], limit_s: float
    ) -> None:
        self._scheduler, self._page, self._draw, self._limit_s = scheduler, page, draw, limit_s
        self._look_ns = _LOOKS_NS[1]
        self._seen: tuple[object, ...] = ()
        """The thread that ran at the last look, its latest call, and the time of the world."""
        self._since_ns = self._due_ns = 0
        """The processor time of its process at the first such look, and until the next probe."""
        self._counts: dict[int, list[LoopCounter]] = {}
        self._steps: dict[int, int] = {}
        """Id of a process -> the length of its latest cycle. It is probed early from then on."""
        self._preempted: ThreadState = ()
        """The registers of the thread that is on its way to `_rest`."""
        self._spinning: dict[int, tuple[int, int, int]] = {}
        """Id of a thread -> its `streak` at its latest rest, since when it has had that, and the
        time of that rest.
        """

    @contextmanager
    def watching(self, running: Callable[[], Thread | None]) -> Iterator[None]:
        """Look at the `running` thread now and then, from the handler of a signal, so that its
        stops cost no more.
        """
        timer, supervisor = ctypes.c_int(), os.getpid()
        event = pack("8xii48x", signal.SIGVTALRM, 0)  # SIGEV_SIGNAL
        call("syscall", NUMBERS["timer_create"], time.CLOCK_MONOTONIC, event, ctypes.byref(timer))

        def look(*_: object) -> None:
            if os.getpid() != supervisor:  # the signal came just before this guest was forked
                return
            self._look_ns = min(self._look_ns * 5 // 4, _LOOKS_NS[1])
            if (thread := running()) is not None and thread.runs:
                self._look(thread)
            once = pack("24xq", self._look_ns)  # or the next look could fall into this one
            call("syscall", NUMBERS["timer_settime"], timer, 0, once, None)

        signal.signal(signal.SIGVTALRM, look)
        look()
        try:
            yield
        finally:
            signal.signal(signal.SIGVTALRM, lambda *_: None)
            call("syscall", NUMBERS["timer_delete"], timer)

    def _look(self, thread: Thread) -> None:
        """Preempt a thread if it spins. While the kernel runs it, the tracer is waiting."""
        seen, self._seen = self._seen, (thread, thread.arguments, self._scheduler.clock[NOW])
        if seen != self._seen or thread.then or thread.interrupted or _state(thread) != b"R":
            self._since_ns = 0
            return
        known = self._steps.get(thread.process.pid, 0)
        used_ns = time.clock_gettime_ns(~thread.process.pid << 3 | 2)  # clock_getcpuclockid(3)
        if not self._since_ns:
            self._since_ns, self._due_ns = used_ns, _EARLY_PROBE_NS if known else _FIRST_PROBE_NS
        used_ns -= self._since_ns
        if used_ns < self._due_ns or not _interrupt(thread):
            return
        self._due_ns = max(2 * used_ns, _FIRST_PROBE_NS)
        with _steppable(thread):
            cycle = go_round(thread, step(thread), 2 * known + used_ns // _STEP_NS)
            if cycle and (counts := self._counters(thread, cycle)) is not None:
                self._steps[thread.process.pid] = len(cycle)
                self._preempt(thread, cycle, counts)
        thread.request(abi.CONTINUE)

    def _counters(self, thread: Thread, cycle: list[ThreadState]) -> list[LoopCounter] | None:
        """To find counters takes two readings of all memory, so the answer is kept: that there are
        none for all cycles of these instructions, their addresses for these registers.
        """
        keys = hash(frozenset(state[POINTER] for state in cycle)), hash(frozenset(cycle))
        for key in keys:
            if key in self._counts:
                return self._counts[key]
        if (counts := counters(thread, cycle)) is not None:
            self._counts[keys[bool(counts)]] = counts
        return counts

    def _preempt(self, thread: Thread, cycle: list[ThreadState], counts: list[LoopCounter]) -> None:
        """Let the thread make an invented call, which is a stop like any other to the tracer."""
        for _ in range(cycle.index(resting_state(cycle, self._draw()))):
            step(thread)
        skip_rounds(thread, counts)
        for _ in cycle if counts else ():  # the flags may be those of a counter
            step(thread)
        self._preempted, self._look_ns = (*thread.registers[:],), _LOOKS_NS[0]
        thread.set({POINTER: self._page.addresses["call"], RESULT: NUMBERS["preempted"]})

    @handles("preempted", timed=False)
    def _rest(self, thread: Thread, *_: int) -> None:
        """The thread stands in its loop again, where it can also get a signal."""
        thread.set({**dict(enumerate(self._preempted)), CALL: -1})
        now_ns = self._scheduler.clock[NOW]
        streak, since_ns, rested_ns = self._spinning.get(thread.tid, (-1, 0, 0))
        if streak != thread.streak or now_ns - rested_ns > SECOND_NS:  # it made a call, or paused
            thread.streak, since_ns = thread.streak + _STREAK_OF_A_SPIN, now_ns
        self._spinning[thread.tid] = thread.streak, since_ns, now_ns
        if now_ns - since_ns > self._limit_s * SECOND_NS:
            raise NotModelled(
                f"thread {thread.tid} of {thread.node.name} has made no system call for "
                f"{self._limit_s:g} s: that thread spins, and no other one ends its loop"
            )
        rest_ns = min(max(now_ns - since_ns, _RESTS_NS[0]), _RESTS_NS[1])
        self._scheduler.park(thread, now_ns + rest_ns)
        thread.again, thread.began_ns = False, now_ns


def _state(thread: Thread) -> bytes:
    """Return the letter by which ps shows the thread."""
    try:
        return read_file(f"/proc/{thread.tid}/stat").rpartition(b") ")[2][:1]
    except OSError:  # it has just ended
        return b"X"


def _interrupt(thread: Thread) -> bool:
    """Stop a running thread between two instructions. If it stops for another reason first, leave
    that to the tracer and return False.
    """
    call("syscall", NUMBERS["tgkill"], thread.process.pid, thread.tid, signal.SIGSTOP)
    events = os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT | abi.ALL_THREADS
    while True:
        stop = os.waitid(os.P_PID, thread.tid, events)
        if stop is None and _state(thread) not in b"ZX":
            os.sched_yield()
            continue
        status = stop.si_status << 8 | 0x7F if stop and stop.si_code == os.CLD_TRAPPED else 0
        if status not in (INTERRUPTED, AT_CALL):
            thread.interrupted = True
            return False
        os.waitpid(thread.tid, abi.ALL_THREADS)
        thread.read_registers()
        registers = thread.registers
        if status == AT_CALL:  # take the call back, or our signal would disturb it
            thread.set({CALL: -1, RESULT: registers[CALL], POINTER: registers[POINTER] - 2})
        elif registers[CALL] < 0:
            return True
        thread.request(abi.CONTINUE)
        if status == INTERRUPTED:  # in a call, which the kernel may have to restart
            return False


@contextmanager
def _steppable(thread: Thread) -> Iterator[None]:
    """Let SIGTRAP through: if it is blocked, a step costs the process its handler."""
    blocked = thread.blocked()
    thread.block(blocked & ~(1 << signal.SIGTRAP - 1))
    yield
    thread.block(blocked)
