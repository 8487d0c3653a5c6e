"""Finds out which bytes a thread wants synced when the FUSE disk gets its request for a sync. FUSE
does not say, but ``/proc`` shows the thread's system call.

The kernel sends the same request for fdatasync, for msync of a range, and after a write with
O_DSYNC. If the call cannot be read, the whole file counts as synced.
"""

from __future__ import annotations

import platform
import threading
import time
from contextlib import suppress
from pathlib import Path

from reprise.cluster.worlds.disks.mounted.spans import Span

_MSYNC, _WRITES = {
    "x86_64": ("26", ("1", "18", "20", "296", "328")),
    "aarch64": ("227", ("64", "68", "66", "70", "287")),
}.get(platform.machine(), ("", ()))
"""Numbers of msync, and of write, pwrite64, writev, pwritev and pwritev2."""
_FSYNCS = {"x86_64": ("74", "75"), "aarch64": ("82", "83")}.get(platform.machine(), ())
_ATTEMPTS = 200
_RETRY_S = 0.0002
_MEMORY_TIMEOUT_S = 0.5


def span_to_sync(thread: int, inode: int) -> Span | None:
    """Return what `thread`, which waits for a sync of `inode`, asks for; None: the whole file.

    The span is empty for a write, which has synced its own bytes.
    """
    try:
        number, *arguments = _system_call(thread)
    except OSError:
        return None
    if arguments[-1:] == ["0x0"]:
        return None  # no program counter: a worker of io_uring, which shows its creator's call
    if number in _WRITES:
        return 0, 0
    if number == _MSYNC:
        address, length = (int(word, 16) for word in arguments[:2])
        return mapped_span(read_of_memory(thread, "maps"), inode, (address, address + length))
    return None


def is_in_fsync(thread: int) -> bool:
    """Return whether `thread`, which waits for a sync, has called fsync or fdatasync."""
    try:
        fields = _system_call(thread)
    except OSError:
        return False
    return fields[0] in _FSYNCS and fields[-1] != "0x0"


def read_of_memory(thread: int, name: str) -> str:
    """Return the file ``maps`` or ``environ`` of `thread`, or ``""`` after a timeout.

    Reading them needs a lock that another of its threads may hold while it waits for this disk.
    """
    found = [""]

    def read() -> None:
        with suppress(OSError):
            found.append(Path(f"/proc/{thread}/{name}").read_text(errors="replace"))

    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    reader.join(_MEMORY_TIMEOUT_S)
    return found[-1]


def _system_call(thread: int) -> list[str]:
    """Return number and arguments. They show only once the thread sleeps."""
    for _ in range(_ATTEMPTS):
        fields = Path(f"/proc/{thread}/syscall").read_text().split()
        if fields != ["running"]:
            break
        time.sleep(_RETRY_S)
    return fields


def mapped_span(maps: str, inode: int, addresses: Span) -> Span | None:
    """Return the bytes of the file that are mapped at `addresses`."""
    spans = []
    for line in maps.split("\n")[:-1]:
        where, _, offset, _, file = line.split(maxsplit=5)[:5]
        start, stop = (int(word, 16) for word in where.split("-"))
        first, end = max(start, addresses[0]), min(stop, addresses[1])
        if first < end and int(file) == inode:
            shift = int(offset, 16) - start
            spans.append((first + shift, end + shift))
    return (min(spans)[0], max(end for _, end in spans)) if spans else None
