"""Simulates the system calls by which programs in the deterministic simulator send signals.

The kernel sends the signal. Then the waiting threads of the target are woken to look for it.
"""

from __future__ import annotations

import errno
import os
import re
import signal
from contextlib import suppress

from reprise.cluster.worlds.hosts.simulator.children_and_locks import parent_of
from reprise.cluster.worlds.hosts.simulator.guests import CALL, GuestNode, Process, Thread
from reprise.cluster.worlds.hosts.simulator.pending_signals import interrupt, taken_by_first
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.hosts.simulator.tracer import Tracer
from reprise.cluster.worlds.linux.abi import int32, read_file

_SUPERVISOR = 1


class Signals:
    """The handlers of these calls. All nodes share the ids of processes, but are other machines to
    each other.
    """

    def __init__(self, scheduler: ThreadScheduler, tracer: Tracer) -> None:
        self._scheduler, self._tracer = scheduler, tracer

    @handles("kill")
    def _kill(self, thread: Thread, pid: int, number: int, *_: int) -> None:
        pid, number, everyone = int32(pid), int32(number), thread.node.processes.values()
        if not 0 <= number <= signal.SIGRTMAX:
            thread.answer(-errno.EINVAL)
        elif pid == -1:  # the kernel would also reach the other nodes
            others = [process for process in everyone if process is not thread.process]
            thread.answer(0 if others else -errno.ESRCH)
            for other in others:
                self._send_ourselves(other, number)
        elif pid > 0:
            self._send(thread, pid, number, _threads_of(thread.node, pid))
        else:
            group = -pid or os.getpgid(thread.tid)
            targets = [
                target for target in thread.node.threads() if os.getpgid(target.tid) == group
            ]
            self._send(thread, group, number, targets)

    @handles("rt_sigqueueinfo")
    def _queue(self, thread: Thread, pid: int, number: int, info: int, *_: int) -> None:
        pid, number = int32(pid), int32(number)
        targets = _threads_of(thread.node, pid)
        self._send(thread, pid, number, targets)
        # When such a signal arrives, nothing tells that it was for the process.
        if thread.then and number > 0 and taken_by_first(targets[0].process) >> number - 1 & 1:
            thread.registers[CALL] = NUMBERS["rt_tgsigqueueinfo"]
            thread.rewrite({0: targets[0].tid, 1: targets[0].tid, 2: number, 3: info}, thread.then)

    @handles("tgkill", "tkill", "rt_tgsigqueueinfo")
    def _kill_thread(self, thread: Thread, first: int, second: int, third: int, *_: int) -> None:
        tid, number = (first, second) if thread.number == NUMBERS["tkill"] else (second, third)
        tid = int32(tid)
        if min(tid, int32(first)) > 0:  # or the kernel refuses it
            targets = [target for target in thread.node.threads() if target.tid == tid]
            self._send(thread, tid, int32(number), targets)

    @handles("pidfd_open", timed=False)
    def _open_process(self, thread: Thread, pid: int, *_: int) -> None:
        pid, node = int32(pid), thread.node
        if pid > 0 and not _threads_of(node, pid) and not _exists_without_threads(node, pid):
            thread.answer(-errno.ESRCH)

    @handles("pidfd_send_signal")
    def _kill_by_descriptor(self, thread: Thread, descriptor: int, number: int, *_: int) -> None:
        """The folder of a process in /proc serves as a pidfd too."""
        found = None
        with suppress(FileNotFoundError):
            folder = os.readlink(f"/proc/{thread.tid}/fd/{int32(descriptor)}").encode()
            about = read_file(f"/proc/{thread.tid}/fdinfo/{int32(descriptor)}")
            found = re.fullmatch(rb"/proc/(\d+)", folder) or re.search(rb"\nPid:\s*(-?\d+)", about)
        if found:
            self._send(
                thread, int(found[1]), int32(number), _threads_of(thread.node, int(found[1]))
            )
        else:
            thread.answer(-errno.EBADF)

    def _send(self, thread: Thread, pid: int, number: int, targets: list[Thread]) -> None:
        if not targets:
            thread.answer(0 if _exists_without_threads(thread.node, pid) else -errno.ESRCH)
        elif number == signal.SIGKILL:
            thread.answer(0)
            for target in targets:
                self._send_ourselves(target.process, number)
        elif number == signal.SIGSTOP:  # for the kernel a thread would have to run to stop
            thread.answer(0)
            for target in targets:
                self._stop_or_continue(target.process, number)
        elif number:
            thread.then = lambda _: interrupt(self._scheduler, targets)
            for target in targets if number == signal.SIGCONT else ():
                self._stop_or_continue(target.process, number)

    def _stop_or_continue(self, process: Process, number: int) -> None:
        node, stops = process.program.node, number == signal.SIGSTOP
        if process.stopped == stops:
            return
        process.stopped, process.unreported = stops, number
        if not stops:
            self._scheduler.resume(node)
        for thread in process.threads.values():
            if thread.runs:  # it has stopped itself
                self._scheduler.park(thread, self._scheduler.clock[NOW])
                thread.again = False
        if parent := node.processes.get(parent_of(process.pid)):
            self._send_ourselves(parent, signal.SIGCHLD)

    def _send_ourselves(self, process: Process, number: int) -> None:
        if number == signal.SIGKILL:  # processes end one by one, in the same order each time
            self._tracer.kill(process)
            return
        if number in (signal.SIGSTOP, signal.SIGCONT):
            self._stop_or_continue(process, number)
        if process.threads and number != signal.SIGSTOP:
            os.kill(process.pid, number)
            interrupt(self._scheduler, process.threads.values())

    @handles("signalfd", "signalfd4")
    def _signalfd(self, thread: Thread, _: int, mask: int, *__: int) -> None:
        """Waits look for a signalfd only in a process that has made one."""
        thread.process.signals_read |= thread.integer(mask)
        for sibling in thread.process.threads.values():
            sibling.signalled = True  # a signal may be older than the thread


def _threads_of(node: GuestNode, tid: int) -> list[Thread]:
    """Return the threads of the process that has this one; the first is its first."""
    found = [process for process in node.processes.values() if tid in process.threads]
    return [*found[0].threads.values()] if found else []


def _exists_without_threads(node: GuestNode, pid: int) -> bool:
    """Return whether this is init, or a process that has ended and whose parent has not waited."""
    with suppress(OSError):
        return pid == _SUPERVISOR or parent_of(pid) in node.processes
    return False
