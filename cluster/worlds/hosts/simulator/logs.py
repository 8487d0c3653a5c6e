"""The logs of simulated nodes: when each part was written, and where it is kept.

All files of a simulation are in memory, which a log must not fill. So the middle of a long log
moves to a real disk, and leaves a hole. That happens at a write of a program, and so at the same
moment in every run. The beginning and the end stay, where the test looks for the reason of a crash.
"""

from __future__ import annotations

import ctypes
import os
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.linux.abi import libc
from reprise.cluster.worlds.log_excerpt import WINDOW_BYTES
from reprise.cluster.worlds.log_times import BLOCK_BYTES, LOG, TIMES, LogBlock, LogMarks

_FIRST_BYTES, _LAST_BYTES = BLOCK_BYTES, WINDOW_BYTES + BLOCK_BYTES
_MOVED_AT_ONCE_BYTES = 8 << 20
_PUNCH_HOLE = 3
_DISKS = ("/var/tmp", "/tmp")  # noqa: S108 - for a file without a name


class GuestLogs:
    """Logs are named by their paths in `RUN`."""

    def __init__(self, nodes: Iterable[str], outside: str, folder: str) -> None:
        """`outside` leads to the real root folder; `folder` is the run's there, or ``""``."""
        self.outside = outside
        self._marks = {node: LogMarks() for node in sorted(nodes)}
        self.of_nodes = [*map(_log_of, self._marks)]
        self._names = [*self.of_nodes, "clients.log", "runner.log"]
        self._spill_folders = [
            outside + spill_folder for spill_folder in (folder, *_DISKS) if spill_folder
        ]
        self._moved: dict[str, tuple[BinaryIO, int]] = {}
        """Log -> a file with its middle at the same offsets, and where that middle ends."""

    def writes(self, node: str, file: os.stat_result, now_ns: int) -> None:
        """Note that a guest of `node` is about to write to a `file` outside the disks, which may be
        a log.
        """
        if node in self._marks and _is(file, _log_of(node)):
            self._marks[node].add(file.st_size, now_ns)
        if file.st_size < _MOVED_AT_ONCE_BYTES and not self._moved:
            return
        name = next((name for name in self._names if _is(file, name)), "")
        if name in self._moved and file.st_size < self._moved[name][1]:  # it was truncated
            self._moved.pop(name)[0].close()
        start = self._moved[name][1] if name in self._moved else _FIRST_BYTES
        end = (file.st_size - _LAST_BYTES) // BLOCK_BYTES * BLOCK_BYTES
        if name and end - start >= _MOVED_AT_ONCE_BYTES:
            with suppress(OSError):  # without room on a disk it stays in memory
                self._move(name, start, end)

    def has_hole(self, name: str) -> bool:
        """Return whether only `read` gets all of a log."""
        return name in self._moved

    def read(self, name: str, offset: int, size: int) -> bytes:
        """Return up to `size` bytes of a log, none only at its end."""
        middle, end = self._moved.get(name, (None, 0))
        if middle is not None and _FIRST_BYTES <= offset < end:
            return os.pread(middle.fileno(), min(size, end - offset), offset)
        with Path(RUN, name).open("rb") as log:
            before_hole = middle is not None and offset < _FIRST_BYTES
            return os.pread(
                log.fileno(), min(size, _FIRST_BYTES - offset) if before_hole else size, offset
            )

    def block(self, node: str, start: int) -> LogBlock:
        """See `TimedLogs`."""
        name = _log_of(node)
        size = _size_of(name)
        start = start if start <= size else 0
        data = self.read(name, start, BLOCK_BYTES) if start < size else b""
        return self._marks[node].block(start, data)

    def store_times(self, began_ns: int) -> None:
        """Write the times beside each log, once the run is over: a new file would change the inode
        numbers that the simulated programs see.
        """
        for node, marks in self._marks.items():
            if (log := Path(RUN, _log_of(node))).exists():
                log.with_name(TIMES).write_bytes(marks.encoded(log.stat().st_size, began_ns))

    def blocks(self, name: str) -> Iterator[bytes]:
        """Yield all of a log, if it exists."""
        offset = 0
        while Path(RUN, name).exists() and (block := self.read(name, offset, BLOCK_BYTES)):
            offset += len(block)
            yield block

    def fill_holes(self, copy: str) -> None:
        """Complete the logs in a `copy` of `RUN`."""
        for name, (middle, end) in self._moved.items():
            with Path(copy, name).open("r+b") as log:
                _copy(middle, log, _FIRST_BYTES, min(end, log.seek(0, os.SEEK_END)))

    def _move(self, name: str, start: int, end: int) -> None:
        middle = self._moved[name][0] if name in self._moved else self._new_file()
        with Path(RUN, name).open("r+b") as log:
            _copy(log, middle, start, end)
            self._moved[name] = (middle, end)
            # Size and offsets stay, so the guest that appends to it notices nothing.
            libc.fallocate(log.fileno(), _PUNCH_HOLE, *map(ctypes.c_int64, (start, end - start)))

    def _new_file(self) -> BinaryIO:
        spill_folder = next(
            (folder for folder in self._spill_folders if os.access(folder, os.W_OK)),
            self._spill_folders[-1],
        )
        return tempfile.TemporaryFile(dir=spill_folder)


def _log_of(node: str) -> str:
    return f"nodes/{node}/{LOG}"


def _size_of(name: str) -> int:
    log = Path(RUN, name)
    return log.stat().st_size if log.exists() else 0


def _is(file: os.stat_result, name: str) -> bool:
    try:
        return os.path.samestat(file, os.stat(f"{RUN}/{name}"))
    except FileNotFoundError:
        return False


def _copy(source: BinaryIO, target: BinaryIO, start: int, end: int) -> None:
    source.seek(start)
    target.seek(start)
    target.writelines(
        source.read(min(BLOCK_BYTES, end - offset)) for offset in range(start, end, BLOCK_BYTES)
    )
    target.flush()
