"""The state that the deterministic simulator keeps for each node, program, process and thread.

A *guest* is a program that runs under the simulator's ptrace. A `Thread` also gives the handlers of
system calls access to its registers, memory and descriptors. The *runner* is the guest that runs
the test itself, with its clients and nemeses.
"""

from __future__ import annotations

import ctypes
import os
import select
from collections.abc import Callable, Mapping, Sequence
from random import Random
from struct import Struct
from typing import TYPE_CHECKING, Any, Protocol

from reprise.cluster.worlds.hosts.simulator.clocks import GuestClock
from reprise.cluster.worlds.hosts.simulator.system_calls import NAMES, NUMBERS, Handler, NotModelled
from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.linux.abi import (
    AT_CWD,
    GET_REGISTERS,
    SET_REGISTERS,
    int32,
    libc,
    ptrace,
)

if TYPE_CHECKING:
    from reprise.cluster.worlds.images.node_files import NodeFiles

RESULT, CALL, POINTER, FLAGS, STACK = 10, 15, 16, 18, 19
"""Indexes of the registers rax, orig_rax, rip, eflags and rsp."""
ARGUMENTS = (14, 13, 12, 7, 9, 8)
"""Indexes of the registers with the arguments of a system call."""
AT_CALL, AT_RETURN, TRAPPED, INTERRUPTED = 0x7057F, 0x857F, 0x57F, 0x137F
"""The status of a thread that is stopped before a call, after one, by SIGTRAP and by SIGSTOP."""
SYSCALL = b"\x0f\x05"
"""The instruction."""
Registers = ctypes.c_long * 27
PAIR = Struct("qq")
"""A timespec, a timeval or an iovec."""

_GET_SIGNAL_MASK, _SET_SIGNAL_MASK = 0x420A, 0x420B
_syscall, _GET_DESCRIPTOR = libc.syscall, NUMBERS["pidfd_getfd"]
_PATH_MAX = 4096


class Root(Protocol):
    """The root folder of a container, see `image_roots.ImageRoot`."""

    files: NodeFiles
    running: int

    def prepare_start(self) -> None: ...
    def enter(self, word: str, environment: dict[str, str]) -> str: ...
    def inside(self, path: str) -> str: ...
    def outside(self, start: str, path: str, *, follow: bool) -> str: ...
    def opened(self, path: str) -> str: ...


class Pollers:
    """The threads of a node that wait for descriptors.

    They are asked about after each turn of that node, and a database has dozens of idle ones. So
    one system call looks at the descriptors of all.
    """

    def __init__(self) -> None:
        self._threads: dict[Thread, None] = {}
        self._all = select.poll()

    def add(self, thread: Thread) -> None:
        """Watch what a thread has `polled`; these copies must stay open until `discard`."""
        self._threads[thread] = None
        for copy, events in thread.polled.items():
            self._all.register(copy, events)

    def discard(self, thread: Thread) -> None:
        """Forget a thread, if it is here."""
        if thread in self._threads:
            del self._threads[thread]
            for copy in thread.polled:
                self._all.unregister(copy)

    def ready(self) -> Sequence[Thread]:
        """Return those whose wait is over, in the order in which they came."""
        if not self._threads or not (found := self._all.poll(0)):
            return ()
        copies = dict(found).keys()
        return [thread for thread in self._threads if not copies.isdisjoint(thread.polled)]


class GuestNode:
    """A simulated machine. That of the runner has the clients."""

    def __init__(self, name: str, address: str, seed: int) -> None:
        self.name, self.address = name, address
        self.host_name = name
        self.former_addresses: set[bytes] = set()
        self.clock = GuestClock()
        self.entropy = Random(f"{seed}/entropy/{name}")  # noqa: S311 - it must repeat
        self.seed, self.boots = seed, 0
        """It boots again after each power loss."""
        self.root: Root | None = None
        """That of its container, if it has one."""
        self.network = -1
        """The descriptor of its network namespace."""
        self.netmask = "255.255.255.0"
        self.has_short_keepalives = False
        self.network_owner = self
        """The node whose address and ports it uses."""
        self.processes: dict[int, Process] = {}
        self.ended_ns = 0
        """When it last lost its last process."""
        self.pollers = Pollers()
        self.futexes: dict[int, list[Thread]] = {}
        """Threads that wait for futexes which processes share."""
        self.paused = False
        self.held: list[Thread] = []
        """Threads that would have run during a pause."""
        self.cpu_percent = self.open_files = 0
        self.watcher: Callable[[Thread, str], None] | None = None
        """Called at each `cluster.worlds.world.FaultMoment`, with its name."""
        self.refused: dict[str, None] = {}
        self.ignored: dict[str, None] = {}
        """What its programs asked for and Linux would have done: they got an error, or success."""

    def inside(self, path: str) -> str:
        """Return what its guests call a file of the simulation."""
        return self.root.inside(path) if self.root else path

    def path_of(self, descriptor: int) -> str:
        """Return the supervisor's name for a file that it has open, or has borrowed."""
        path = os.readlink(f"/proc/self/fd/{descriptor}")
        return self.root.opened(path) if self.root else path

    def threads(self) -> list[Thread]:
        """Return all threads, oldest process first."""
        return [
            thread for process in self.processes.values() for thread in process.threads.values()
        ]


class GuestProgram:
    """A command with all its processes; `ended` gets its exit code when the first of them has
    ended.
    """

    def __init__(
        self, node: GuestNode, ended: Callable[[int], None], *, is_hook: bool = False
    ) -> None:
        self.node, self.ended, self.is_hook = node, ended, is_hook
        self.pid = 0
        self.left_processes = False
        """Whether others still ran when the first ended."""


class Process:
    """A process. Its first thread is the first of `threads`."""

    def __init__(self, pid: int, program: GuestProgram) -> None:
        self.pid, self.program = pid, program
        self.threads: dict[int, Thread] = {}
        self.futexes: dict[int, list[Thread]] = {}
        self.handle = linux_calls.pidfd_open(pid)
        self.memory = os.open(f"/proc/{pid}/mem", os.O_RDWR)
        self.signals_read = 0
        """The mask of the signals for which it may have a signalfd."""
        self.timers: dict[int, Any] = {}
        """Its POSIX timers by their ids, and its alarms under negative ones; see `timers`."""
        self.used_ns = 0
        """The processor time that it is told it has used; each thread has its own too."""
        self.suspends: Thread | None = None
        """The thread that waits in vfork for this process."""
        self.on_fault = b""
        """Its struct sigaction for SIGSEGV, if that has a handler; see `clock_page`."""
        self.contexts: dict[int, Any] = {}
        self.requests: dict[Thread, None] = {}
        """Those of its `asynchronous_io`."""
        self.stopped = False
        """By SIGSTOP. Its threads are `held` as in a pause; the kernel knows nothing of it."""
        self.unreported = 0
        """SIGSTOP or SIGCONT, until its parent has waited for that."""
        self.forked_by = 0
        """The id of the thread that made it, whose end may send it a signal (PR_SET_PDEATHSIG)."""
        program.node.processes[pid] = self

    def copy(self, descriptor: int) -> int:
        """Return a new copy of one of its descriptors; -1 if that is not open."""
        return int(_syscall(_GET_DESCRIPTOR, self.handle, descriptor, 0))


class Thread:
    """A thread, and the system call at which it is stopped.

    For the scheduler it is in exactly one of these states:

    =======  =====================  ================================================================
    running  `runs`                 at most one thread of a simulation; the kernel holds all others
                                    in a stop of ptrace
    parked   `parked`               until it is woken or its `timer` fires; only now can it have a
                                    timer, be `suspended`, or be among the `pollers` of its node
    ready    neither                once in the scheduler's list, or in `held` of its node
    ended    not in `process`       in no list but those of futexes, which skip it
    =======  =====================  ================================================================

    With `again` it stands before a call that is neither answered nor made, and `registers` are
    those of that call. Without, it goes on from where it stands.
    """

    __slots__ = (
        "again",
        "arguments",
        "began_ns",
        "clears",
        "copies",
        "handler",
        "interrupted",
        "node",
        "number",
        "parked",
        "pointer",
        "polled",
        "poller",
        "process",
        "registers",
        "runs",
        "signal",
        "signalled",
        "streak",
        "suspended",
        "then",
        "tid",
        "timer",
        "used_ns",
    )

    def __init__(self, tid: int, process: Process) -> None:
        self.tid, self.process, self.node = tid, process, process.program.node
        self.registers = Registers()
        self.pointer = ctypes.byref(self.registers)
        self.number = -1
        self.arguments: tuple[int, ...] = ()
        self.began_ns = 0
        """When the call began; 0: it has taken no time yet."""
        self.handler: Handler = print
        self.again = False
        """Whether `handler` is called before the thread goes on."""
        self.then: Callable[[int], None] | None = None
        """Gets the result when the kernel has made the call."""
        self.runs = self.parked = False
        self.suspended = False
        """Whether nothing that happens to its node wakes it."""
        self.timer: list[Any] | None = None
        self.poller: select.poll | None = None
        self.polled: dict[int, int] = {}
        """The copies for which its `poller` waits, with their events."""
        self.copies: dict[int, int] = {}
        self.signal = 0
        """The signal that it gets when it goes on."""
        self.signalled = False
        """Whether a signal may be pending for it."""
        self.interrupted = False
        """Whether a SIGSTOP from `spins` is pending for it, which it must not get."""
        self.streak = 0
        """How many calls it has made since it last waited."""
        self.clears = 0
        """The address of the futex that is woken when it exits."""
        self.used_ns = 0
        process.threads[tid] = self

    def __str__(self) -> str:
        call = NAMES.get(self.number, f"system call {self.number}")
        return f"{call} in thread {self.tid} of {self.node.name}"

    @property
    def result(self) -> int:
        """The result of the call that was answered or has returned."""
        return int(self.registers[RESULT])

    def answer(self, result: int) -> None:
        """Skip the call and give it this result; errors are negative."""
        self.again = False
        self.registers[CALL], self.registers[RESULT] = -1, result  # the kernel skips the call -1
        if ptrace(SET_REGISTERS, self.tid, None, self.pointer):
            self.unreachable()

    def refuse(self, what: str, error: int) -> None:
        """Let the call fail because the simulation lacks `what`."""
        self.node.refused[what] = None
        self.answer(-error)

    def set(self, values: Mapping[int, int]) -> None:
        """Change registers."""
        for index, value in values.items():
            self.registers[index] = value
        self.request(SET_REGISTERS, None, self.pointer)

    def read_registers(self) -> None:
        """Fetch `registers` from the kernel."""
        self.request(GET_REGISTERS, None, self.pointer)

    def request(self, request: int, address: object = None, data: object = None) -> None:
        """Make a request of ptrace. Raises NotModelled if it fails."""
        if ptrace(request, self.tid, address, data):
            self.unreachable()

    def blocked(self) -> int:
        """Return the mask of the signals that it blocks."""
        mask = ctypes.c_ulong()
        self.request(_GET_SIGNAL_MASK, 8, ctypes.byref(mask))
        return mask.value

    def block(self, mask: int) -> None:
        """Let it block these signals, and no others."""
        self.request(_SET_SIGNAL_MASK, 8, ctypes.byref(ctypes.c_ulong(mask)))

    def was_interrupted(self, status: int) -> bool:
        """Return whether this stop is the one for which it is `interrupted`, and forget that."""
        ours = self.interrupted and status == INTERRUPTED
        self.interrupted &= not ours
        return ours

    def unreachable(self) -> None:
        """Raise NotModelled after a request of ptrace has failed, unless we have ended the thread.

        Only SIGKILL takes a thread out of its stop, and the tracer knows of each that a guest
        causes.
        """
        if self.tid in self.process.threads:
            raise NotModelled(
                f"thread {self.tid} of {self.node.name} was killed from outside the simulation, "
                "perhaps for lack of memory"
            )

    def rewrite(
        self, arguments: Mapping[int, int], then: Callable[[int], None] | None = None
    ) -> None:
        """Let the kernel make the call with other `arguments`, by their numbers; the guest sees its
        own.
        """
        own = {ARGUMENTS[at]: self.arguments[at] for at in arguments}

        def restore(result: int) -> None:
            self.set(own)
            if then is not None:
                then(result)

        self.set({ARGUMENTS[at]: value for at, value in arguments.items()})
        self.then = restore

    def peek(self, address: int, size: int) -> bytes:
        """Return bytes of its memory; fewer or none where it has no memory."""
        try:
            return os.pread(self.process.memory, size, address)
        except (OSError, OverflowError):
            return b""

    def poke(self, address: int, data: bytes) -> None:
        """Write to its memory, unless the address is null or wrong."""
        try:
            os.pwrite(self.process.memory, data, address)
        except OSError:
            return

    def integer(self, address: int, size: int = 8) -> int:
        """Return the unsigned number at `address`."""
        return int.from_bytes(self.peek(address, size), "little")

    def text(self, address: int) -> str:
        """Return the string at `address`."""
        start, end, _ = self.peek(address, 256).partition(b"\0")
        return os.fsdecode(start if end else self.peek(address, _PATH_MAX).partition(b"\0")[0])

    def path(self, folder: int, address: int, *, follow: bool = False) -> str:
        """Return the path at `address`, relative to the descriptor `folder`, as the supervisor
        finds it. Say `follow` if a link at its end matters: in a container it leads elsewhere.
        """
        path, root = self.text(address), self.node.root
        if path.startswith("/"):
            path = root.outside("", path, follow=follow) if root else path
            own = f"/proc/{self.process.pid}/"
            for prefix, meant in (("/proc/self/", own), ("/dev/fd/", f"{own}fd/")):
                if path.startswith(prefix):
                    return meant + path.removeprefix(prefix)
            return path
        link = "cwd" if int32(folder) == AT_CWD else f"fd/{int32(folder)}"
        try:
            start = os.readlink(f"/proc/{self.tid}/{link}")
        except FileNotFoundError:
            return ""
        if root is not None:
            return root.outside(start, path, follow=follow)
        return f"{start.rstrip('/')}/{path}" if path else start

    def borrow(self, descriptor: int) -> int:
        """Return a copy of a descriptor, valid until the thread goes on; -1 if it is not open."""
        copy = self.copies.get(descriptor, -1)
        if copy < 0:
            copy = _syscall(_GET_DESCRIPTOR, self.process.handle, descriptor, 0)
            if copy >= 0:
                self.copies[descriptor] = copy
            elif os.path.lexists(f"/proc/{self.tid}/fd/{int32(descriptor)}"):
                raise NotModelled(f"{self}: the supervisor cannot get its descriptor")
        return copy

    def has_lost(self, descriptor: int) -> bool:
        """Return whether another thread has closed a descriptor for which this one has waited.

        Its number may stand for another file by now, on which the kernel must not make the call.
        """
        if descriptor not in self.copies or len(self.process.threads) == 1:
            return False
        current = self.process.copy(descriptor)
        if current < 0:
            return True
        is_same = os.path.sameopenfile(current, self.copies[descriptor])
        os.close(current)
        return not is_same

    def release(self) -> None:
        """Close the borrowed descriptors."""
        for copy in self.copies.values():
            os.close(copy)
        self.copies.clear()
        self.poller = None
