"""The wire format of FUSE's requests and replies, as in ``linux/fuse.h``. The disk that simulates
power losses speaks this protocol itself.
"""

from __future__ import annotations

import os
from struct import Struct
from typing import Final, NamedTuple

from reprise.cluster.mount_protocol import CACHE_S

LOOKUP, FORGET, GETATTR, SETATTR, READLINK, SYMLINK = 1, 2, 3, 4, 5, 6
MKNOD, MKDIR, UNLINK, RMDIR, RENAME, LINK, OPEN, READ, WRITE, STATFS, RELEASE = range(8, 19)
FSYNC, SETXATTR, GETXATTR, LISTXATTR, REMOVEXATTR = range(20, 25)
INIT, OPENDIR, READDIR, RELEASEDIR, FSYNCDIR = range(26, 31)
CREATE, INTERRUPT, IOCTL, BATCH_FORGET, FALLOCATE = 35, 36, 39, 42, 43
RENAME2, LSEEK, TMPFILE, STATX = 45, 46, 51, 52

SETS_MODE, SETS_USER, SETS_GROUP, SETS_SIZE, SETS_ACCESSED, SETS_MODIFIED = 1, 2, 4, 8, 16, 32
ACCESSED_NOW, MODIFIED_NOW = 128, 256
FROM_CACHE: Final = 1
"""The flag of a write that brings pages of a mapping."""
UNCACHED: Final = 1
"""The flag of an open file whose pages the kernel does not keep."""

REQUEST: Final = Struct("4xIQQIII4x")
"""Operation, number of the request, node, and the user, group and thread of the caller."""
REPLY: Final = Struct("IiQ")
"""Length, negative errno, and number of the request."""
TRANSFER: Final = Struct("QQII8xI4x")
"""Of a read or write: handle, offset, length, its own flags, and those of the open file."""
CHANGES: Final = Struct("I12xQ8xqq8xII4xI4xII4x")
"""Of a setattr: what it sets, size, seconds and nanoseconds of two times, mode, user and group."""
OPENED: Final = Struct("QI4x")
COUNT: Final = Struct("I4x")
NUMBER: Final = Struct("Q")

WRITE_BYTES_MAX: Final = 1 << 20
_VERSION = (7, 31)
_ASYNC_READ, _ATOMIC_O_TRUNC, _BIG_WRITES, _AUTO_INVAL_DATA = 1, 1 << 3, 1 << 5, 1 << 12
_IOCTL_DIR, _ASYNC_DIO, _PARALLEL_DIROPS, _MAX_PAGES = 1 << 11, 1 << 15, 1 << 18, 1 << 22
_HANDLE_KILLPRIV_V2 = 1 << 28
"""Without it the kernel asks for the attribute ``security.capability`` before every write."""
_FEATURES = _ASYNC_READ | _ATOMIC_O_TRUNC | _BIG_WRITES | _AUTO_INVAL_DATA | _IOCTL_DIR
_FEATURES |= _ASYNC_DIO | _PARALLEL_DIROPS | _MAX_PAGES | _HANDLE_KILLPRIV_V2
_BACKGROUND_MAX = 0xFFFF
"""The kernel holds back further pages of mappings, and later requests would overtake those."""
_CACHE_NS = round(CACHE_S * 1e9)
_INVALIDATE_INODE = 2

_OFFER, _AGREEMENT = Struct("8xII"), Struct("IIIIHHIIH34x")
_STATUS = Struct("QQQqqqIIIIIIIII4x")
_ENTRY, _ATTRIBUTES = Struct("Q24xII"), Struct("8xI4x")
_EXTENDED_STATUS = Struct("8xI20xII8xIIIH2xQQQ8x" + 4 * "qI4x" + "II120x")
_BASIC_FIELDS, _BIRTH_FIELD = 0x7FF, 0x800
_LISTED, _SPACE, _STALE = Struct("QQII"), Struct("QQQQQIII28x"), Struct("Qqq")


class FuseCaller(NamedTuple):
    """Who has made a request. The thread is 0 for what the kernel does by itself."""

    user: int = 0
    group: int = 0
    thread: int = 0


class InodeStatus(NamedTuple):
    """What stat(2) tells."""

    inode: int
    mode: int
    links: int = 1
    user: int = 0
    group: int = 0
    device: int = 0
    size: int = 0
    blocks: int = 0
    block_bytes: int = 0
    times_ns: tuple[int, int, int] = (0, 0, 0)
    """Of access, modification and change."""


def agreement(offer: bytes) -> bytes:
    """Return the reply to the first request."""
    readahead_bytes, features = _OFFER.unpack_from(offer)
    pages = WRITE_BYTES_MAX // 4096
    limits = (_BACKGROUND_MAX, _BACKGROUND_MAX, WRITE_BYTES_MAX, 1, pages)
    return _AGREEMENT.pack(*_VERSION, readahead_bytes, features & _FEATURES, *limits)


def entry(node: int, status: InodeStatus) -> bytes:
    """Return the reply that tells which node has a name."""
    return _ENTRY.pack(node, _CACHE_NS, _CACHE_NS) + _packed(status)


def attributes(status: InodeStatus) -> bytes:
    """Return the reply to getattr and setattr."""
    return _ATTRIBUTES.pack(_CACHE_NS) + _packed(status)


def with_birth(status: InodeStatus, born_ns: int) -> bytes:
    """Return the reply to statx, which also has the time of birth unless that is 0."""
    accessed_ns, modified_ns, changed_ns = status.times_ns
    times_ns = (accessed_ns, born_ns, changed_ns, modified_ns)
    return _EXTENDED_STATUS.pack(
        _CACHE_NS,
        _BASIC_FIELDS | (_BIRTH_FIELD if born_ns else 0),
        *(status.block_bytes, status.links, status.user, status.group, status.mode),
        *(status.inode, status.size, status.blocks),
        *(part for time_ns in times_ns for part in divmod(time_ns, 10**9)),
        *(os.major(status.device), os.minor(status.device)),
    )


def listed(name: str, inode: int, mode: int, position: int) -> bytes:
    """Return one name of a directory; the listing goes on at `position`."""
    raw = os.fsencode(name)
    return _LISTED.pack(inode, position, len(raw), mode >> 12) + raw + bytes(-len(raw) % 8)


def space(found: os.statvfs_result) -> bytes:
    """Return the reply to statfs."""
    counts = (found.f_blocks, found.f_bfree, found.f_bavail, found.f_files, found.f_ffree)
    return _SPACE.pack(*counts, found.f_bsize, found.f_namemax, found.f_frsize)


def invalidation(node: int, *, with_pages: bool) -> bytes:
    """Return the message that lets the kernel forget the attributes of a node.

    `with_pages` it also drops the pages, and first writes those that were changed.
    """
    header = REPLY.pack(REPLY.size + _STALE.size, _INVALIDATE_INODE, 0)
    return header + _STALE.pack(node, 0 if with_pages else -1, 0)


def names_in(body: bytes) -> list[str]:
    """Return the names with which a request ends."""
    return os.fsdecode(body).split("\0")[:-1]


def _packed(status: InodeStatus) -> bytes:
    seconds, nanoseconds = zip(
        *[divmod(time_ns, 10**9) for time_ns in status.times_ns], strict=True
    )
    sizes = (status.inode, status.size, status.blocks)
    rights = (status.mode, status.links, status.user, status.group)
    return _STATUS.pack(*sizes, *seconds, *nanoseconds, *rights, status.device, status.block_bytes)
