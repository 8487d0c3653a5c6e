"""Learn from inotify whether another process uses the user's checkout while an old commit is built.

The build itself cannot: it sees the commit's files there. So a server that it has called is then
working on today's source.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from reprise.cluster.worlds.linux.abi import call
from reprise.commands.campaign.bisect.clone import tracked_files
from reprise.commands.campaign.project.files import is_ours

_OPEN, _OVERFLOW = 0x20, 0x4000
_EVENT: Final = struct.Struct("iIII")
_READ_BYTES: Final = 1 << 16


@contextmanager
def watching_checkout(repository: Path) -> Iterator[list[str]]:
    """Yield a list, which after the block has the tracked files that were opened during it.

    Raises OSError if they cannot be watched.
    """
    # A project may lie in the checkout of Reprise, whose processes import its modules.
    tracked = {name for name in tracked_files(repository) if not is_ours(repository / name)}
    descriptor = call("inotify_init1", os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        folders = {}
        for folder in {Path(name).parent for name in tracked}:
            with suppress(FileNotFoundError, NotADirectoryError):
                path = os.fsencode(repository / folder)
                folders[call("inotify_add_watch", descriptor, path, _OPEN)] = folder
        opened: list[str] = []
        yield opened
        for watch, events, name in _events(descriptor):
            if events & _OVERFLOW:
                opened.append("many files")
            elif (file := str(folders[watch] / name)) in tracked and file not in opened:
                opened.append(file)
    finally:
        os.close(descriptor)


def _events(descriptor: int) -> Iterator[tuple[int, int, str]]:
    with suppress(BlockingIOError):
        while data := os.read(descriptor, _READ_BYTES):
            at = 0
            while at < len(data):
                watch, events, _, length = _EVENT.unpack_from(data, at)
                at += _EVENT.size + length
                yield watch, events, os.fsdecode(data[at - length : at].rstrip(b"\0"))
