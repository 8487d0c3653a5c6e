"""Reads in /proc for which sockets the threads of a process wait, so that a report can say why a
node is stuck. The process notices nothing.
"""

from __future__ import annotations

import platform
import re
import struct
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.worlds.linux.call_numbers import NAMES

_OF_ARM = {22: "epoll_pwait", 63: "read", 65: "readv", 72: "pselect6", 73: "ppoll"}
_OF_ARM |= {202: "accept", 207: "recvfrom", 212: "recvmsg", 242: "accept4", 441: "epoll_pwait2"}
_CALLS = {"x86_64": NAMES, "aarch64": _OF_ARM}.get(platform.machine(), {})
_ON_ONE = re.compile(r"readv?|recv(from|msg)|accept4?|epoll_p?wait2?")
"""The calls whose first argument is the descriptor."""
_POLLED = struct.Struct("i4x")
_DESCRIPTORS_MAX = 1 << 14


class WaitingThread(NamedTuple):
    """A thread with its id here and in its own namespace, and the inodes that it waits for."""

    tid: int
    own_tid: int
    sockets: frozenset[int]
    stack_pointer: int
    """0 while it is running."""


def waiting_threads(pid: int) -> Iterator[WaitingThread]:
    """Yield the threads of a process, oldest first; one that ends meanwhile is left out."""
    for tid in sorted(int(task.name) for task in Path(f"/proc/{pid}/task").glob("*")):
        task = Path(f"/proc/{pid}/task/{tid}")
        with suppress(OSError, IndexError):
            own_tid = int(re.findall(rb"NSpid:.*\b(\d+)\n", (task / "status").read_bytes())[0])
            number, *words = (task / "syscall").read_text().split()
            call = _CALLS.get(int(number), "") if words else ""
            values = [int(word, 16) for word in words]
            sockets = frozenset(_sockets(task, _descriptors(task, call, values)))
            yield WaitingThread(tid, own_tid, sockets, values[-2] if values else 0)


def sockets_of(pid: int) -> set[int]:
    """Return the inodes of all sockets that a process has open."""
    process = Path(f"/proc/{pid}")
    return {*_sockets(process, [int(link.name) for link in process.glob("fd/*")])}


def _descriptors(task: Path, call: str, arguments: list[int]) -> list[int]:
    if _ON_ONE.fullmatch(call):
        return [arguments[0] & 0xFFFFFFFF]
    # The kernel goes on with a poll in this call when a pause has interrupted it.
    if call in ("poll", "ppoll") or (call == "restart_syscall" and 0 < arguments[1] < 1024):
        count = min(arguments[1] & 0xFFFFFFFF, _DESCRIPTORS_MAX)
        data = _memory(task, arguments[0], _POLLED.size * count)
        return [descriptor for (descriptor,) in _POLLED.iter_unpack(data)]
    if call in ("select", "pselect6"):
        count = min(arguments[0] & 0xFFFFFFFF, _DESCRIPTORS_MAX)
        bits = int.from_bytes(_memory(task, arguments[1], (count + 7) // 8), "little")
        return [descriptor for descriptor in range(count) if bits >> descriptor & 1]
    return []


def _memory(task: Path, address: int, size: int) -> bytes:
    with suppress(OSError, OverflowError, ValueError), (task / "mem").open("rb", 0) as memory:
        memory.seek(address)
        if len(data := memory.read(size)) == size:
            return data
    return b""


def _sockets(task: Path, descriptors: Iterable[int]) -> Iterator[int]:
    """Yield the inodes of sockets; an epoll stands for all files that it watches."""
    for descriptor in descriptors:
        with suppress(OSError):
            target = str((task / "fd" / str(descriptor)).readlink())
            if target.startswith("socket:["):
                yield int(target[len("socket:[") : -1])
            elif target == "anon_inode:[eventpoll]":
                watched = (task / "fdinfo" / str(descriptor)).read_text()
                yield from (
                    int(inode, 16) for inode in re.findall(r"(?m)^tfd:.* ino:(\w+)", watched)
                )
