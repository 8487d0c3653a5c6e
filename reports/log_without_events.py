"""A view of a node's log without the lines that are events of Raft.

A store prints thousands of these for each line that is meant for people, and the trace has them
anyway. The view holds only the places of the other lines, and reads their bytes from the file.
"""

import io
from bisect import bisect_right
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from reprise.cluster.raft_lines import may_have_events, without_events
from reprise.cluster.worlds.system.log_search import BLOCK_BYTES

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer


class LogWithoutEvents:
    """Has `size` bytes. Its offsets count only these."""

    def __init__(self, path: Path) -> None:
        self._path, self.size = path, 0
        # Where each stretch of lines begins, in the file and in the view.
        self._in_file: list[int] = [0]
        self._in_view: list[int] = [0]
        offset = kept_until = 0
        with path.open("rb") as log:
            while line := log.readline(BLOCK_BYTES):
                if not _is_event(line):
                    if offset > kept_until:
                        self._in_file.append(offset)
                        self._in_view.append(self.size)
                    self.size, kept_until = self.size + len(line), offset + len(line)
                offset += len(line)
        self._in_view.append(self.size)

    def offset_of(self, in_file: int) -> int:
        """Return how many of its bytes come before this offset of the file."""
        at = bisect_right(self._in_file, in_file) - 1
        return min(self._in_view[at] + in_file - self._in_file[at], self._in_view[at + 1])

    def stretch_at(self, offset: int) -> tuple[int, int]:
        """Return where its byte at `offset` is in the file, and how many follow without a gap."""
        if offset >= self.size:
            return 0, 0
        at = bisect_right(self._in_view, offset) - 1
        return self._in_file[at] + offset - self._in_view[at], self._in_view[at + 1] - offset

    def open(self) -> BinaryIO:
        """Return it as a file."""
        return io.BufferedReader(_Reader(self, self._path.open("rb")))


class _Reader(io.RawIOBase):
    def __init__(self, view: LogWithoutEvents, file: BinaryIO) -> None:
        self._view, self._file, self._offset = view, file, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        self._offset = offset + (0, self._offset, self._view.size)[whence]
        return self._offset

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        space = memoryview(buffer)
        start, length = self._view.stretch_at(self._offset)
        self._file.seek(start)
        data = self._file.read(min(length, len(space)))
        space[: len(data)] = data
        self._offset += len(data)
        return len(data)

    def close(self) -> None:
        self._file.close()
        super().close()


def _is_event(line: bytes) -> bool:
    return may_have_events(line) and not without_events(line.decode(errors="replace"))
