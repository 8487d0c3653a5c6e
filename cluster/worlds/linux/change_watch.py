"""Learns from inotify which files of a folder a program may have changed.

Times of files cannot tell that: a program may set them, and in tmpfs a write through a mapping
leaves them as they are. Each file has a watch of its own, because that of its folder would miss
what is done through a hard link.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from reprise.cluster.worlds.linux.abi import call

_MODIFY, _ATTRIBUTES, _CLOSE_AFTER_WRITE = 0x2, 0x4, 0x8
_NAMES, _GONE = 0x3C0, 0xC00
"""A name in a folder comes or goes; the watched file itself is moved or deleted."""
_OVERFLOW, _ENDED, _NO_FOLLOW, _ONCE = 0x4000, 0x8000, 0x2000000, 0x80000000
_OF_FILES = _MODIFY | _ATTRIBUTES | _CLOSE_AFTER_WRITE | _GONE | _ONCE | _NO_FOLLOW
"""A mapping that can write needs a descriptor that can, whose end is reported."""
_OF_FOLDERS = _NAMES | _ATTRIBUTES | _GONE | _NO_FOLLOW
_EVENT = struct.Struct("iIII")
_READ_BYTES = 1 << 16
_WATCH_SHARE: Final = 32
"""One folder takes at most this part of the user's watches: other programs need theirs."""


class Changes(msgspec.Struct):
    """Paths below the folder."""

    touched: set[str] = set()
    """Their bytes or attributes may be others."""
    renamed: set[str] = set()
    """These names have come or gone."""


def watches_max() -> int:
    """Return how many files and folders one `ChangeWatch` takes."""
    return int(Path("/proc/sys/fs/inotify/max_user_watches").read_bytes()) // _WATCH_SHARE


class ChangeWatch:
    """Watches paths below `folder`, which itself is ``""``. Raises OSError without inotify."""

    def __init__(self, folder: str) -> None:
        self._folder, self._watches_max = folder, watches_max()
        self._inode = os.lstat(folder).st_ino
        self._descriptor = call("inotify_init1", os.O_NONBLOCK | os.O_CLOEXEC)
        self._paths: dict[int, str] = {}
        self._folders: set[str] = set()

    def add(self, path: str, *, is_folder: bool) -> bool:
        """Watch a folder, or a file until its first change; return whether there was room."""
        if len(self._paths) >= self._watches_max and path not in self._folders:
            return False
        real, events = f"{self._folder}/{path}", _OF_FOLDERS if is_folder else _OF_FILES
        try:
            watch = call("inotify_add_watch", self._descriptor, os.fsencode(real), events)
        except OSError:
            return False
        self._paths[watch] = path
        self._folders.update([path] if is_folder else [])
        return True

    def take(self) -> Changes | None:
        """Return the changes since the last call; None if anything may have changed."""
        changes, is_known = Changes(), False
        with suppress(OSError):  # the removal of a folder is reported only once nothing holds it
            is_known = os.lstat(self._folder).st_ino == self._inode
        for watch, events, name in self._events():
            path = self._paths.pop(watch, None) if events & _ENDED else self._paths.get(watch)
            if events & _OVERFLOW or (path == "" and events & (_GONE | _ENDED)):
                is_known = False
            elif path is not None and events & _NAMES:
                changes.renamed.add(f"{path}/{name}" if path else name)
            elif path is not None and not name:
                changes.touched.add(path)
        return changes if is_known else None

    def close(self) -> None:
        """End all watches."""
        os.close(self._descriptor)

    def _events(self) -> Iterator[tuple[int, int, str]]:
        with suppress(BlockingIOError):
            while data := os.read(self._descriptor, _READ_BYTES):
                at = 0
                while at < len(data):
                    watch, events, _, length = _EVENT.unpack_from(data, at)
                    at += _EVENT.size + length
                    yield watch, events, os.fsdecode(data[at - length : at].rstrip(b"\0"))
