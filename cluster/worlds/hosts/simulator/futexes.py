"""Simulates futex(2), on which the locks and condition variables of programs are built.

The deterministic simulator runs one thread at a time, so the kernel never has a waiter. Waiting
threads are *parked* (left stopped) here, in the order of their calls.
"""

from __future__ import annotations

import errno
import operator
from struct import pack

from reprise.cluster.worlds.hosts.simulator.guests import POINTER, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import NEVER, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import handles
from reprise.cluster.worlds.hosts.simulator.waits import (
    INVALID,
    SIGNALLED,
    TIMED_OUT,
    WaitCalls,
    time_at,
)
from reprise.cluster.worlds.linux.abi import int32

_WAIT, _WAKE, _REQUEUE, _COMPARE_REQUEUE, _WAKE_OP = 0, 1, 3, 4, 5
_LOCK, _UNLOCK, _TRY_LOCK, _WAIT_BITS, _WAKE_BITS, _LOCK_2 = 6, 7, 8, 9, 10, 13
_PRIVATE, _BY_WALL, _WORD = 128, 256, 0xFFFFFFFF
_WAITERS, _OWNER_DIED, _OWNER = 1 << 31, 1 << 30, (1 << 30) - 1
"""The word of a lock that inherits priorities."""
_CHANGES = (lambda _, new: new, operator.add, operator.or_, lambda old, it: old & ~it, operator.xor)
_TESTS = (operator.eq, operator.ne, operator.lt, operator.le, operator.gt, operator.ge)
"""Those of FUTEX_WAKE_OP."""

_Table = dict[int, list[Thread]]


def thread_exited(scheduler: ThreadScheduler, thread: Thread) -> None:
    """Do the wakes of the kernel at the exit of a thread: of who joins it, and of who waits for a
    robust mutex that it held.
    """
    _wake(scheduler, _take(thread, thread.clears, 0, 1))
    for waiting in thread.node.futexes.values():
        for waiter in waiting:
            if waiter.again and waiter.integer(waiter.arguments[0], 4) & _OWNER_DIED:
                scheduler.wake(waiter)


def leave_queues(thread: Thread) -> None:
    """Forget that a thread waits for a futex, if it does."""
    for table in (thread.process.futexes, thread.node.futexes):
        for key in [*table]:
            _leave(thread, table, key)


class Futexes:
    """The handler of futex(2). Where it does nothing, the kernel refuses the arguments."""

    def __init__(self, scheduler: ThreadScheduler, waits: WaitCalls) -> None:
        self._scheduler = scheduler
        self._waits = waits

    @handles("futex")
    def _futex(self, thread: Thread, address: int, flags: int, value: int, *more: int) -> None:
        operation = flags & 127
        bits = more[2] & _WORD if operation in (_WAIT_BITS, _WAKE_BITS) else _WORD
        if address & 3 or not bits:
            return
        if operation in (_WAKE, _WAKE_BITS):
            count = max(1, int32(value))
            woken = _take(thread, address, flags, count, bits)
            thread.answer(min(count, _wake(self._scheduler, woken)) if woken else 0)
        elif operation in (_WAIT, _WAIT_BITS):
            self._wait(thread, address, flags, value & _WORD, more[0])
        elif operation in (_REQUEUE, _COMPARE_REQUEUE):
            self._requeue(thread, address, flags, int32(value), *more)
        elif operation == _WAKE_OP:
            self._change_and_wake(thread, address, flags, int32(value), *more)
        elif operation in (_LOCK, _LOCK_2, _TRY_LOCK):
            self._lock(thread, address, flags, more[0])
        elif operation == _UNLOCK:
            self._unlock(thread, address, flags)
        else:
            thread.refuse(f"operation {operation} of futex", errno.ENOSYS)

    def _wait(self, thread: Thread, address: int, flags: int, value: int, timeout: int) -> None:
        table, key = _queue(thread, address, flags)
        waits_already = thread in table.get(key, ())
        until_ns = time_at(thread, timeout)
        # The kernel changes a shared word when its owner dies, and would then wake us.
        if not waits_already or not flags & _PRIVATE:
            word = thread.peek(address, 4)
            if not word or until_ns == INVALID:
                _leave(thread, table, key)
                return
            if int.from_bytes(word, "little") != value:
                _leave(thread, table, key)
                thread.answer(0 if waits_already else -errno.EAGAIN)
                return
        if until_ns < NEVER and flags & 127 == _WAIT:
            until_ns = self._waits.after(thread, until_ns)
        elif until_ns < NEVER:
            until_ns = self._waits.when(thread, until_ns, wall=bool(flags & _BY_WALL))
        ending = self._waits.wait(thread, until_ns)
        if ending:
            _leave(thread, table, key)
            # Without a timeout the kernel makes the call: it knows whether SA_RESTART is set.
            if ending == TIMED_OUT or timeout:
                thread.answer(-errno.EINTR if ending == SIGNALLED else -errno.ETIMEDOUT)
        elif not waits_already:
            table.setdefault(key, []).append(thread)

    def _requeue(self, thread: Thread, address: int, flags: int, count: int, *more: int) -> None:
        most = int32(more[0])
        other = more[1]
        expected = more[2] & _WORD
        if min(count, most) < 0 or other & 3:
            return
        if flags & 127 == _COMPARE_REQUEUE and thread.integer(address, 4) != expected:
            thread.answer(-errno.EAGAIN)
            return
        taken = _take(thread, address, flags, count + most)
        table, key = _queue(thread, other, flags)
        for at, waiter in enumerate(taken):
            # Another process may have the second futex at another address.
            if at < count or waiter.process is not thread.process or waiter.arguments[0] != address:
                _wake(self._scheduler, [waiter])
            else:
                _, own_flags, _, *rest = waiter.arguments
                waiter.arguments = (other, own_flags, thread.integer(other, 4), *rest)
                table.setdefault(key, []).append(waiter)
        thread.answer(min(len(taken), count + most))

    def _change_and_wake(
        self, thread: Thread, address: int, flags: int, count: int, *more: int
    ) -> None:
        other_count = int32(more[0])
        other = more[1]
        code = more[2] & _WORD
        change = code >> 28 & 7
        test = code >> 24 & 15
        word = thread.peek(other, 4)
        if change >= len(_CHANGES) or test >= len(_TESTS) or other & 3 or not word:
            return
        operand, compared = (((code >> at & 0xFFF) ^ 0x800) - 0x800 for at in (12, 0))
        old = int.from_bytes(word, "little", signed=True)
        new = _CHANGES[change](old, 1 << (operand & 31) if code >> 31 else operand)
        thread.poke(other, pack("I", new & _WORD))
        woken = _take(thread, address, flags, max(1, count))
        if _TESTS[test](old, compared):
            woken += _take(thread, other, flags, max(1, other_count))
        thread.answer(_wake(self._scheduler, woken))

    def _lock(self, thread: Thread, address: int, flags: int, timeout: int) -> None:
        """Take a lock that inherits priorities; all threads have the same."""
        table, key = _queue(thread, address, flags)
        _leave(thread, table, key)
        word = thread.integer(address, 4)
        operation = flags & 127
        if not word & _OWNER:
            others = _WAITERS if key in table else 0
            thread.poke(address, pack("I", thread.tid | word & _OWNER_DIED | others))
            thread.answer(0)
        elif word & _OWNER == thread.tid:
            thread.answer(-errno.EDEADLK)
        elif operation == _TRY_LOCK:
            thread.answer(-errno.EAGAIN)
        elif (until_ns := time_at(thread, timeout)) != INVALID:
            thread.poke(address, pack("I", word | _WAITERS))
            if until_ns < NEVER:
                wall = operation == _LOCK or bool(flags & _BY_WALL)
                until_ns = self._waits.when(thread, until_ns, wall=wall)
            ending = self._waits.wait(thread, until_ns)
            if ending == SIGNALLED:  # after the handler it makes the call again
                thread.registers[POINTER] -= 2
                thread.answer(thread.number)
            elif ending:
                thread.answer(-errno.ETIMEDOUT)
            else:
                table.setdefault(key, []).append(thread)

    def _unlock(self, thread: Thread, address: int, flags: int) -> None:
        if thread.integer(address, 4) & _OWNER != thread.tid:
            thread.answer(-errno.EPERM)
            return
        table, key = _queue(thread, address, flags)
        thread.poke(address, pack("I", _WAITERS if key in table else 0))
        thread.answer(0)
        for waiter in table.get(key, ()):
            self._scheduler.wake(waiter)


def _queue(thread: Thread, address: int, flags: int) -> tuple[_Table, int]:
    """Return where the waiters are. Processes may have a shared futex at different addresses, but
    it has the same place in its page.
    """
    if flags & _PRIVATE:
        return thread.process.futexes, address
    return thread.node.futexes, address & 0xFFF


def _leave(thread: Thread, table: _Table, key: int) -> None:
    if thread in (waiting := table.get(key, [])):
        waiting.remove(thread)
        if not waiting:
            del table[key]


def _take(by: Thread, address: int, flags: int, count: int, bits: int = _WORD) -> list[Thread]:
    """Remove and return the first `count` waiters.

    If too few are sure to wait for a shared futex, all that may do so are taken: programs must
    expect to be woken without a reason.
    """
    table, key = _queue(by, address, flags)
    if key not in table:
        return []
    alive = [waiter for waiter in table.pop(key) if waiter.again]
    taken = [
        waiter
        for waiter in alive
        if waiter.arguments[1] & 127 != _WAIT_BITS or waiter.arguments[5] & bits
    ]
    sure = taken
    if not flags & _PRIVATE:
        sure = [
            waiter
            for waiter in taken
            if waiter.process is by.process and waiter.arguments[0] == address
        ]
    if sure is taken or len(sure) >= count:
        taken = sure[:count]
    if len(taken) < len(alive):
        table[key] = [waiter for waiter in alive if waiter not in taken]
    return taken


def _wake(scheduler: ThreadScheduler, threads: list[Thread]) -> int:
    """End the waits of these threads; return how many they are."""
    for thread in threads:
        if thread.arguments[1] & 127 in (_WAIT, _WAIT_BITS):  # a lock is only tried again
            thread.answer(0)
        scheduler.wake(thread)
    return len(threads)
