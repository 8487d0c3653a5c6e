"""The records of a disk's *ledger*: the ordered list of every change and sync that a node has made,
and of the crash points that it has passed (*marks*). Data only.

Two disks keep a ledger: `cluster.reference.storage.ledger.RecordingDisk`, around any disk within
one process, and the mounted disk (`cluster.worlds.disks.mounted`), for any program. Checkers read
them (`harness.checkers.reference.durability.expected_image`).
"""

import re
from collections.abc import Iterable

import msgspec


class LedgerRecord(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One operation. A write or truncate is recorded when it begins, anything else when it has
    succeeded.

    `operation`: write, truncate, fsync, create, rename, unlink, mkdir, rmdir, fsync_dir; on a
    mounted disk also those listed in its `recorder` module. `sequence` counts from 1. `path` is the
    name at that moment (of a rename the new one, `source` the old one), `file` a number that a file
    keeps through renames (0: the operation concerns no file content), `offset` and `length` the
    range of bytes. `data` holds what a write to a mounted disk wrote; if it is shorter than
    `length`, the bytes before it are zeros (a gap). A write `in_place` needed no new blocks, so a
    full disk would have taken it.
    """

    sequence: int
    operation: str
    path: str
    file: int = 0
    offset: int = 0
    length: int = 0
    source: str = ""
    data: bytes = b""
    in_place: bool = False


class LedgerPart(msgspec.Struct, frozen=True, array_like=True):
    """A saved piece of a ledger: `records` in order, and the disk's content after the last of them.

    `image` is None unless the disk had lost its power since the previous part. It maps the path of
    each file to (size in bytes, zlib.crc32 of the content); the path of a directory ends with ``/``
    and maps to (0, 0). `incarnation` is that of the node which used the disk.
    """

    records: list[LedgerRecord]
    image: dict[str, tuple[int, int]] | None = None
    incarnation: int = 0


def legible(name: str) -> str:
    r"""Return a file name as one line of text: control characters and bytes that are not UTF-8
    become ``\xe9``.
    """
    if name.isprintable():
        return name
    return "".join(
        character if character.isprintable() else _escaped(character) for character in name
    )


def _escaped(character: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in character.encode(errors="surrogateescape"))


def creates_match(records: Iterable[LedgerRecord], pattern: str) -> bool:
    """Return whether `records` create a file whose path matches a regular expression."""
    created = (record.path for record in records if record.operation == "create")
    return any(re.search(pattern, legible(path)) for path in created)
