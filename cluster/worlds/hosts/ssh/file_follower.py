"""Follows a growing log or trace of a node, like ``tail -f``. The agent on a remote host sends the
new data to the harness.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from reprise.cluster.worlds.hosts.ssh.agent_messages import FileChunk

_PIECE_BYTES = 1 << 20


class FileFollower:
    """One growing file.

    With `lines` only complete lines are returned, because a restarted node removes an incomplete
    one from its trace.
    """

    def __init__(self, path: Path, *, lines: bool) -> None:
        self._path = path
        self._lines = lines
        self._sent_bytes = 0

    def news(self) -> Iterator[FileChunk]:
        """Return the new data, in pieces of about a megabyte."""
        try:
            size = self._path.stat().st_size
        except FileNotFoundError:
            return
        if size == self._sent_bytes:
            return
        with self._path.open("rb") as file:
            file.seek(self._sent_bytes)
            while data := file.read(_PIECE_BYTES):
                while self._lines and not data.endswith(b"\n"):
                    more = file.readline()
                    if not more:
                        data = data[: data.rfind(b"\n") + 1]
                        break
                    data += more
                if not data:
                    return
                self._sent_bytes += len(data)
                yield FileChunk(self._path.name, data)
                file.seek(self._sent_bytes)
