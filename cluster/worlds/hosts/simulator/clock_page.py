"""Gives the programs in the deterministic simulator (its *guests*) the simulated clock, without a
system call for each reading.

The functions of each guest's vDSO jump to code in the *clock page*, which all guests share with the
supervisor that traces them. ``rdtsc`` is made to fault, because it reads real time; so is
``cpuid``, which offers ``rdrand`` and tells the core. Both are emulated here.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from struct import iter_unpack, pack

from reprise.cluster.worlds.hosts.simulator.clocks import EPOCH_NS, START_NS
from reprise.cluster.worlds.hosts.simulator.fixed_world import HIDDEN
from reprise.cluster.worlds.hosts.simulator.guests import (
    ARGUMENTS,
    POINTER,
    RESULT,
    STACK,
    TRAPPED,
    Process,
    Registers,
    Thread,
)
from reprise.cluster.worlds.hosts.simulator.scheduler import MONOTONIC, NOW, WALL
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, NotModelled, handles
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import int32, libc, read_file

_FILE = f"{HIDDEN}/clock"
_ADDRESS, _PAGE_BYTES = 0x70000000, 4096
"""Where guests have the page of code; that of the clock follows it."""
_ALL_BYTES = 4 * _PAGE_BYTES
"""A path that `show` gets may reach into the third page. The last has `status_shortcuts`."""
_SCRATCH = _PAGE_BYTES + 64
_RAX, _RBX, _RCX, _RDX = RESULT, 5, 11, 12
_AT_RANDOM, _AT_VDSO, _FIXED, _SET_CPUID = 25, 33, 0x10, 0x1012
_FAULT, _TRAP = 1 << signal.SIGSEGV - 1, 1 << signal.SIGTRAP - 1
_ACTION_BYTES, _ONCE = 32, 1 << 31
"""The size of a struct sigaction, and its flag SA_RESETHAND."""
_RDRAND = 1 << 30
_SET_TSC = 26
_TSC_WORKS = 1
_TSC_FAULTS = 2
ZEROS = range(_ADDRESS + _PAGE_BYTES // 2, _ADDRESS + _PAGE_BYTES)
"""Addresses at which all guests find zeros."""

_READ = (
    "48ff0c2508100070 7f13 488104250010007080bb0000 b818000000 0f05 488304250010007001 "
    "488b042500100070 4a0304c510100070 31d2 b900ca9a3b 48f7f1"
)
CODE = {
    "clock_gettime": (
        "83ff07 7708 8d47fe 83f801 7708 b8e4000000 0f05 c3 "
        f"4531c0 85ff 7405 83ff05 7503 41ffc0 {_READ} 488906 48895608 31c0 c3"
    ),
    "gettimeofday": (
        f"41b801000000 {_READ} 4885ff 7414 488907 4889d0 31d2 b9e8030000 48f7f1 48894708 31c0 c3"
    ),
    "time": f"41b801000000 {_READ} 4885ff 7403 488907 c3",
    "getrandom": "48c7c0daffffff c3",
    "getcpu": "b835010000 0f05 c3",
    "random_device": "50 4889e7 be04000000 31d2 b83e010000 0f05 8b0424 5a c3",
    "call": "0f05 cc",
    "status": (
        "b806010000 0f05 85c0 753e 48837a1000 7430 8b4a18 81e100f00000 81f900800000 7408 "
        "81f900400000 7517 4c8b1a b900380070 48833900 7410 83c108 4c3b59f8 75f1 b806010000 0f05 "
        "488b0d02000000 ffe1"
    ),
    "cpuid": "53 4989d0 89f8 89f1 0fa2 418900 41895804 41894808 4189500c 5b c3",
}
"""What the sections of ``clock_page.s`` assemble to, so that users need no assembler."""


class ClockPage:
    """The shared pages. `scheduler` defines the indexes of the fields in `clock`."""

    def __init__(self) -> None:
        descriptor = os.open(_FILE, os.O_RDWR | os.O_CREAT)
        os.fchmod(descriptor, 0o666)
        os.ftruncate(descriptor, _ALL_BYTES)
        self._pages = mmap.mmap(descriptor, _ALL_BYTES)
        start = _auxiliary("self")[_AT_VDSO]
        self._jumps: dict[int, bytes] = {}
        """Offset in the vDSO -> what is written there."""
        self.addresses: dict[str, int] = {}
        """Where guests have each piece of `CODE`."""
        for name, code in CODE.items():
            self.addresses[name] = _ADDRESS + self._pages.tell()
            if address := _in_own_vdso(name):
                self._jumps[address - start] = self.jump_to(name)
            self._pages.write(bytes.fromhex(code))
        self.clock = memoryview(self._pages)[_PAGE_BYTES:_SCRATCH].cast("q")
        self.clock[NOW] = START_NS
        self.clock[WALL] = EPOCH_NS
        self._faulted: Process | None = None
        self._status = descriptor
        """A descriptor; from the first fault on, of the status of the process that faulted last."""

    def jump_to(self, name: str) -> bytes:
        """Return a `jump` to a piece of `CODE`."""
        return jump(self.addresses[name])

    def write(self, address: int, data: bytes) -> None:
        """Let all guests find `data` at this address of the pages."""
        self._pages[address - _ADDRESS : address - _ADDRESS + len(data)] = data

    def show(self, data: bytes) -> int:
        """Return an address at which guests find `data`, until the next call of this method."""
        self.write(_ADDRESS + _SCRATCH, data)
        return _ADDRESS + _SCRATCH

    def install(self, thread: Thread) -> None:
        """Give the pages to a process that is stopped outside a system call and has only this
        thread.
        """
        thread.read_registers()
        auxiliary = _auxiliary(str(thread.tid))
        if thread.registers[POINTER + 1] != 0x33 or _AT_VDSO not in auxiliary:
            raise NotModelled(f"{thread}: a program of 32 bits, or one without a vDSO")
        thread.poke(auxiliary[_AT_RANDOM], thread.node.entropy.randbytes(16))
        start = thread.registers[POINTER]
        name = thread.registers[STACK] - 256
        original = thread.peek(start, 3)
        thread.poke(start, bytes.fromhex(CODE["call"]))
        thread.poke(name, f"{thread.node.inside(_FILE)}\0".encode())
        file = _inject(thread, "open", name, os.O_RDWR)
        flags = mmap.MAP_SHARED | _FIXED
        if _inject(thread, "mmap", _ADDRESS, _ALL_BYTES, 7, flags, file, 0) != _ADDRESS:
            raise NotModelled(f"{thread}: the program cannot map the simulated clock")
        _inject(thread, "close", file)
        if traps_cpuid() and _inject(thread, "arch_prctl", _SET_CPUID, 0):
            raise NotModelled(f"{thread}: the program cannot be kept from real randomness")
        thread.poke(start, original)
        thread.set({})
        for offset, jump in self._jumps.items():
            thread.poke(auxiliary[_AT_VDSO] + offset, jump)

    def answer_instruction(self, thread: Thread) -> bool:
        """Carry out the instruction at which `thread` has faulted; False if it is none of ours."""
        thread.read_registers()
        registers = thread.registers
        code = thread.peek(registers[POINTER], 3)
        if code[:2] == b"\x0f\xa2":
            values = _cpuid(registers[_RAX] & 0xFFFFFFFF, registers[_RCX] & 0xFFFFFFFF)
            changes = dict(zip((_RAX, _RBX, _RCX, _RDX), values, strict=True))
        elif code[:2] == b"\x0f\x31" or code == b"\x0f\x01\xf9":  # rdtsc, rdtscp
            self.clock[NOW] += 500
            high, low = divmod(self.clock[NOW] + self.clock[MONOTONIC], 1 << 32)
            changes = {_RDX: high, _RAX: low, **({_RCX: 0} if code[1] == 1 else {})}
        else:
            if int.from_bytes(thread.process.on_fault[8:16], "little") & _ONCE:
                thread.process.on_fault = b""  # the handler gets this fault, and no other
            return False
        changes[POINTER] = registers[POINTER] + (3 if code[1] == 1 else 2)
        if thread.process.on_fault and not self._catches_faults(thread.process):
            self._restore_handler(thread)
        thread.set(changes)
        return True

    @handles("rt_sigaction", timed=False)
    def _note_handler(self, thread: Thread, number: int, action: int, *_: int) -> None:
        """Keep the action for SIGSEGV, for `_restore_handler`."""
        new = thread.peek(action, _ACTION_BYTES)
        if int32(number) == signal.SIGSEGV and len(new) == _ACTION_BYTES:
            thread.process.on_fault = new if thread.integer(action) > signal.SIG_IGN else b""

    def _catches_faults(self, process: Process) -> bool:
        if process is not self._faulted:  # the file stays open: MySQL faults all the time
            os.close(self._status)
            self._faulted = process
            self._status = os.open(f"/proc/{process.pid}/status", os.O_RDONLY)
        caught = os.pread(self._status, _PAGE_BYTES, 0).partition(b"SigCgt:\t")[2][:16]
        return bool(int(caught, 16) & _FAULT)

    def _restore_handler(self, thread: Thread) -> None:
        """Undo what the kernel does at a fault in a thread that blocks SIGSEGV: it removes the
        handler, and unblocks the signal.
        """
        blocked = thread.blocked()
        thread.block(~_TRAP)
        thread.registers[POINTER] = self.addresses["call"]
        action = self.show(thread.process.on_fault)
        if _inject(thread, "rt_sigaction", signal.SIGSEGV, action, 0, 8):
            raise NotModelled(f"{thread}: its handler of SIGSEGV cannot be put back")
        thread.block(blocked | _FAULT)


def jump(address: int) -> bytes:
    """Return ``mov eax, address; jmp rax``."""
    return pack("<BIH", 0xB8, address, 0xE0FF)


@contextmanager
def trapping_like_guests() -> Iterator[None]:
    """Let ``rdtsc`` fault in this process too; it reads its clocks by system calls instead.

    Otherwise each switch between a guest and us changes a control register, which is slow in a
    virtual machine. Meanwhile only guests can execute programs, because the loader uses ``rdtsc``.
    """
    with open("/proc/self/mem", "r+b", buffering=0) as memory:
        for name in ("clock_gettime", "gettimeofday"):
            memory.seek(_in_own_vdso(name))
            memory.write(pack("<BI", 0xB8, NUMBERS[name]) + b"\x0f\x05\xc3")  # mov; syscall; ret
    abi.call("prctl", _SET_TSC, _TSC_FAULTS, 0, 0, 0)
    try:
        yield
    finally:
        abi.call("prctl", _SET_TSC, _TSC_WORKS, 0, 0, 0)


def _in_own_vdso(name: str) -> int:
    """Return the address of a function; 0: the kernel has none of this name."""
    vdso = ctypes.CDLL("linux-vdso.so.1", os.RTLD_LAZY | os.RTLD_NOLOAD)
    return ctypes.cast(getattr(vdso, f"__vdso_{name}", 0), ctypes.c_void_p).value or 0


@cache
def traps_cpuid() -> bool:
    """Return whether this processor can make ``cpuid`` fault."""
    # To allow the instruction, as it is already, fails just where it could not be forbidden.
    return not libc.syscall(NUMBERS["arch_prctl"], _SET_CPUID, 1)


@cache
def why_runs_may_differ() -> str:
    """Return what keeps some programs from repeating on this machine; ``""``: nothing."""
    if traps_cpuid() or not _own_cpuid(1, 0)[2] & _RDRAND:
        return ""
    return (
        "this processor cannot trap cpuid, so a program that uses rdrand itself, or the "
        "std::random_device of a static libstdc++, does not repeat"
    )


def _auxiliary(process: str) -> dict[int, int]:
    return dict(iter_unpack("QQ", read_file(f"/proc/{process}/auxv")))


def _inject(thread: Thread, name: str, *arguments: int) -> int:
    """Let the thread make a call through the ``syscall; int3`` at its instruction pointer."""
    registers = Registers.from_buffer_copy(thread.registers)
    for index, value in zip((RESULT, *ARGUMENTS), (NUMBERS[name], *arguments), strict=False):
        registers[index] = value
    thread.request(abi.SET_REGISTERS, None, registers)
    ran = thread.runs
    thread.runs = False  # `spins` must leave it and its registers alone
    while True:
        thread.request(abi.CONTINUE)
        status = os.waitpid(thread.tid, abi.ALL_THREADS)[1]
        if status == TRAPPED:
            thread.request(abi.GET_REGISTERS, None, registers)
            thread.runs = ran
            return int(registers[RESULT])
        if not status >> 16 and not thread.was_interrupted(status):
            raise NotModelled(f"{thread}: the program got a signal while it was loaded")


def _own_cpuid(leaf: int, subleaf: int) -> list[int]:
    code = mmap.mmap(-1, _PAGE_BYTES, flags=mmap.MAP_PRIVATE, prot=7)
    code.write(bytes.fromhex(CODE["cpuid"]))
    function = ctypes.CFUNCTYPE(None, ctypes.c_uint, ctypes.c_uint, ctypes.c_void_p)
    answer = (ctypes.c_uint * 4)()
    function(ctypes.addressof(ctypes.c_char.from_buffer(code)))(leaf, subleaf, answer)
    return [*answer]


@cache
def _cpuid(leaf: int, subleaf: int) -> tuple[int, int, int, int]:
    """Return the answer of this processor without RDRAND, RDSEED, RDPID and the number of
    the core.
    """
    a, b, c, d = _own_cpuid(leaf, subleaf)
    if leaf == 1:
        b = b & 0xFFFFFF
        c = c & ~_RDRAND
    elif leaf == 7:
        b = b & ~(1 << 18)
        c = c & ~(1 << 22)
    elif leaf in (11, 31, 0x80000026):
        d = 0
    elif leaf == 0x8000001E:
        a = b = 0
    return a, b, c, d
