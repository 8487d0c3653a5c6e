"""Logs the system calls of a simulation as text, like strace, and finds the first call that differs
between two logs. That shows why a seed does not repeat.

A line has the seconds since the load began (before that, since the ``start``), node, thread, call
and result. Bytes are shown by their beginning and a checksum.
"""

from __future__ import annotations

import errno
from collections.abc import Iterable
from itertools import zip_longest
from typing import TextIO
from zlib import crc32

from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked_head
from reprise.cluster.worlds.hosts.simulator.clocks import SECOND_NS, START_NS
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.guests import CALL, PAIR, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW
from reprise.cluster.worlds.hosts.simulator.system_calls import NAMES
from reprise.cluster.worlds.linux.abi import int32

_SHOWN_BYTES = 48
_FORMS = {
    "db": "read write pread64 pwrite64 recvfrom sendto getdents64",
    "dv": "readv writev preadv pwritev pwritev2",
    "b": "getrandom",
    "p": "open creat stat lstat access mkdir rmdir unlink truncate execve readlink chdir",
    "pp": "rename link symlink",
    "-p": "openat newfstatat mkdirat unlinkat readlinkat faccessat",
    "-p-p": "renameat renameat2 linkat",
    "d": "fsync fdatasync",
    "di": "ftruncate",
    "i": "close fstat accept accept4 connect bind listen epoll_wait epoll_pwait exit_group",
    "ii": "kill shutdown flock fcntl socket dup2",
    "-i": "futex",
    "-ii": "tgkill",
}
"""The arguments that are shown: an integer, a descriptor, a path, bytes, a vector of bytes; ``-``:
not this one.
"""
_FORM_OF = {name: form for form, names in _FORMS.items() for name in names.split()}


class SystemCallLog:
    """Writes the calls of the node `only`, or with ``""`` of all guests. It changes nothing in the
    run.
    """

    def __init__(self, file: TextIO, clock: memoryview, only: str) -> None:
        self.began_ns = 0
        self._file, self._clock, self._only = file, clock, only
        self._open: dict[Thread, None] = {}
        """Threads whose call is not written yet."""

    def called(self, thread: Thread) -> None:
        """Note that a thread has stopped at a call."""
        if self._only in ("", thread.node.name):
            self._open[thread] = None

    def going_on(self, thread: Thread) -> None:
        """Write the call of a thread that is about to go on, now or when the kernel has made it."""
        if self._open.pop(thread, False) is not None:
            return
        then = thread.then

        def returned(result: int) -> None:
            self._write(thread, result)
            if then is not None:
                then(result)

        if thread.registers[CALL] == -1:
            self._write(thread, thread.result)
        elif NAMES.get(thread.number) in ("execve", "exit", "exit_group"):
            self._write(thread, 0)
        else:
            thread.then = returned

    def _write(self, thread: Thread, result: int) -> None:
        name = NAMES[thread.number]
        shown = [
            _argument(thread, kind, at, result)
            for at, kind in enumerate(_FORM_OF.get(name, ""))
            if kind != "-"
        ]
        # Addresses and registers are left out: they depend on the length of paths.
        outcome = errno.errorcode.get(-result) or (result if abs(result) < 1 << 31 else "")
        self.note(thread, f"{name}({', '.join(shown)}) = {outcome}")

    def note(self, thread: Thread, what: str) -> None:
        """Write a line about a thread."""
        if self._only in ("", thread.node.name):
            time = f"{(self._clock[NOW] - (self.began_ns or START_NS)) / SECOND_NS:.6f}"
            start = "" if self.began_ns else "start+"
            self._file.write(f"{start}{time} {thread.node.name} {thread.tid} {what}\n")


def _argument(thread: Thread, kind: str, at: int, result: int) -> str:
    value = thread.arguments[at]
    if kind in "id":
        _, on_disk, name = thread.path(value, 0).partition(f"{RUN}/nodes/{thread.node.name}/data")
        return f"{int32(value)}<.{legible(name)}>" if kind == "d" and on_disk else str(int32(value))
    if kind == "p":
        return f"'{legible(thread.text(value))}'"
    pieces = [(value, max(0, result))]
    if kind == "v":
        pieces = [*PAIR.iter_unpack(thread.peek(value, 16 * (thread.arguments[at + 1] & 0xFFF)))]
    data = b"".join(thread.peek(*piece) for piece in pieces)[: max(0, result)]
    rest = f"... {crc32(data):08x}" if len(data) > _SHOWN_BYTES else ""
    return f"{repr(masked_head(data, _SHOWN_BYTES))[1:]}{rest}"


def first_different_call(first: Iterable[str], second: Iterable[str]) -> str:
    """Return where two logs first differ, in words; ``""`` if they do not."""
    for number, lines in enumerate(zip_longest(first, second, fillvalue="nothing more"), 1):
        if lines[0] != lines[1]:
            return f"system call {number} differs: {lines[0].strip()}; then: {lines[1].strip()}"
    return ""
