"""Reads and writes the extended attributes (xattrs) that programs under test give to their files,
so that recorded and rebuilt disks keep them.
"""

from __future__ import annotations

import os
from contextlib import suppress

Extended = tuple[tuple[str, bytes], ...]
"""Names and values, in the order of the names."""


def extended_of(file: str | int) -> Extended:
    """Return the extended attributes that programs give to a file or folder. The others belong to
    the kernel and to this machine.
    """
    with suppress(OSError):  # its file system has none, or it may not be read
        names = sorted(name for name in os.listxattr(file) if name.startswith("user."))
        return tuple((name, os.getxattr(file, name)) for name in names)
    return ()


def give_extended(file: str | int, extended: Extended) -> None:
    """Set extended attributes on a file or folder that may be written."""
    for name, value in extended:
        os.setxattr(file, name, value)
