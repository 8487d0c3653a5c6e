"""Recognises a spin loop, by single-stepping a thread of the deterministic simulator under ptrace.

The simulator runs one thread at a time, so a thread that spins until another acts must be preempted
(`spins`). A loop cannot end by itself if a round leaves the thread's registers and memory as they
were, but for *counters*: numbers in memory to which the loop only adds, and at which it never
looks.
"""

from __future__ import annotations

import ctypes
import os
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple
from zlib import crc32

from reprise.cluster.worlds.hosts.simulator.guests import CALL, FLAGS, POINTER, TRAPPED, Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS
from reprise.cluster.worlds.linux import abi
from reprise.cluster.worlds.linux.abi import read_file

_PEEK_USER, _POKE_USER, _STEP, _GET_REGISTER_SET = 3, 6, 9, 0x4204
"""Requests of ptrace."""
_WATCHED, _HIT, _CONTROL = (848 + 8 * number for number in (0, 6, 7))
"""Offsets of the debug registers 0, 6 and 7 in ``struct user``."""
_ANY_USE_OF_4_BYTES = 0xF0001
_VECTOR_REGISTERS, _VECTOR_BYTES = 0x202, 16384
_X87_AND_SSE_REGISTERS = 2
"""All that a processor without XSAVE has."""
_NOT_STEPPED = (b"\x0f\x05", b"\xcd", b"\xcc", b"\x9c")
"""syscall and int, which change more than memory; int3 and pushf, which stepping would confuse."""
_ADDS = re.compile(rb"\xf0?([\x40-\x4f]?)(\x01|[\x81\x83\xff][\x00-\x07\x40-\x47\x80-\x87])")
"""add and inc, with or without lock; the group is the prefix that may ask for 64 bits."""
_READS_FLAGS = re.compile(
    rb"[\x2e\x3e\x66]?[\x40-\x4f]?([\x10-\x1d\x70-\x7f]|\x0f[\x40-\x4f\x80-\x9f])"
)
"""adc, sbb, and conditional jumps, moves and sets."""
_MARK = 0xC0
"""The flags for zero and for negative. No result sets both, so they mark the flags of a counter."""
_PAGE_BYTES, _BLOCK_PAGES = 4096, 1 << 16
_PRESENT = re.compile(rb"[\x80-\xff]{1,64}")
"""Pages that are in memory, by the highest bytes of their entries in the pagemap."""
_COUNTERS_MAX, _INCREASE_MAX, _LAP = 8, 256, 1 << 32

ThreadState = tuple[int, ...]
"""The registers of a thread, without the flags."""


class LoopCounter(NamedTuple):
    """A counter of a loop, and what each round adds to it."""

    address: int
    size: int
    increase: int


def resting_state(cycle: Sequence[ThreadState], draw: float) -> ThreadState:
    """Return a state that occurs once in `cycle`, the same wherever that begins.

    It is drawn, because a loop may hold a lock in some of its states that the other thread needs.
    """
    single = [state for state, count in Counter(cycle).items() if count == 1]
    single.sort(key=lambda state: (state[POINTER], state))
    return single[int(draw * len(single))]


def step(thread: Thread) -> ThreadState:
    """Let the thread carry out an instruction and return its state; () if it must not be stepped.

    A fault is dropped: it happens again when the thread goes on.
    """
    if thread.peek(thread.registers[POINTER], 2).startswith(_NOT_STEPPED):
        return ()
    thread.request(_STEP)
    status = os.waitpid(thread.tid, abi.ALL_THREADS)[1]
    thread.read_registers()
    state = thread.registers[:]
    state[CALL] = state[FLAGS] = 0
    return tuple(state) if status == TRAPPED else ()


def go_round(thread: Thread, first: ThreadState, steps_max: int) -> list[ThreadState]:
    """Step a thread until it is in the state `first` again; return the states, or [] if it is
    not.
    """
    states, vectors = [first], _vector_registers(thread)
    while states[-1] and len(states) <= steps_max:
        if (state := step(thread)) == first:
            return states if _vector_registers(thread) == vectors else []
        states.append(state)
    return []


def counters(thread: Thread, cycle: list[ThreadState]) -> list[LoopCounter] | None:
    """Return the counters of a cycle, at whose first state the thread stands before and after.
    None if a round changes anything else.
    """

    def repeats() -> bool:
        return go_round(thread, cycle[0], len(cycle)) == cycle

    checksums = {span: crc32(thread.peek(*span)) for span in _writable(thread)}
    if not repeats():
        return None
    changed = {
        span: content
        for span in _writable(thread)
        if crc32(content := thread.peek(*span)) != checksums.get(span)
    }
    if not changed:
        return []
    if len(changed) > _COUNTERS_MAX or not repeats():
        return None
    addresses = [
        start + 4 * at
        for (start, size), before in changed.items()
        for at in _different_words(before, thread.peek(start, size))
    ]
    found = []
    for address in addresses if len(addresses) <= _COUNTERS_MAX else ():
        if (count := _watch(thread, cycle, address)) is None:
            return None
        found.append(count)
    return found or None


def skip_rounds(thread: Thread, counts: Sequence[LoopCounter]) -> None:
    """Set the counters as they will be when the first has passed its next multiple of 2**32.

    That takes minutes of spinning, so it is the same round however late the loop was noticed.
    """
    if counts:
        rounds = (_LAP - thread.integer(counts[0].address, 4)) // counts[0].increase + 1
        for address, size, increase in counts:
            value = (thread.integer(address, size) + rounds * increase) % (1 << 8 * size)
            thread.poke(address, value.to_bytes(size, "little"))


def _watch(thread: Thread, cycle: list[ThreadState], address: int) -> LoopCounter | None:
    """Go round with a watchpoint; return None unless the loop only adds to `address`."""
    before, sizes, flags, registers = thread.integer(address, 4), set(), 0, thread.registers
    if abi.ptrace(_POKE_USER, thread.tid, _WATCHED, ctypes.c_long(address)):
        return None  # this machine has no watchpoint to spare
    thread.request(_POKE_USER, _CONTROL, _ANY_USE_OF_4_BYTES)
    try:
        for expected in [*cycle[1:], cycle[0]] * 2:  # the flags of an addition outlast a round
            code = thread.peek(registers[POINTER], 4)
            if registers[FLAGS] & _MARK == _MARK and _READS_FLAGS.match(code):
                return None
            if step(thread) != expected:
                return None
            if _was_used(thread):
                if not (adds := _ADDS.match(code)):
                    return None
                sizes.add(8 if adds[1] >= b"\x48" else 4)
                flags = registers[FLAGS]
                thread.set({FLAGS: flags | _MARK})
    finally:
        if flags and registers[FLAGS] & _MARK == _MARK:
            thread.set({FLAGS: flags})
        thread.request(_POKE_USER, _CONTROL, None)
    increase = (thread.integer(address, 4) - before) % _LAP // 2
    if len(sizes) != 1 or address % (size := sizes.pop()) or not 0 < increase <= _INCREASE_MAX:
        return None
    return LoopCounter(address, size, increase)


def _was_used(thread: Thread) -> bool:
    """Return whether the latest step has met the watchpoint."""
    hit = ctypes.c_long()
    abi.call("syscall", NUMBERS["ptrace"], _PEEK_USER, thread.tid, _HIT, ctypes.byref(hit))
    return bool(hit.value & 1)


def _different_words(first: bytes, second: bytes) -> list[int]:
    pairs = zip(memoryview(first).cast("I"), memoryview(second).cast("I"), strict=True)
    return [at for at, (word, other) in enumerate(pairs) if word != other]


def _vector_registers(thread: Thread) -> bytes:
    """Return those of x87, SSE and AVX, in which a loop may count too."""
    saved = ctypes.create_string_buffer(_VECTOR_BYTES)
    iovec = (ctypes.c_long * 2)(ctypes.addressof(saved), _VECTOR_BYTES)
    if abi.ptrace(_GET_REGISTER_SET, thread.tid, _VECTOR_REGISTERS, iovec):
        thread.request(_GET_REGISTER_SET, _X87_AND_SSE_REGISTERS, iovec)
    return saved.raw


def _writable(thread: Thread) -> Iterator[tuple[int, int]]:
    """Yield address and size of the pages that the thread can change and that are in memory."""
    with open(f"/proc/{thread.tid}/pagemap", "rb", buffering=0) as pagemap:
        for line in read_file(f"/proc/{thread.tid}/maps").splitlines():
            where, access = line.split(maxsplit=2)[:2]
            first, end = (int(word, 16) // _PAGE_BYTES for word in where.split(b"-"))
            for block in range(first, end, _BLOCK_PAGES) if b"w" in access else ():
                entries = os.pread(pagemap.fileno(), 8 * min(_BLOCK_PAGES, end - block), 8 * block)
                for run in _PRESENT.finditer(entries[7::8]):
                    yield (block + run.start()) * _PAGE_BYTES, len(run[0]) * _PAGE_BYTES
