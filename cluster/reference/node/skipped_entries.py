"""The log entries that an operator has told a replica to skip (`cluster.reference.node.repair`).

Each replica has its own list, because each halts by itself. An entry is named by index and term, so
another entry that took its place in the log is applied.
"""

from collections.abc import Iterable
from contextlib import closing

import msgspec

from reprise.cluster.reference.storage.disk import Disk


class SkippedEntry(msgspec.Struct, frozen=True):
    """An entry, why it halted the replica, and the operator's reason."""

    index: int
    term: int
    error: str
    reason: str


def skipped_file(group: int) -> str:
    """Return the path of the list of a Raft group."""
    return f"g{group}/skipped.json"


def read_skipped(disk: Disk, group: int) -> tuple[SkippedEntry, ...]:
    """Return the list; no file is an empty one. Raise OSError, also for a damaged file."""
    path = skipped_file(group)
    if not disk.exists(path):
        return ()
    with closing(disk.open(path)) as file:
        content = file.read(0, file.size())
    try:
        return msgspec.json.decode(content, type=tuple[SkippedEntry, ...])
    except msgspec.DecodeError as error:
        raise OSError(f"{path} is damaged: {error}") from error


def encode_skipped(entries: Iterable[SkippedEntry]) -> bytes:
    """Return the content of the file."""
    return msgspec.json.format(msgspec.json.encode(tuple(entries)))
