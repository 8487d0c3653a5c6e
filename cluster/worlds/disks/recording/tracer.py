"""The ptrace loop that records a program's file operations: follows its threads and children, and
stops them at system calls (x86-64).

Threads run freely between their calls. A call that is recorded runs alone from its entry to its
return, so the order of the record is the order on the disk.

The record has only this one order of threads and children, and a sync takes no time in it. It has
no modification times.
"""

from __future__ import annotations

import ctypes
import errno
import os
import re
import signal
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from struct import Struct, pack

from reprise.cluster.worlds.linux.abi import AT_CWD, int32, read_file

_CONTINUE, _GET_REGISTER, _SET_REGISTER, _TO_NEXT_STOP = 7, 3, 6, 24
_GET_EVENT, _SEIZE, _INTERRUPT, _LISTEN, _GET_CALL = 0x4201, 0x4206, 0x4207, 0x4208, 0x420E
_OPTIONS = 0x10009F
"""TRACESYSGOOD, TRACEFORK, TRACEVFORK, TRACECLONE, TRACEEXEC, TRACESECCOMP and EXITKILL."""
_ALL_THREADS = 0x40000000
_AT_FILTER, _AT_CALL = 0x7057F, 0x857F
"""Statuses of a stop by the filter, and at an entry or a return."""
_EVENTS, _EXECUTED, _GROUP_STOP = (1, 2, 3, 4), 4, 128
"""Events of a stop: fork, vfork, clone and exec."""
_RETURNS = 2
_RESULT, _NUMBER, _NEXT_INSTRUCTION = 80, 120, 128
_ARGUMENTS = (112, 104, 96, 56, 72, 64)
"""Offsets of registers: rax, orig_rax and rip; rdi, rsi, rdx, r10, r8 and r9."""
_SYSCALL_BYTES = 2
_READERS_S, _LOOK_S = 3.0, 0.0005
"""How long a call waits for other processes to fall asleep, and how often it looks."""
_X86_64 = 0xC000003E
_TKILL = 200
_NO_NEW_PRIVILEGES, _SET_FILTER = 38, 22

_LOAD, _IF_EQUAL, _IF_SET, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _STOP = 0x7FFF0000, 0x7FF00000

_libc = ctypes.CDLL(None, use_errno=True)
_ptrace = _libc.ptrace
_ptrace.restype = ctypes.c_long
_ptrace.argtypes = (ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p)
_read_call = Struct("B3xI16x7q").unpack_from
"""Returns the kind of stop, the architecture, the number or result, and six arguments."""

Handler = Callable[..., object]
"""Gets the `TracedCall` and its six arguments."""


class Killed(Exception):
    """The thread has ended in its call."""


class _Postponed(Exception):
    """The call stays at its entry, and its handler is called again later."""


class TracedCall:
    """A thread that is stopped at the entry of a system call. Unless told otherwise, it goes on."""

    def __init__(
        self, tracer: RecordingTracer, thread: int, name: str, arguments: Sequence[int]
    ) -> None:
        self.thread, self.name = thread, name
        self._tracer, self._arguments = tracer, arguments

    def carry_out(self, changes: Mapping[int, int] | None = None) -> int:
        """Let the kernel make the call, and return its result: minus the errno after an error.

        `changes` are other values of arguments, by position, which only the kernel sees.
        """
        for at, value in (changes or {}).items():
            _request(_SET_REGISTER, self.thread, _ARGUMENTS[at], value)
        result = self._tracer.run_to_return(self.thread)
        for at in changes or ():
            _request(_SET_REGISTER, self.thread, _ARGUMENTS[at], self._arguments[at])
        return result

    def set_result(self, result: int) -> None:
        """After the return: let the thread see another result."""
        _request(_SET_REGISTER, self.thread, _RESULT, result)

    def repeat(self) -> None:
        """After the return: let the thread make the same call again, in a moment."""
        after = _ptrace(_GET_REGISTER, self.thread, _NEXT_INSTRUCTION, None)
        _request(_SET_REGISTER, self.thread, _NEXT_INSTRUCTION, after - _SYSCALL_BYTES)
        self.set_result(_ptrace(_GET_REGISTER, self.thread, _NUMBER, None))
        time.sleep(_LOOK_S)

    def let_readers_go_first(self) -> None:
        """After a message: leave the handler, which starts anew once all other processes sleep."""
        if self._tracer.has_message:
            raise _Postponed

    def answer(self, result: int) -> None:
        """Let the call return `result` without being made."""
        _request(_SET_REGISTER, self.thread, _NUMBER, -1)
        _request(_SET_REGISTER, self.thread, _RESULT, result)
        self.carry_out()

    def handle_signal(self, number: int) -> None:
        """After the return: let the thread run its handler of a signal, to the end."""
        self._tracer.run_handler(self.thread, number)

    def read(self, address: int, size: int) -> bytes:
        """Return memory of the thread, as far as it is mapped."""
        memory = os.open(f"/proc/{self.thread}/mem", os.O_RDONLY)
        try:
            return os.pread(memory, size, address)
        except (OSError, OverflowError):
            return b""
        finally:
            os.close(memory)

    def text(self, address: int) -> str:
        """Return the path at `address`."""
        return os.fsdecode(self.read(address, 4096).partition(b"\0")[0])

    def write(self, address: int, data: bytes) -> None:
        """Change memory of the thread."""
        with open(f"/proc/{self.thread}/mem", "r+b", buffering=0) as memory:
            os.pwrite(memory.fileno(), data, address)

    def link(self, descriptor: int) -> str:
        """Return a path that leads this process to what the thread has open."""
        return f"/proc/{self.thread}/fd/{int32(descriptor)}"

    def name_of(self, descriptor: int) -> str:
        """Return the path of an open file, a name such as ``pipe:[7]``, or ``""``."""
        with suppress(OSError):
            return os.readlink(self.link(descriptor))
        return ""

    def position_and_flags(self, descriptor: int) -> tuple[int, int]:
        """Return the position and the flags of an open file; zeros if it is not open."""
        with suppress(FileNotFoundError):
            fields = read_file(f"/proc/{self.thread}/fdinfo/{int32(descriptor)}").split(maxsplit=4)
            return int(fields[1]), int(fields[3], 8)
        return 0, 0

    def path(self, folder: int, address: int) -> str:
        """Return a path that leads this process where the path at `address` leads the thread."""
        path = self.text(address)
        if path.startswith("/"):
            return self.within(path)
        start = f"/proc/{self.thread}/cwd" if int32(folder) == AT_CWD else self.link(folder)
        return f"{start}/{path}" if path else start

    def real_path(self, folder: int, address: int) -> str:
        """Return the same without links; ``""`` if a link in /proc is closed to us, or gone."""
        with suppress(OSError):
            return os.path.realpath(self.path(folder, address))
        return ""

    def within(self, path: str) -> str:
        """Return a path that leads this process where an absolute one leads the thread."""
        own = re.match(r"/proc/(?:thread-)?self/|/dev/(?=fd/)", path)
        return f"/proc/{self.thread}/{path[own.end() :] if own else f'root{path}'}"


def from_here(handler: Handler) -> Handler:
    """Turn the handler of a call such as ``openat`` into that of ``open``."""
    return lambda call, *arguments: handler(call, AT_CWD, *arguments)


class RecordingTracer:
    """The threads of one program. No other child of this process may end meanwhile."""

    def __init__(self, handlers: Mapping[int, tuple[str, Handler]], *, filtered: bool) -> None:
        """`handlers`: number of a call -> its name and handler. A program that is not `filtered`
        by `install_filter` stops twice at every call.
        """
        self.threads: set[int] = set()
        self.has_message = False
        """Whether a thread has written to a pipe or socket since all processes last slept."""
        self._postponed: dict[int, int] = {}
        """Thread -> the status of its stop."""
        self._readers_s, self._postponed_at_s = _READERS_S, 0.0
        self._handlers = handlers
        self._go_on = _CONTINUE if filtered else _TO_NEXT_STOP
        self._waiting: deque[tuple[int, int]] = deque()
        """Stops and ends that came while another thread ran alone."""
        self._info = ctypes.create_string_buffer(96)

    def attach(self, pid: int) -> None:
        """Trace a process that has one thread. Raises OSError."""
        for request, data in ((_SEIZE, _OPTIONS), (_INTERRUPT, 0)):
            if _ptrace(request, pid, None, data):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        self.threads.add(pid)

    def run(self, pid: int) -> int:
        """Call the handlers until the process `pid` ends; return its exit code."""
        while True:
            thread, status = self._next_event()
            self._postponed.pop(thread, None)
            if os.WIFSTOPPED(status):
                try:
                    self._stopped(thread, status)
                except _Postponed:
                    if not self._postponed:
                        self._postponed_at_s = time.monotonic()
                    self._postponed[thread] = status
                except (Killed, FileNotFoundError, ProcessLookupError):
                    continue  # it has ended, and its folder in /proc may be gone
            elif thread == pid:
                return os.waitstatus_to_exitcode(status)

    def kill_all(self) -> None:
        """Kill what is left of the program, and wait for its end."""
        with suppress(ChildProcessError):
            while self.threads:
                for thread in self.threads:
                    with suppress(ProcessLookupError):
                        os.kill(thread, signal.SIGKILL)
                self._wait()

    def run_to_return(self, thread: int) -> int:
        """See `TracedCall.carry_out`."""
        while True:
            _request(_TO_NEXT_STOP, thread)
            if self._next_stop(thread) == _AT_CALL and (call := self._call(thread))[0] == _RETURNS:
                return call[2]

    def run_handler(self, thread: int, number: int) -> None:
        """See `TracedCall.handle_signal`."""
        _libc.syscall(_TKILL, thread, number)
        deliver = 0
        while True:
            _request(self._go_on, thread, 0, deliver)
            status = self._next_stop(thread)
            deliver = _signal_of(status)
            if status in (_AT_FILTER, _AT_CALL):
                kind, _, called, *_ = self._call(thread)
                if kind != _RETURNS and self._handlers.get(called, ("",))[0] == "rt_sigreturn":
                    return

    def _next_event(self) -> tuple[int, int]:
        while self._postponed and not self._waiting:
            is_late = time.monotonic() > self._postponed_at_s + self._readers_s
            if is_late:
                self._readers_s /= 2  # some programs never sleep
            elif (event := self._wait(os.WNOHANG))[0]:
                return event
            # Twice: one process may wake another that was looked at before it.
            if is_late or (self._others_sleep() and self._others_sleep()):
                self.has_message = False
                self._waiting += self._postponed.items()
            else:
                time.sleep(_LOOK_S)
        return self._waiting.popleft() if self._waiting else self._wait()

    def _others_sleep(self) -> bool:
        """Return whether no process runs, other than those with a postponed call."""
        others = set(self.threads)
        for thread in self._postponed:
            with suppress(OSError):
                others -= {*map(int, os.listdir(f"/proc/{thread}/task"))}
        return all(status_of(thread).get("State", "Z") in "SZ" for thread in others)

    def _stopped(self, thread: int, status: int) -> None:
        if status in (_AT_FILTER, _AT_CALL):
            kind, architecture, number, *arguments = self._call(thread)
            if kind != _RETURNS and architecture == _X86_64 and number in self._handlers:
                name, handler = self._handlers[number]
                handler(TracedCall(self, thread, name, arguments), *arguments)
        elif status >> 16 == _GROUP_STOP and os.WSTOPSIG(status) != signal.SIGTRAP:
            _request(_LISTEN, thread)  # it stays stopped until SIGCONT
            return
        _request(self._go_on, thread, 0, _signal_of(status))

    def _call(self, thread: int) -> tuple[int, ...]:
        _request(_GET_CALL, thread, len(self._info), self._info)
        return _read_call(self._info)

    def _next_stop(self, thread: int) -> int:
        """Wait for `thread`, and for all others: a first thread is reported only after them."""
        while (event := self._wait())[0] != thread:
            self._waiting.append(event)
        if not os.WIFSTOPPED(event[1]):
            self._waiting.append(event)
            raise Killed
        return event[1]

    def _wait(self, flags: int = 0) -> tuple[int, int]:
        thread, status = os.waitpid(-1, _ALL_THREADS | flags)
        if not os.WIFSTOPPED(status):
            self.threads.discard(thread)
            return thread, status
        self.threads.add(thread)
        other = ctypes.c_ulong()
        if status >> 16 in _EVENTS and not _ptrace(_GET_EVENT, thread, None, ctypes.byref(other)):
            if status >> 16 != _EXECUTED:
                # A new thread is known before its first stop, unless it has ended already.
                self.threads |= {other.value} if _is_traced(other.value) else set()
            elif other.value != thread:  # it has taken the id of the first thread
                self.threads.discard(other.value)
        return thread, status


def status_of(thread: int) -> dict[str, str]:
    """Return the first word of each field of a thread's status; nothing if it has ended."""
    with suppress(OSError):
        return dict(re.findall(r"(\w+):\t(\w+)", os.fsdecode(read_file(f"/proc/{thread}/status"))))
    return {}


def _is_traced(thread: int) -> bool:
    try:
        os.waitid(os.P_PID, thread, os.WEXITED | os.WNOHANG | os.WNOWAIT | _ALL_THREADS)
    except ChildProcessError:
        return False
    return True


def _signal_of(status: int) -> int:
    """Return the signal that a thread is about to get; 0 if it has stopped for another reason."""
    return 0 if status >> 16 or status == _AT_CALL else os.WSTOPSIG(status)


def _request(request: int, thread: int, address: int = 0, data: object = 0) -> None:
    """Raises Killed if the thread is no longer stopped, which only SIGKILL can bring about."""
    if _ptrace(request, thread, address, data) < 0:
        if (number := ctypes.get_errno()) == errno.ESRCH:
            raise Killed
        raise RuntimeError(f"ptrace request {request:#x}: {os.strerror(number)}")


def install_filter(calls: Mapping[int, tuple[int, int] | None], passed_descriptor: int) -> None:
    """Let this process and its children stop only at `calls`. Raises OSError.

    With (argument, bits) a call stops only if one of these bits is set. No write to
    `passed_descriptor` stops.
    """
    lines = [(_LOAD, 0, 0, 4), (_IF_EQUAL, 1, 0, _X86_64), (_RETURN, 0, 0, _ALLOW)]
    lines += [(_LOAD, 0, 0, 0), (_IF_EQUAL, 0, 4, 1), (_LOAD, 0, 0, 16)]
    lines += [(_IF_EQUAL, 0, 1, passed_descriptor), (_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _STOP)]
    for number, only_if in calls.items():
        if only_if is None:
            lines += [(_IF_EQUAL, 0, 1, number), (_RETURN, 0, 0, _STOP)]
        else:
            lines += [(_IF_EQUAL, 0, 4, number), (_LOAD, 0, 0, 16 + 8 * only_if[0])]
            lines += [(_IF_SET, 0, 1, only_if[1]), (_RETURN, 0, 0, _STOP), (_RETURN, 0, 0, _ALLOW)]
    lines.append((_RETURN, 0, 0, _ALLOW))
    code = ctypes.create_string_buffer(b"".join(pack("HBBI", *line) for line in lines))
    program = pack("HP", len(lines), ctypes.addressof(code))
    if _libc.prctl(_NO_NEW_PRIVILEGES, 1, 0, 0, 0) or _libc.prctl(_SET_FILTER, 2, program, 0, 0):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
