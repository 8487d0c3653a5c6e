"""Answers the ioctls that programs make on the files of a node's simulated or FUSE disk, as ext4
would. Pure.

An ioctl that ext4 supports and our disks do not is noted as a *difference*, because a failure of
the program could then be the fault of the disk.
"""

from __future__ import annotations

import errno
import struct

_GET_FLAGS, _SET_FLAGS, _GET_EXTENDED = 0x80086601, 0x40086602, 0x801C581F
_EXTENTS, _NO_COPY_ON_WRITE = 0x80000, 0x800000
_FLAGS, _EXTENDED_BYTES = struct.Struct("I"), 28
_OF_EXT4 = {
    _SET_FLAGS: "FS_IOC_SETFLAGS",
    0xC020660B: "FS_IOC_FIEMAP",
    0x401C5820: "FS_IOC_FSSETXATTR",
    0x80087601: "FS_IOC_GETVERSION",
    0x80086603: "EXT4_IOC_GETVERSION",
    0xC028660F: "EXT4_IOC_MOVE_EXT",
    0x660C: "EXT4_IOC_ALLOC_DA_BLKS",
    0x6612: "EXT4_IOC_PRECACHE_EXTENTS",
}
"""What a plain ext4 carries out for the owner of a file, and our disks do not."""


def control(command: int, given: bytes, differences: dict[str, None]) -> bytes:
    """Return an ioctl's answer. Raises OSError, and adds to `differences` if ext4 would not."""
    if command == _GET_FLAGS:
        return _FLAGS.pack(_EXTENTS)
    if command == _GET_EXTENDED:
        return bytes(_EXTENDED_BYTES)
    if command == _SET_FLAGS:
        (flags,) = _FLAGS.unpack_from(given)
        if not flags & ~_EXTENTS:
            return b""
        if flags & _NO_COPY_ON_WRITE:
            raise OSError(errno.EOPNOTSUPP, "ext4 lacks this flag too")
    if command in _OF_EXT4:
        differences[f"ioctl {_OF_EXT4[command]}"] = None
    raise OSError(errno.ENOTTY, "this ioctl is not supported")
