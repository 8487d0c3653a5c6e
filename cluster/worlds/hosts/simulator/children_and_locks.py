"""Simulates the blocking system calls that wait for a child process or for a file lock.

The deterministic simulator runs one thread at a time, so no call may block in the kernel, and no
poll can tell when these waits are over. So the kernel tries the call without blocking. If that
finds nothing, the thread makes the call again and is *parked* (left stopped while others run)
before it, where a signal can end it as on Linux.
"""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Callable
from signal import SIGCHLD, SIGSTOP
from struct import pack, unpack_from

from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS
from reprise.cluster.worlds.hosts.simulator.disk import LEASES
from reprise.cluster.worlds.hosts.simulator.guests import POINTER, RESULT, STACK, Process, Thread
from reprise.cluster.worlds.hosts.simulator.pending_signals import has_signal
from reprise.cluster.worlds.hosts.simulator.scheduler import NEVER, NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import handles
from reprise.cluster.worlds.hosts.simulator.waits import WaitCalls
from reprise.cluster.worlds.linux.abi import int32, read_file

_USAGE_SIZE, _LOCK_SIZE = 144, 32
_BELOW_RED_ZONE = 256
_STOPPED, _CONTINUED = SIGSTOP << 8 | 0x7F, 0xFFFF
"""As a status of wait."""
_LOCK_RETRY_NS = MILLISECOND_NS
"""Guests do not stop when they unlock or close a file."""


class ChildrenAndLocks:
    """The handlers of these system calls."""

    def __init__(self, scheduler: ThreadScheduler, waits: WaitCalls) -> None:
        self._scheduler, self._waits = scheduler, waits
        self._again: tuple[Thread, tuple[int, ...]] | None = None
        """Who is about to make which call again."""
        self._holders: dict[Thread, int] = {}
        """Thread that waits for a record lock -> the process that has it."""

    @handles("wait4", timed=False)
    def _wait_for_child(
        self, thread: Thread, pid: int, status: int, options: int, *more: int
    ) -> None:
        def finds_none(result: int) -> bool:
            if result > 0:
                thread.poke(more[0], bytes(_USAGE_SIZE))  # it is real
            return not result and not options & os.WNOHANG

        pid = int32(pid)
        kind = os.P_PID if pid > 0 else os.P_ALL if pid == -1 else os.P_PGID
        if child := _stopped_or_continued(thread, kind, abs(pid), options):
            thread.poke(status, pack("i", _STOPPED if child.stopped else _CONTINUED))
            thread.answer(child.pid)
            child.unreported = 0
        else:
            self._try(thread, {2: options | os.WNOHANG}, finds_none, NEVER)

    @handles("waitid", timed=False)
    def _wait_for_id(self, thread: Thread, kind: int, name: int, about: int, *more: int) -> None:
        about = about or thread.registers[STACK] - _BELOW_RED_ZONE  # only it tells of a child

        def finds_none(result: int) -> bool:
            if not result:
                thread.poke(more[1], bytes(_USAGE_SIZE))
            return not result and not more[0] & os.WNOHANG and not thread.integer(about + 16, 4)

        if child := _stopped_or_continued(thread, int32(kind), int32(name), more[0]):
            code = os.CLD_STOPPED if child.stopped else os.CLD_CONTINUED
            thread.poke(about, pack("iii4xiii", SIGCHLD, 0, code, child.pid, 0, child.unreported))
            thread.answer(0)
            child.unreported = child.unreported if more[0] & os.WNOWAIT else 0
        else:
            self._try(thread, {3: more[0] | os.WNOHANG}, finds_none, NEVER, always={2: about})

    @handles("flock", timed=False)
    def _lock_file(self, thread: Thread, _: int, how: int, *__: int) -> None:
        def is_taken(result: int) -> bool:
            return result == -errno.EAGAIN

        if how & fcntl.LOCK_NB:
            self._scheduler.step(thread)
        else:
            self._try(thread, {1: how | fcntl.LOCK_NB}, is_taken, _LOCK_RETRY_NS)

    @handles("fcntl", timed=False)
    def _control(self, thread: Thread, _: int, command: int, *__: int) -> None:
        """Guests stop only for some commands, see `system_calls`."""
        command = int32(command)

        def is_taken(result: int) -> bool:
            if result == -errno.EAGAIN and command == fcntl.F_SETLKW and self._deadlocks(thread):
                thread.set({RESULT: -errno.EDEADLK})
            return thread.result == -errno.EAGAIN

        if command in (fcntl.F_SETLKW, fcntl.F_OFD_SETLKW):  # each follows its F_SETLK
            self._try(thread, {1: command - 1}, is_taken, _LOCK_RETRY_NS)
        elif command == fcntl.F_SETLEASE:  # the supervisor opens the file too, and would wait
            thread.refuse(LEASES, errno.EINVAL)
        else:  # the kernel sends the signal, but nobody is woken
            thread.node.ignored["SIGIO while a thread waits"] = None

    def _try(
        self,
        thread: Thread,
        arguments: dict[int, int],
        waits: Callable[[int], bool],
        rest_ns: int,
        always: dict[int, int] | None = None,
    ) -> None:
        """Make the call with `arguments`; if its result `waits`, again after `rest_ns`."""

        def returned(result: int) -> None:
            if waits(result):
                thread.set({POINTER: thread.registers[POINTER] - 2, RESULT: thread.number})
                self._again = (thread, thread.arguments)

        again, self._again = self._again, None
        # No other thread has run since the try, so no wake is lost.
        is_second = again == (thread, thread.arguments)
        if is_second and not self._waits.wait(thread, self._scheduler.clock[NOW] + rest_ns):
            return
        if not self._scheduler.step(thread):
            return
        self._holders.pop(thread, None)
        if thread.signalled and has_signal(thread):
            arguments = {}  # the kernel will not wait
        thread.rewrite(arguments | (always or {}), returned)

    def _deadlocks(self, thread: Thread) -> bool:
        """Return whether the holder of the lock that a thread wants waits for its process."""
        descriptor, _, address = thread.arguments[:3]
        wanted = thread.peek(address, 24).ljust(_LOCK_SIZE, b"\0")
        holder = unpack_from("24xi", fcntl.fcntl(thread.borrow(descriptor), fcntl.F_GETLK, wanted))[
            0
        ]
        self._holders = {
            waiter: pid for waiter, pid in self._holders.items() if waiter.process.threads
        }
        edges = {waiter.process.pid: pid for waiter, pid in self._holders.items()}
        waiter = holder
        while waiter in edges:
            waiter = edges.pop(waiter)
            if waiter == thread.process.pid != holder:
                return True
        self._holders[thread] = holder
        return False


def parent_of(pid: int) -> int:
    """Return the id of the parent of a process. Raises OSError."""
    return int(read_file(f"/proc/{pid}/stat").rpartition(b")")[2].split()[1])


def _stopped_or_continued(thread: Thread, kind: int, name: int, options: int) -> Process | None:
    """Return a child whose stop, or its end, a wait for this `kind` of id is to report."""
    for child in thread.node.processes.values():
        asked = options & (os.WSTOPPED if child.stopped else os.WCONTINUED)
        if child.unreported and asked and parent_of(child.pid) == thread.process.pid:
            names = {os.P_ALL: name, os.P_PID: child.pid, os.P_PGID: os.getpgid(child.pid)}
            if names.get(kind) == (name if name or kind != os.P_PGID else os.getpgid(thread.tid)):
                return child
    return None
