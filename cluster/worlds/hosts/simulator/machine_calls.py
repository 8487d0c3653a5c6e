"""Simulates the system calls that would reveal the real machine: its clocks, randomness, kernel and
use of resources.

The deterministic simulator answers them itself, so that a seed repeats a run exactly. Where a
handler does nothing, the kernel refuses the arguments.
"""

from __future__ import annotations

import errno
import os
from stat import S_ISCHR
from struct import pack

from reprise.cluster.worlds.hosts.simulator import messages
from reprise.cluster.worlds.hosts.simulator.clocks import (
    EPOCH_NS,
    MILLISECOND_NS,
    MONOTONIC_CLOCKS,
    SECOND_NS,
    START_NS,
    WALL_CLOCKS,
)
from reprise.cluster.worlds.hosts.simulator.cpu_clocks import ASKING_NS, use, user_of
from reprise.cluster.worlds.hosts.simulator.guests import PAIR, Thread
from reprise.cluster.worlds.hosts.simulator.proc_files import MEMORY_BYTES, RELEASE, VERSION
from reprise.cluster.worlds.hosts.simulator.scheduler import MONOTONIC, NOW, WALL
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.linux.abi import int32

_RANDOM_DEVICES = (os.makedev(1, 8), os.makedev(1, 9))
_RANDOM_MAX = (1 << 25) - 1
_RANDOM_FLAGS = range(6)
"""GRND_INSECURE excludes GRND_RANDOM."""
_TICK_NS = 10 * MILLISECOND_NS
_RESIDENT_KB, _NAME_SIZE = 4000, 65
_STATUS_OF_IPC = (2, 13, 15, 18, 20)
"""IPC_STAT, and the two forms each of SHM_STAT and SEM_STAT."""


class MachineCalls:
    """The handlers of these system calls."""

    def __init__(self, clock: memoryview) -> None:
        self._clock = clock
        self._niceness: dict[tuple[int, int], int] = {}

    @handles("clock_gettime")
    def _clock_time(self, thread: Thread, clock: int, address: int, *_: int) -> None:
        clock = int32(clock)
        if clock in WALL_CLOCKS or clock in MONOTONIC_CLOCKS:
            time_ns = self._clock[NOW] + self._clock[WALL if clock in WALL_CLOCKS else MONOTONIC]
        elif (user := user_of(thread, clock)) is not None:
            use(thread, ASKING_NS)
            time_ns = user.used_ns
        else:
            thread.answer(-errno.EINVAL)
            return
        _give(thread, address, PAIR.pack(*divmod(time_ns, SECOND_NS)))

    @handles("gettimeofday")
    def _time_of_day(self, thread: Thread, address: int, zone: int, *_: int) -> None:
        thread.poke(zone, bytes(8))
        _give(thread, address, _timeval(self._clock[NOW] + self._clock[WALL]), optional=True)

    @handles("time")
    def _time(self, thread: Thread, address: int, *_: int) -> None:
        seconds = (self._clock[NOW] + self._clock[WALL]) // SECOND_NS
        _give(thread, address, pack("q", seconds), seconds, optional=True)

    @handles("times")
    def _times(self, thread: Thread, address: int, *_: int) -> None:
        use(thread, ASKING_NS)
        used = pack("q24x", thread.process.used_ns // _TICK_NS)
        _give(thread, address, used, self._uptime_ns() // _TICK_NS, optional=True)

    @handles("getrusage")
    def _usage(self, thread: Thread, who: int, address: int, *_: int) -> None:
        use(thread, ASKING_NS)
        used_ns = {-1: 0, 0: thread.process.used_ns, 1: thread.used_ns}.get(int32(who))
        if used_ns is not None:
            _give(thread, address, _timeval(used_ns) + pack("16xq104x", _RESIDENT_KB))

    @handles("sysinfo")
    def _system(self, thread: Thread, address: int, *_: int) -> None:
        values = (self._uptime_ns() // SECOND_NS, MEMORY_BYTES, MEMORY_BYTES // 2, 1, 1)
        _give(thread, address, pack("Q24xQQ32xQ16xQ", *values))

    @handles("uname", timed=False)
    def _kernel(self, thread: Thread, address: int, *_: int) -> None:
        def returned(_error: int) -> None:
            names = (RELEASE, VERSION, "x86_64", "(none)")
            data = b"".join(name.encode().ljust(_NAME_SIZE, b"\0") for name in names)
            thread.poke(address + 2 * _NAME_SIZE, data)

        thread.then = returned

    @handles("getrandom")
    def _random(self, thread: Thread, address: int, size: int, flags: int, *_: int) -> None:
        if int32(flags) in _RANDOM_FLAGS and size > 0:
            data = thread.node.entropy.randbytes(min(size, _RANDOM_MAX))
            _give(thread, address, data, len(data))

    @handles("pread64", "preadv", "preadv2", timed=False)
    def _read_at(self, thread: Thread, descriptor: int, address: int, size: int, *_: int) -> None:
        """Guests stop only at the offsets that one gives for a device, see `system_calls`."""
        if (copy := thread.borrow(descriptor)) >= 0 and is_random(os.fstat(copy)):
            is_vector = thread.number != NUMBERS["pread64"]
            read_random(
                thread, messages.vector(thread, address, size) if is_vector else [(address, size)]
            )

    @handles("getcpu")
    def _processor(self, thread: Thread, processor: int, memory: int, *_: int) -> None:
        thread.poke(processor, bytes(4))
        _give(thread, memory, bytes(4), optional=True)

    @handles("sched_getaffinity")
    def _processors(self, thread: Thread, tid: int, size: int, address: int, *_: int) -> None:
        if size & 7 or not size & 0xFFFFFFFF:
            thread.answer(-errno.EINVAL)
        elif _is_of_node(thread, int32(tid)):
            _give(thread, address, pack("Q", 1), 8)
        else:
            thread.answer(-errno.ESRCH)

    @handles("getpriority", "setpriority")
    def _priority(self, thread: Thread, which: int, who: int, niceness: int, *_: int) -> None:
        """It is read back, and neither inherited nor obeyed."""
        key = (int32(which), int32(who) or thread.tid)
        if key[0] not in (os.PRIO_PROCESS, os.PRIO_PGRP, os.PRIO_USER):
            return
        if key[0] == os.PRIO_PROCESS and not _is_of_node(thread, key[1]):
            thread.answer(-errno.ESRCH)
        elif thread.number == NUMBERS["getpriority"]:
            thread.answer(20 - self._niceness.get(key, 0))
        else:
            self._niceness[key] = max(-20, min(19, int32(niceness)))
            thread.node.ignored["setpriority"] = None
            thread.answer(0)

    @handles("shmctl", "semctl", timed=False)
    def _status_of_ipc(self, thread: Thread, _: int, second: int, third: int, *more: int) -> None:
        is_memory = thread.number == NUMBERS["shmctl"]
        command, address = (second, third) if is_memory else (third, more[0])

        def returned(result: int) -> None:
            for at in (56, 64, 72) if is_memory else (48, 64):  # its times
                if result >= 0 and thread.integer(address + at):
                    thread.poke(address + at, pack("q", (START_NS + EPOCH_NS) // SECOND_NS))

        if command & 0xFF in _STATUS_OF_IPC and (is_memory or command & 0xFF not in (13, 15)):
            thread.then = returned

    def _uptime_ns(self) -> int:
        return int(self._clock[NOW] + self._clock[MONOTONIC])


def is_random(found: os.stat_result) -> bool:
    """Return whether a file is /dev/random or /dev/urandom."""
    return S_ISCHR(found.st_mode) and found.st_rdev in _RANDOM_DEVICES


def read_random(thread: Thread, pieces: list[tuple[int, int]]) -> None:
    """Answer a read of such a file into these buffers."""
    count = 0
    for address, size in pieces:
        data = thread.node.entropy.randbytes(max(0, min(size, _RANDOM_MAX - count)))
        thread.poke(address, data)
        count += len(data)
    thread.answer(count)


def _is_of_node(thread: Thread, tid: int) -> bool:
    return not tid or any(tid in process.threads for process in thread.node.processes.values())


def _timeval(time_ns: int) -> bytes:
    return PAIR.pack(*divmod(time_ns // 1000, 10**6))


def _give(
    thread: Thread, address: int, data: bytes, result: int = 0, *, optional: bool = False
) -> None:
    thread.poke(address, data)
    is_there = thread.peek(address, 1) or (optional and not address)
    thread.answer(result if is_there else -errno.EFAULT)
