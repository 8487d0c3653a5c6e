"""The ptrace loop of the deterministic simulator: runs one thread of the traced programs (*guests*)
at a time, passes its system calls to their handlers, and follows forks, executions and exits.

The kernel stops a guest for these reasons (ptrace(2)):

==================  ================================================================================
before a call       the filter of `system_calls` asks for it: the call may wait, or see the machine
after a call        only on request (`Thread.then`), because it doubles the cost of the call
clone, fork, vfork  the new thread must not run before it is drawn
execve              the new program needs the `clock_page` before its first instruction
a signal            it is passed on, unless it is the fault of an instruction that we answer
an interrupt        it has run long without a call, and `spins` looks whether it waits in a loop
the end             its waiters are woken, and its parent learns of it only when we have seen it
==================  ================================================================================
"""

from __future__ import annotations

import ctypes
import os
import signal
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from struct import Struct

from reprise.cluster.worlds.hosts.simulator.call_log import SystemCallLog
from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage
from reprise.cluster.worlds.hosts.simulator.futexes import thread_exited
from reprise.cluster.worlds.hosts.simulator.guests import (
    AT_CALL,
    AT_RETURN,
    RESULT,
    GuestProgram,
    Process,
    Thread,
)
from reprise.cluster.worlds.hosts.simulator.pending_signals import delivered, has_action, interrupt
from reprise.cluster.worlds.hosts.simulator.scheduler import NEVER, NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import (
    HARMLESS,
    NUMBERS,
    Handler,
    NotModelled,
    handles,
)
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import ptrace
from reprise.cluster.worlds.platforms import no_simulator, why_no_ptrace

_OPTIONS = 0x10009F
"""TRACESYSGOOD, TRACEFORK, TRACEVFORK, TRACECLONE, TRACEEXEC, TRACESECCOMP and EXITKILL."""
_VFORKED, _EXECUTED = 2, 4
"""Events of ptrace, in the third byte of a status."""
_FILES, _THREAD, _CLEARS = 0x400, 0x10000, 0x200000
"""Flags of clone."""
_NAMESPACES = 0x7E020000
_STOPPING = (signal.SIGSTOP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU)
_EXIT, _CLONE = NUMBERS["exit"], NUMBERS["clone"]
_read_call = Struct("56x3q16x4q").unpack_from
"""Returns the arguments 3, 5, 4, 2, 1 and 0, and the number of the call."""


class Tracer:
    """All threads of a simulation."""

    def __init__(
        self, scheduler: ThreadScheduler, page: ClockPage, log: SystemCallLog | None
    ) -> None:
        self.calls = self.fingerprint = 0
        """How many timed calls there were, and a hash of them."""
        self.executed: dict[str, None] = {}
        """The files of all programs that were executed."""
        self._scheduler = scheduler
        self._page = page
        self._log = log
        self._threads: dict[int, Thread] = {}
        self._handlers = {NUMBERS[name]: (_nothing, False) for name in HARMLESS.split()}
        self._early = 0
        """A new thread whose first stop was seen before that of its parent."""
        self._ending: Thread | None = None
        """The thread whose call ends the other threads of its process."""
        self._died: dict[int, int] = {}
        """The status of threads whose end was seen while we waited for another process."""

    def use(self, parts: Iterable[object]) -> None:
        """Call the methods of `parts` that `handles` has marked, in place of earlier ones."""
        for part in (self, *parts):
            for name, method in vars(type(part)).items():
                for number in getattr(method, "calls", ()):
                    self._handlers[number] = (getattr(part, name), method.timed)

    def handler_of(self, name: str) -> Handler:
        """Return the handler of a call."""
        return self._handlers[NUMBERS[name]][0]

    def divert(self, gate: Handler) -> None:
        """From now on log no call, and give each to `gate`, with its handler first."""
        self._log = None
        for number, (handler, _) in self._handlers.items():
            self._handlers[number] = (partial(gate, handler), False)

    def adopt(self, pid: int, program: GuestProgram) -> Thread:
        """Take over a child that has asked to be traced and stops itself. Raises WorldMissing if it
        ends.
        """
        if not os.WIFSTOPPED(os.waitpid(pid, 0)[1]):
            raise no_simulator(f"it may not trace its programs (ptrace): {why_no_ptrace()}")
        program.pid = pid
        thread = self._new_thread(pid, Process(pid, program))
        thread.request(abi.SET_OPTIONS, None, _OPTIONS)
        return thread

    def run(self, thread: Thread) -> None:
        """Run `thread` until it is parked or ends."""
        tid = thread.tid
        registers = thread.registers
        pointer = thread.pointer
        log = self._log
        handlers = self._handlers
        step = self._scheduler.step
        waitpid = os.waitpid
        thread.runs = True
        if thread.again:
            thread.again = False
            thread.handler(thread, *thread.arguments)
        while thread.runs:
            if log is not None:
                log.going_on(thread)
            if thread.copies:
                thread.release()  # or the guest's close would not close the file
            if ptrace(abi.TO_RETURN if thread.then else abi.CONTINUE, tid, None, thread.signal):
                thread.unreachable()
            if thread.signal or thread is self._ending:
                status = self._wait_among_deaths(thread)
            else:
                status = waitpid(tid, abi.ALL_THREADS)[1]
            if status != AT_CALL:
                self._other_stop(thread, status)
                continue
            if ptrace(abi.GET_REGISTERS, tid, None, pointer):
                thread.unreachable()
            a3, a5, a4, a2, a1, a0, number = _read_call(registers)
            thread.number = number
            thread.began_ns = 0
            thread.arguments = (a0, a1, a2, a3, a4, a5)
            handler, timed = handlers.get(number, _UNKNOWN)
            thread.handler = handler
            if log is not None:
                log.called(thread)
            if not timed or step(thread):
                handler(thread, a0, a1, a2, a3, a4, a5)
            if thread.began_ns:  # calls that take no time may differ between two runs
                self.calls += 1
                self.fingerprint = hash((self.fingerprint, thread.began_ns, tid, number))

    def kill(self, process: Process) -> None:
        """Kill a process, unless it has ended, and wait for its end."""
        if process.threads:
            os.kill(process.pid, signal.SIGKILL)
            self._reap(process)

    def kill_all(self) -> None:
        """Kill every guest and wait for its end, without telling anybody."""
        for process in {thread.process: None for thread in self._threads.values()}:
            with suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)
        for tid in self._died:
            del self._threads[tid]
        with suppress(ChildProcessError):
            while self._threads:
                tid, status = os.waitpid(-1, abi.ALL_THREADS)
                if not os.WIFSTOPPED(status):
                    self._threads.pop(tid, None)

    @handles("exit")
    def _exit(self, thread: Thread, *_: int) -> None:
        """The first thread exits last: without it the descriptors of the others cannot
        be borrowed.
        """
        if thread.tid == thread.process.pid and len(thread.process.threads) > 1:
            self._scheduler.park(thread, NEVER)
            thread.suspended = True

    @handles("exit_group")
    def _exit_group(self, thread: Thread, *_: int) -> None:
        """The kernel kills the other threads, and `_wait_among_deaths` must collect them."""
        self._ending = thread

    @handles("execve", "execveat", timed=False)
    def _execute(self, thread: Thread, *_: int) -> None:
        """The kernel kills the other threads, and would give this one the id of the first."""
        if thread.tid != thread.process.pid:
            raise NotModelled(f"{thread}, which is not the first thread of its process")
        self._ending = thread

    def _wait_among_deaths(self, thread: Thread) -> int:
        """Wait for a thread whose process may end: the kernel reports its first thread after the
        others.
        """
        thread.signal = 0
        self._ending = None
        while True:
            tid, status = os.waitpid(-1, abi.ALL_THREADS)
            if tid == thread.tid:
                return status
            if os.WIFSTOPPED(status):
                self._early = tid
            elif tid in thread.process.threads:
                self._forget(self._threads[tid], status)
            elif tid in self._threads:
                self._died[tid] = status  # when it is seen is chance, so `_end_orphans` ends it

    def _other_stop(self, thread: Thread, status: int) -> None:
        if status == AT_RETURN:
            if ptrace(abi.GET_REGISTERS, thread.tid, None, thread.pointer):
                thread.unreachable()
            then = thread.then
            thread.then = None
            if then is not None:
                then(thread.registers[RESULT])
        elif not os.WIFSTOPPED(status):
            self._ended(thread, status)
        elif status >> 16 == _EXECUTED:
            self._executed(thread)
        elif status >> 16:
            self._cloned(thread, suspends=status >> 16 == _VFORKED)
        elif thread.was_interrupted(status):
            return
        elif status >> 8 in _STOPPING and not has_action(thread, status >> 8):
            raise NotModelled(f"a program of {thread.node.name} is stopped by a signal")
        elif status >> 8 == signal.SIGSEGV and self._page.answer_instruction(thread):
            self._scheduler.count_reading(thread)
        else:
            thread.signal = delivered(self._scheduler, thread, status >> 8)

    def _new_thread(self, tid: int, process: Process, *, lags: bool = False) -> Thread:
        thread = self._threads[tid] = Thread(tid, process)
        self._scheduler.add(thread, lags=lags)
        return thread

    def _cloned(self, parent: Thread, *, suspends: bool) -> None:
        parent.read_registers()
        clears, _, _, _, _, flags, number = _read_call(parent.registers)
        parent.number = number
        flags = flags if number == _CLONE else 0
        if flags & _NAMESPACES or (flags & _THREAD and not flags & _FILES):
            raise NotModelled(f"{parent}, with the flags {flags:#x}")
        message = ctypes.c_long()
        parent.request(abi.GET_EVENT, None, ctypes.byref(message))
        tid = message.value
        process = parent.process
        if tid != self._early:
            os.waitpid(tid, abi.ALL_THREADS)  # a new thread begins in a stop
        if not flags & _THREAD:
            process = Process(tid, process.program)
            process.forked_by = parent.tid
            process.on_fault = parent.process.on_fault
            process.signals_read = parent.process.signals_read
        child = self._new_thread(tid, process, lags=not flags & _THREAD and not suspends)
        child.clears = clears if flags & _CLEARS else 0
        if suspends:  # it would wait in the kernel, where no other thread gets a turn
            self._scheduler.park(parent, NEVER)
            parent.again = False
            parent.suspended = True
            process.suspends = parent

    def _executed(self, thread: Thread) -> None:
        process = thread.process
        thread.request(abi.TO_RETURN)  # inside execve it cannot make other calls for us
        self._other_stop(thread, os.waitpid(thread.tid, abi.ALL_THREADS)[1])
        os.close(process.memory)  # that of the old program
        process.memory = os.open(f"/proc/{thread.tid}/mem", os.O_RDWR)
        process.futexes.clear()
        process.timers = {name: timer for name, timer in process.timers.items() if name < 0}
        process.on_fault = b""
        process.contexts = {}
        self.executed[os.readlink(f"/proc/{thread.tid}/exe")] = None
        self._page.install(thread)
        self._release_parent(process)
        self._end_orphans(thread)

    def _ended(self, thread: Thread, status: int) -> None:
        process = thread.process
        self._forget(thread, status)
        if thread.number != _EXIT or os.WIFSIGNALED(status):
            self._reap(process)
        elif process.threads:
            # The kernel wakes those that join the thread, but they wait here and not there.
            thread_exited(self._scheduler, thread)
            first = process.threads[process.pid]
            if len(process.threads) == 1 and first.number == _EXIT:
                self._scheduler.wake(first)
            self._end_orphans(thread)

    def _end_orphans(self, ended: Thread) -> None:
        """Let the children of a thread get the signal that they asked for at its end.

        SIGKILL takes them out of their stops at once, so that ptrace no longer reaches them. Their
        own children die only later: in a fixed order, because older processes come first.
        """
        for process in [*ended.node.processes.values()]:
            first = process.threads.get(process.pid)
            if first is None or process is ended.process:
                continue
            if ptrace(abi.GET_EVENT, first.tid, None, ctypes.byref(ctypes.c_long())):
                self._reap(process)
            elif process.forked_by == ended.tid:
                interrupt(self._scheduler, process.threads.values())

    def _reap(self, process: Process) -> None:
        """Wait for the threads of a process that is dying; the kernel reports its first last."""
        for thread in reversed([*process.threads.values()]):
            status = self._died.pop(thread.tid, AT_CALL)
            while os.WIFSTOPPED(status):
                status = os.waitpid(thread.tid, abi.ALL_THREADS)[1]
            self._forget(thread, status)

    def _forget(self, thread: Thread, status: int) -> None:
        process = thread.process
        program = thread.process.program
        node = thread.node
        self._scheduler.remove(thread)
        thread.release()
        thread.again = False
        del self._threads[thread.tid], process.threads[thread.tid]
        if process.threads:
            return
        if self._log is not None and os.WIFSIGNALED(status):
            self._log.note(thread, f"was ended by signal {os.WTERMSIG(status)}")
        for request in process.requests:
            self._scheduler.remove(request)
            request.release()
        os.close(process.handle)
        os.close(process.memory)
        del node.processes[process.pid]
        self._release_parent(process)
        interrupt(self._scheduler, node.threads())  # its parent has SIGCHLD, and its locks are free
        self.fingerprint = hash((self.fingerprint, self._scheduler.clock[NOW], process.pid, status))
        self._end_orphans(thread)
        if process.pid == program.pid:
            for other in [*node.processes.values()]:
                if other.program is program:
                    program.left_processes = True
                    self.kill(other)
            program.ended(os.waitstatus_to_exitcode(status))

    def _release_parent(self, process: Process) -> None:
        parent = process.suspends
        process.suspends = None
        if parent is not None:
            self._scheduler.wake(parent)


def _nothing(*_: object) -> None:
    """Let the kernel make the call."""


def _refuse(thread: Thread, *_: int) -> None:
    raise NotModelled(f"{thread} is not modelled")


_UNKNOWN: tuple[Handler, bool] = (_refuse, False)
