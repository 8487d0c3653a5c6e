"""Predicts the contents of a disk after a power loss from its *ledger*, the record of all its
writes and syncs, by the rules of POSIX.

This is independent of the bookkeeping of the disk itself and works the other way round: the disk
stores what unsynced writes replaced and restores it, while here unsynced writes wait until their
sync. The rules:

* An fsync of a file makes its bytes durable, an fsync of a directory its names; each covers
  everything before it.
* A failed sync drops the data it should have stored; a later sync stores only what was written
  again.
* A file exists if every name on its path is durable.

`inexact` is set where the ledger is not enough: records are missing, the disk wrote data back
without a sync, a random part of it survived, or a name moved between directories.
"""

import zlib
from collections.abc import Callable, Iterator

from reprise.cluster.ledger import LedgerRecord


class _File:
    """A file. `durable` is its content after a power loss; `waiting` are the writes since the last
    fsync, oldest first.
    """

    __slots__ = ("dropped", "durable", "size", "waiting")

    def __init__(self) -> None:
        self.durable = bytearray()
        self.size = 0
        self.waiting: list[tuple[int, int, bytes | None]] = []
        """(first byte, end, data) of a write. For a truncation to `end`, data is None and
        `first` is the smaller size."""
        self.dropped: list[tuple[int, int, bytes | None]] = []
        """Writes that a failed fsync should have stored."""

    def sync(self) -> None:
        for first, end, data in self.waiting:
            if data is None:
                del self.durable[end:]
            self.durable.extend(bytes(max(0, end - len(self.durable))))
            if data is not None:
                self.durable[first:end] = bytes(end - first - len(data)) + data
        self.dropped = [
            old
            for old in self.dropped
            if not any(new[0] <= old[0] and old[1] <= new[1] for new in self.waiting)
        ]
        self.waiting.clear()

    def lose_power(self) -> None:
        self.waiting.clear()
        self.dropped.clear()
        self.size = len(self.durable)


class _Directory:
    """Names as programs see them (`now`), and those that survive a power loss (`durable`)."""

    __slots__ = ("durable", "failed", "now")

    def __init__(self) -> None:
        self.now: dict[str, _File | _Directory] = {}
        self.durable: dict[str, _File | _Directory] = {}
        self.failed = False


class LedgerImage:
    """The predicted disk. Pass all records of a disk that was empty at first to `take`."""

    def __init__(self) -> None:
        self.inexact = ""
        """Why the prediction may be wrong from here on; ``""`` if it is exact."""
        self._root = _Directory()
        self._files: dict[int, _File] = {}
        self._last_sequence = 0
        self._handlers: dict[str, Callable[[LedgerRecord], None]] = {
            "create": self._create,
            "fsync": self._fsync,
            "fsync_dir": self._fsync_directory,
            "fsync_dir_failed": self._fsync_directory_failed,
            "fsync_failed": self._fsync_failed,
            "link": self._link,
            "mkdir": self._make_directory,
            "no_data": self._no_data,
            "power_loss": self._power_loss,
            "power_off": self._power_loss,
            "rename": self._rename,
            "rmdir": self._remove,
            "truncate": self._truncate,
            "unlink": self._remove,
            "write": self._write,
            "written_back": self._written_back,
        }

    def take(self, record: LedgerRecord) -> None:
        """Apply the next record of the ledger. Marks change nothing."""
        if record.sequence != self._last_sequence + 1:
            self._set_inexact(
                f"records {self._last_sequence + 1} to {record.sequence - 1} are missing"
            )
        self._last_sequence = record.sequence
        handler = self._handlers.get(record.operation)
        if handler is None or self.inexact:
            return
        try:
            handler(record)
        except KeyError:
            self._set_inexact(f"record {record.sequence} refers to an unknown file or directory")

    def surviving(self) -> dict[str, tuple[int, int]]:
        """Return what a power loss would leave now: path -> (size, zlib.crc32); directories end
        with ``/`` and have (0, 0).
        """
        found: dict[str, tuple[int, int]] = {}
        for path, node in _walk(self._root, "", durable=True):
            if isinstance(node, _File):
                found[path] = (len(node.durable), zlib.crc32(node.durable))
            else:
                found[f"{path}/"] = (0, 0)
        return found

    def unsynced(self, path: str, ignored: tuple[str, ...] = ()) -> list[str]:
        """Return one line for everything at or below `path` that a power loss would remove now,
        sorted. Names with a suffix in `ignored` are left out.
        """
        lines: list[str] = []
        directory = self._root
        *above, last = path.split("/")
        for name in above:
            if not isinstance(below := directory.now.get(name), _Directory):
                return []
            directory = below
        if (top := directory.now.get(last)) is None:
            return []
        if directory.durable.get(last) is not top:
            lines.append(_unsynced_name("/".join(above), last))
        for where, node in [(path, top), *_walk(top, path, durable=False)]:
            if isinstance(node, _Directory):
                lines += [
                    _unsynced_name(where, name)
                    for name, entry in node.now.items()
                    if node.durable.get(name) is not entry and not name.endswith(ignored)
                ]
            elif not where.endswith(ignored) and (unsynced := [*node.dropped, *node.waiting]):
                first = min(piece[0] for piece in unsynced)
                end = max(piece[1] for piece in unsynced)
                lines.append(f"{where}: bytes {first}..{end} not fsynced")
        return sorted(lines)

    # -- one operation each ------------------------------------------------------------------------

    def _create(self, record: LedgerRecord) -> None:
        directory, name = self._directory_and_name(record.path)
        directory.now[name] = self._files[record.file] = _File()

    def _make_directory(self, record: LedgerRecord) -> None:
        directory, name = self._directory_and_name(record.path)
        directory.now[name] = _Directory()

    def _link(self, record: LedgerRecord) -> None:
        directory, name = self._directory_and_name(record.path)
        directory.now[name] = self._files[record.file]

    def _remove(self, record: LedgerRecord) -> None:
        directory, name = self._directory_and_name(record.path)
        del directory.now[name]

    def _rename(self, record: LedgerRecord) -> None:
        source, old = self._directory_and_name(record.source)
        target, new = self._directory_and_name(record.path)
        target.now[new] = source.now.pop(old)
        if source is not target:
            self._set_inexact(f"{record.source} moved to another directory")

    def _write(self, record: LedgerRecord) -> None:
        file = self._files[record.file]
        end = record.offset + record.length
        file.waiting.append((record.offset, end, record.data))
        file.size = max(file.size, end)

    def _truncate(self, record: LedgerRecord) -> None:
        """Record a truncation. The record has the bytes that changed; the old size tells whether
        they were cut or added.
        """
        file = self._files[record.file]
        end = record.offset + record.length
        file.size = record.offset if file.size >= end else end
        file.waiting.append((record.offset, file.size, None))

    def _fsync(self, record: LedgerRecord) -> None:
        self._files[record.file].sync()

    def _fsync_failed(self, record: LedgerRecord) -> None:
        file = self._files[record.file]
        file.dropped += file.waiting
        file.waiting = []

    def _fsync_directory(self, record: LedgerRecord) -> None:
        directory = self._directory(record.path)
        if not directory.failed:
            directory.durable = dict(directory.now)

    def _fsync_directory_failed(self, record: LedgerRecord) -> None:
        directory = self._directory(record.path)
        directory.failed = directory.failed or directory.durable != directory.now

    def _no_data(self, record: LedgerRecord) -> None:
        directory, name = self._directory_and_name(record.path)
        directory.durable[name] = directory.now[name]

    def _written_back(self, record: LedgerRecord) -> None:
        self._set_inexact(f"some of {record.path} was written back without an fsync")

    def _power_loss(self, record: LedgerRecord) -> None:
        if record.source == "drawn":
            self._set_inexact("a random part of the unsynced writes survived")
        survivors: dict[_File | _Directory, None] = {self._root: None}
        survivors |= dict.fromkeys(node for _, node in _walk(self._root, "", durable=True))
        for node in survivors:
            if isinstance(node, _File):
                node.lose_power()
            else:
                node.now = dict(node.durable)
                node.failed = False
        self._files = {number: file for number, file in self._files.items() if file in survivors}

    # -- lookup ------------------------------------------------------------------------------------

    def _directory_and_name(self, path: str) -> tuple[_Directory, str]:
        above, _, name = path.rpartition("/")
        return self._directory(above), name

    def _directory(self, path: str) -> _Directory:
        directory = self._root
        for name in path.split("/") if path else ():
            below = directory.now[name]
            if not isinstance(below, _Directory):
                raise KeyError(path)
            directory = below
        return directory

    def _set_inexact(self, why: str) -> None:
        self.inexact = self.inexact or why


def compare(found: dict[str, tuple[int, int]], owed: dict[str, tuple[int, int]]) -> list[str]:
    """Return the differences between a disk and its prediction, one line for each path, sorted."""
    lines = []
    for path in sorted(found.keys() | owed.keys()):
        have, due = found.get(path), owed.get(path)
        if have == due:
            continue
        if have is None or due is None:
            lines.append(f"{path}: {'is missing' if have is None else 'should not be there'}")
        elif have[0] != due[0]:
            lines.append(f"{path}: has {have[0]} bytes, not {due[0]}")
        else:
            lines.append(f"{path}: has other bytes than those that were synced")
    return lines


def _walk(
    top: _File | _Directory, path: str, *, durable: bool
) -> Iterator[tuple[str, _File | _Directory]]:
    """Yield everything below `top`, whose path is `path`: as a power loss leaves it, or as it is
    now.
    """
    if isinstance(top, _File):
        return
    for name, node in (top.durable if durable else top.now).items():
        below = f"{path}/{name}" if path else name
        yield below, node
        yield from _walk(node, below, durable=durable)


def _unsynced_name(directory: str, name: str) -> str:
    return f"{directory or '.'}: entry {name} not fsynced"
