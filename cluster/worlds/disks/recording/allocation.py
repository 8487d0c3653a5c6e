"""Emulates the modes of fallocate that ext4 has and a file system in memory lacks, for a program
whose file operations are recorded in a folder there.
"""

from __future__ import annotations

import errno
import os
from ctypes import c_long

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted.sparse_file import KEEP_SIZE, PUNCH_HOLE, undo_of
from reprise.cluster.worlds.disks.recording.tracer import TracedCall
from reprise.cluster.worlds.linux import abi

COLLAPSE_RANGE, ZERO_RANGE, INSERT_RANGE = 0x08, 0x10, 0x20
ONLY_ON_DISKS = (ZERO_RANGE, ZERO_RANGE | KEEP_SIZE, COLLAPSE_RANGE, INSERT_RANGE)


def allocate(
    call: TracedCall, descriptor: int, mode: int, offset: int, length: int, *_: int
) -> int:
    """Make a call of fallocate, if need be in place of the kernel; return its result."""
    result, mode = call.carry_out(), abi.int32(mode)
    if result == -errno.EOPNOTSUPP and mode in ONLY_ON_DISKS:
        try:
            with open(call.link(descriptor), "r+b", buffering=0) as file:
                result = _imitate(file.fileno(), mode, offset, length)
        except OSError as error:
            result = -(error.errno or errno.EIO)
        call.set_result(result)
    return result


def punch(file: int, offset: int, length: int) -> None:
    """Free these bytes of an open file; they then read as zeros."""
    abi.call("fallocate", file, KEEP_SIZE | PUNCH_HOLE, c_long(offset), c_long(length))


def _imitate(file: int, mode: int, offset: int, length: int) -> int:
    size = os.fstat(file).st_size
    if mode & ZERO_RANGE:
        punch(file, offset, length)
        if not mode & KEEP_SIZE:
            os.ftruncate(file, max(size, offset + length))
        return 0
    start, distance = (offset, length) if mode == INSERT_RANGE else (offset + length, -length)
    if offset % PAGE_BYTES or length % PAGE_BYTES or start >= size:
        return -errno.EINVAL
    moved = [*undo_of(file, (start, size), size)]
    punch(file, offset, size - offset)
    os.ftruncate(file, size + distance)
    for first, _, _, data in moved:
        os.pwrite(file, data, first + distance)
    return 0
