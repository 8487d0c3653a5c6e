"""Keeps the bytecode that Python programs in the deterministic simulator compile from installed
files.

Those files are read-only, so a node would compile them again at each restart. Here Python's own
steps succeed instead: it makes ``__pycache__``, writes a temporary file and renames that. None of
them takes simulated time, so a run does not depend on which ``.pyc`` files the machine has.

The files last for one simulation. If seeds shared them, a seed could depend on those before it.
"""

from __future__ import annotations

import os
import re
import struct
from hashlib import blake2b
from typing import Final

from reprise.cluster.worlds.hosts.simulator.fixed_world import HIDDEN, memory_folder

CACHE: Final = "/__pycache__"
_TEMPORARY_NAME: Final = re.compile(r"/[^/]+\.pyc\.\d+")
_HEADER: Final = struct.Struct("<4xIII")
"""The beginning of a ``.pyc`` file (PEP 552)."""
_FOLDER: Final = f"{HIDDEN}/bytecode"


class Bytecode:
    """The compiled files of one simulation, which all its nodes share."""

    def __init__(self) -> None:
        # On a file system of their own, they leave the inodes of all other files as they were.
        memory_folder(_FOLDER)
        self._files: dict[str, str] = {}
        """The path that guests use -> our file."""

    def is_folder(self, path: str) -> bool:
        """Return whether `path` is a ``__pycache__`` that guests cannot really write to."""
        if not path.endswith(CACHE):
            return False
        try:
            return bool(os.statvfs(os.path.dirname(path)).f_flag & os.ST_RDONLY)
        except OSError:
            return False

    def file_for(self, path: str, flags: int) -> str | None:
        """Return the file that a guest opens in place of `path`, if there is one."""
        folder, cache, name = path.rpartition(CACHE)
        if (
            flags & os.O_CREAT
            and _TEMPORARY_NAME.fullmatch(name)
            and self.is_folder(folder + cache)
        ):
            self._files[path] = _own_name(path)
        elif path not in self._files and _is_stale(folder, name) and self.is_folder(folder + cache):
            # Python reads the clock for each file that it opens, so a stale one must be missing.
            return _own_name(path)
        return self._files.get(path)

    def rename(self, old: str, new: str) -> bool:
        """Rename a file if it is one of ours, and return whether it was."""
        file = self._files.pop(old, None)
        if file is None or not os.path.exists(file):
            return False
        self._files[new] = _own_name(new)
        os.replace(file, self._files[new])
        return True


def _is_stale(folder: str, name: str) -> bool:
    """Return whether a file in the cache of `folder` records another version of its source."""
    try:
        source = os.stat(f"{folder}{name.partition('.')[0]}.py")
        with open(folder + CACHE + name, "rb", buffering=0) as file:
            flags, modified_s, size = _HEADER.unpack(file.read(_HEADER.size))
    except (OSError, struct.error):
        return False
    has_timestamp = name.endswith(".pyc") and flags == 0
    return has_timestamp and (modified_s, size) != (int(source.st_mtime), source.st_size)


def _own_name(path: str) -> str:
    return f"{_FOLDER}/{blake2b(os.fsencode(path), digest_size=16).hexdigest()}"
