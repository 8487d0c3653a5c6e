"""Decodes the arguments of the system calls that write, for the recorder of a traced program: where
to, and how much. It can also shorten a write, as a disk that fills up would.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Sequence
from struct import iter_unpack, pack

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.recording.tracer import TracedCall
from reprise.cluster.worlds.linux import linux_calls

_LIKE_AT_OPEN = {
    linux_calls.RWF_DSYNC: os.O_DSYNC,
    linux_calls.RWF_SYNC: os.O_SYNC,
    linux_calls.RWF_APPEND: os.O_APPEND,
}
_COUNT_OF_A_COPY = {"sendfile": 3, "splice": 4, "copy_file_range": 4}
"""The calls that copy within the kernel, and which of their arguments is the count."""
_COUNT, _SPLICE_FLAGS = 2, 5
_VECTOR_BYTES, _VECTORS_MAX = 16, 1024


class WriteCall:
    """A call that writes to `descriptor`, before it is made."""

    def __init__(self, call: TracedCall, arguments: Sequence[int]) -> None:
        self._call, self._arguments = call, arguments
        self.is_copy = call.name in _COUNT_OF_A_COPY
        self._source_first = call.name in ("splice", "copy_file_range")
        self.descriptor = arguments[2] if self._source_first else arguments[0]

    @property
    def length(self) -> int:
        """How many bytes it asks for. A copy may find fewer."""
        if self.is_copy:
            return self._arguments[_COUNT_OF_A_COPY[self._call.name]]
        return sum(size for _, size in self._pieces())

    def data(self, bytes_max: int) -> bytes:
        """Return the first of the bytes that it takes from memory."""
        data = b""
        for address, size in self._pieces():
            data += self._call.read(address, min(size, bytes_max - len(data)))
        return data

    def offset_and_flags(self, size: int) -> tuple[int, int]:
        """Return where it begins in a file of `size` bytes, and its flags as those of ``open``."""
        call, arguments = self._call, self._arguments
        position, flags = call.position_and_flags(self.descriptor)
        if call.name.startswith("p") and arguments[3] != -1:
            position = arguments[3]
        elif self._source_first and arguments[3]:
            position = int.from_bytes(call.read(arguments[3], 8), "little")
        if call.name == "pwritev2":
            for own, like in _LIKE_AT_OPEN.items():
                flags |= like if arguments[5] & own else 0
        return size if flags & os.O_APPEND else position, flags

    def carry_out(self, only: int = 0) -> int | None:
        """Make it, or `only` write so many bytes; return the result. None: it will come again."""
        call, arguments = self._call, self._arguments
        if only and "writev" in call.name:
            return self._carry_out_vectors(only)
        changes = {_COUNT_OF_A_COPY.get(call.name, _COUNT): only} if only else {}
        if call.name != "splice" or not self._waits_for_its_pipe():
            return call.carry_out(changes)
        # It must not wait: the thread that fills the pipe may be stopped meanwhile.
        changes[_SPLICE_FLAGS] = arguments[_SPLICE_FLAGS] | os.SPLICE_F_NONBLOCK
        if (result := call.carry_out(changes)) != -errno.EAGAIN:
            return result
        call.repeat()
        return None

    def _waits_for_its_pipe(self) -> bool:
        of_pipe = self._call.position_and_flags(self._arguments[0])[1]
        of_call = self._arguments[_SPLICE_FLAGS]
        return not of_pipe & os.O_NONBLOCK and not of_call & os.SPLICE_F_NONBLOCK

    def _pieces(self) -> list[tuple[int, int]]:
        address, count = self._arguments[1:3]
        if "writev" not in self._call.name:
            return [] if self.is_copy else [(address, count)]
        vectors = self._call.read(address, _VECTOR_BYTES * min(count, _VECTORS_MAX))
        return [*iter_unpack("QQ", vectors)]

    def _carry_out_vectors(self, only: int) -> int:
        whole = shorter = b""
        for address, size in self._pieces():
            whole += pack("QQ", address, size)
            shorter += pack("QQ", address, min(size, only))
            only -= min(size, only)
        self._call.write(self._arguments[1], shorter)
        result = self._call.carry_out()
        self._call.write(self._arguments[1], whole)
        return result


def short_length(offset: int, length: int, *, appends: bool) -> int:
    """Return how many bytes a write leaves if the disk fills up in it; 0 if that cannot happen.

    It stops between two pages. Small appends to a file reach such a place sooner or later.
    """
    if edges := range(PAGE_BYTES - offset % PAGE_BYTES, length, PAGE_BYTES):
        return edges[len(edges) // 2]
    return length // 2 if appends and offset % PAGE_BYTES else 0
