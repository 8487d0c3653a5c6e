"""`Handle` is a file that a program has open on the FUSE disk that simulates power losses
(`Volume`): the descriptor of the real file, its inode and its flags.
"""

from __future__ import annotations

import os


class Handle:
    """An open file. `inode` is 0 once the removal of the file is durable."""

    __slots__ = ("descriptor", "flags", "inode")

    def __init__(self, descriptor: int, flags: int) -> None:
        self.descriptor = descriptor
        self.inode = os.fstat(descriptor).st_ino
        self.flags = flags


def is_mapped(flags: int | None) -> bool:
    """Return whether a write is of mapped pages, which come without the flags of any open file."""
    return flags is not None and not flags & os.O_ACCMODE
