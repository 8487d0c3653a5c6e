"""The SQLite VFS on a `Disk`, which lets SQLite run on a simulated disk.

It translates SQLite's file calls to `DiskFile` calls and adds page checksums and the fence. The
store itself is `sqlite_store`.

* There is one VFS for the whole process, registered as SQLite's *default*: SQLite requests
  randomness only from the default VFS, and the salts of its write-ahead log need it.
  `seed_sqlite_randomness` makes them a function of a seed; without it they come from the operating
  system.
* Every opening has a number, and SQLite sees the path ``/<number>/db``. A leaked connection that is
  garbage collected later deletes and truncates by that path, so it cannot damage the files of a
  later opening.
* The *fence* closes at the first exception in a callback, for example a simulated crash. After that
  all calls succeed without touching the disk while SQLite cleans up. Raising again would cause
  unraisable exceptions in C code.
* Each 4096-byte page of the main file ends with its number and its CRC-32C; SQLite reserves eight
  bytes for this, as in its own `cksumvfs`. A page of zeros was never written. SQLite's log has its
  own checksums, but SQLite takes a flipped bit for the end of the log, so damage in the log is not
  detected.
* SQLite's core does not fsync directories; that is part of its unix VFS. Here the first sync of a
  new file also syncs its directory.
"""

# ruff: noqa: N802  (apsw asks for SQLite's own names of the methods)

import errno
import hashlib
import itertools
import os
import struct
import weakref
from functools import cache

import apsw
from crc32c import crc32c

from reprise.cluster.power_loss import SECTOR_BYTES
from reprise.cluster.reference.storage.disk import Disk, DiskFile

PAGE_BYTES = 4096
RESERVED_BYTES = 8
VFS_NAME = "reprise"

_LOG_HEADER_BYTES = 32
_FRAME_HEADER_BYTES = 24
_BODY_BYTES = PAGE_BYTES - 4
_SUM = struct.Struct(">I")
_NUMBER_OFFSET = PAGE_BYTES - RESERVED_BYTES
_NEVER_WRITTEN = bytes(PAGE_BYTES)


class PageDamaged(Exception):
    """A page of the main database file has wrong content: damage, or a misdirected write."""


def seal_page(page: bytes, number: int) -> bytes:
    """Return `page`, of PAGE_BYTES bytes, with its number and checksum in the reserved bytes."""
    body = page[:_NUMBER_OFFSET] + _SUM.pack(number)
    return body + _SUM.pack(crc32c(body))


def _check_page(page: bytes, number: int, path: str) -> None:
    if len(page) < PAGE_BYTES:
        raise PageDamaged(f"{path}: the file ends inside a page")
    body = page[:_BODY_BYTES]
    if _SUM.unpack_from(page, _BODY_BYTES)[0] == crc32c(body):
        if _SUM.unpack_from(page, _NUMBER_OFFSET)[0] == number:
            return
        raise PageDamaged(f"{path}: page {number} holds another page")
    if page != _NEVER_WRITTEN:
        raise PageDamaged(f"{path}: page {number} fails its checksum")


class Opening:
    """One opening of a database: its files, its fence, and its name for SQLite."""

    def __init__(self, disk: Disk, directory: str) -> None:
        self.disk = disk
        self.directory = directory
        self.fenced = False
        self.failure: BaseException | None = None
        """The exception that closed the fence, if any."""
        self.log: _LogFile | None = None
        """SQLite's write-ahead log, after SQLite has opened it."""
        self.number = next(_numbers)
        self.name = f"/{self.number}/db"
        _openings[self.number] = self

    def path(self, file_name: str) -> str:
        """Return the path on the disk for a file name of SQLite."""
        return f"{self.directory}/{file_name}"

    def fence(self, failure: BaseException | None = None) -> None:
        """Close the fence: from now on no callback touches the disk."""
        if not self.fenced:
            self.fenced = True
            self.failure = failure

    def forget(self) -> None:
        """Release the name, after the connection was closed."""
        self.fence()
        _openings.pop(self.number, None)


_numbers = itertools.count(1)
_openings: weakref.WeakValueDictionary[int, Opening] = weakref.WeakValueDictionary()


def _opening_of(name: str) -> tuple[Opening | None, str]:
    _, number, file_name = name.split("/", 2)
    return _openings.get(int(number)), file_name


class _VfsFile:
    """An open file for SQLite. Lock calls do nothing, because the store is opened exclusively."""

    __slots__ = ("_created", "_file", "_opening", "path", "size")

    def __init__(self, opening: Opening, path: str, file: DiskFile, *, created: bool) -> None:
        self._opening = opening
        self._file = file
        self._created = created
        self.path = path
        self.size = file.size()

    def xRead(self, amount: int, offset: int) -> bytes:
        try:
            return self._read_exactly(offset, amount)
        except BaseException as error:
            self._opening.fence(error)
            raise

    def _read_exactly(self, offset: int, amount: int) -> bytes:
        """Return fewer bytes only at the end of the file: SQLite takes missing ones for zeros."""
        data = self._file.read(offset, amount)
        if len(data) < amount and offset + len(data) < self.size:
            raise OSError(errno.EIO, f"read {len(data)} of {amount} bytes", self.path)
        return data

    def xWrite(self, data: bytes, offset: int) -> None:
        if self._opening.fenced:
            return
        try:
            self._file.write(offset, data)
        except BaseException as error:
            self._opening.fence(error)
            raise
        self.size = max(self.size, offset + len(data))

    def xTruncate(self, size: int) -> None:
        if self._opening.fenced:
            return
        try:
            self._file.truncate(size)
        except BaseException as error:
            self._opening.fence(error)
            raise
        self.size = size

    def xSync(self, flags: int) -> None:
        if self._opening.fenced:
            return
        try:
            self._file.fsync()
            if self._created:
                self._opening.disk.fsync_dir(self._opening.directory)
                self._created = False
        except BaseException as error:
            self._opening.fence(error)
            raise

    def xFileSize(self) -> int:
        return self.size

    def xClose(self) -> None:
        self._file.close()

    def xDeviceCharacteristics(self) -> int:
        return apsw.SQLITE_IOCAP_POWERSAFE_OVERWRITE

    def xSectorSize(self) -> int:
        return SECTOR_BYTES

    def xFileControl(self, operation: int, pointer: int) -> bool:
        return False

    def xLock(self, level: int) -> None:
        pass

    def xUnlock(self, level: int) -> None:
        pass

    def xCheckReservedLock(self) -> bool:
        return False


class _LogFile(_VfsFile):
    """SQLite's write-ahead log. SQLite overwrites it after a complete checkpoint."""

    __slots__ = ("waiting",)

    def __init__(self, opening: Opening, path: str, file: DiskFile, *, created: bool) -> None:
        super().__init__(opening, path, file, created=created)
        self.waiting = self.size
        """Upper bound for the bytes that the next checkpoint must copy."""

    def xWrite(self, data: bytes, offset: int) -> None:
        super().xWrite(data, offset)
        self.waiting = offset + len(data)

    def write_again(self, frames: int) -> None:
        """Write the first `frames` frames once more, so that the next fsync stores all of them, and
        cut off the rest.
        """
        size = _LOG_HEADER_BYTES + frames * (_FRAME_HEADER_BYTES + PAGE_BYTES) if frames else 0
        if size < self.size:
            self.xTruncate(size)
        if size:
            self.xWrite(self.xRead(size, 0), 0)


class _MainFile(_VfsFile):
    """The main database file, whose pages have checksums."""

    __slots__ = ()

    def xRead(self, amount: int, offset: int) -> bytes:
        data = super().xRead(amount, offset)
        if len(data) == amount < PAGE_BYTES:
            return data  # the header, which SQLite reads first
        if data and not self._opening.fenced:
            try:
                _check_page(data, offset // PAGE_BYTES + 1, self.path)
            except PageDamaged as error:
                self._opening.fence(error)
                raise
        return data

    def xWrite(self, data: bytes, offset: int) -> None:
        super().xWrite(seal_page(data, offset // PAGE_BYTES + 1), offset)


def _vfs_file(
    opening: Opening, path: str, file: DiskFile, flags: int, *, created: bool
) -> _VfsFile:
    """Return the wrapper of `file` for the file type in `flags`."""
    if flags & apsw.SQLITE_OPEN_WAL:
        opening.log = _LogFile(opening, path, file, created=created)
        return opening.log
    kind = _MainFile if flags & apsw.SQLITE_OPEN_MAIN_DB else _VfsFile
    return kind(opening, path, file, created=created)


class _Vfs(apsw.VFS):
    """The VFS; see the module docstring."""

    def __init__(self) -> None:
        super().__init__(VFS_NAME, None, makedefault=True)
        self.seed: bytes | None = None
        self.draws = 0

    def xFullPathname(self, name: str) -> str:
        return name

    def xAccess(self, pathname: str, flags: int) -> bool:
        opening, file_name = _opening_of(pathname)
        if opening is None or opening.fenced:
            return False
        try:
            return opening.disk.exists(opening.path(file_name))
        except BaseException as error:
            opening.fence(error)
            raise

    def xDelete(self, filename: str, syncdir: bool) -> None:  # noqa: FBT001 - apsw's signature
        opening, file_name = _opening_of(filename)
        if opening is None or opening.fenced:
            return
        try:
            opening.disk.unlink(opening.path(file_name))
            if syncdir:
                opening.disk.fsync_dir(opening.directory)
        except BaseException as error:
            opening.fence(error)
            raise

    def xOpen(  # type: ignore[override]  # apsw takes any object with the methods of a file
        self, name: str | apsw.URIFilename | None, flags: list[int]
    ) -> _VfsFile:
        if name is None:
            raise apsw.CantOpenError("a store needs no temporary files")
        text = name.filename() if isinstance(name, apsw.URIFilename) else name
        opening, file_name = _opening_of(text)
        if opening is None or opening.fenced:
            raise apsw.CantOpenError(f"{text} belongs to a closed opening")
        path = opening.path(file_name)
        flags[1] = flags[0]
        try:
            created = not opening.disk.exists(path)
            create = bool(flags[0] & apsw.SQLITE_OPEN_CREATE)
            file = opening.disk.open(path, create=create)
            try:
                return _vfs_file(opening, path, file, flags[0], created=created)
            except BaseException:
                file.close()
                raise
        except BaseException as error:
            opening.fence(error)
            raise

    def xRandomness(self, numbytes: int) -> bytes:
        if self.seed is None:
            return os.urandom(numbytes)
        self.draws += 1
        return hashlib.shake_128(self.seed + self.draws.to_bytes(8, "big")).digest(numbytes)

    def xCurrentTimeInt64(self) -> int:
        return 0

    def xCurrentTime(self) -> float:
        return 0.0

    def xSleep(self, microseconds: int) -> int:
        return microseconds

    def xGetLastError(self) -> tuple[int, str | None]:
        return errno.EIO, None


@cache
def install_vfs() -> _Vfs:
    """Register the VFS with SQLite, once per process, and return it."""
    return _Vfs()


def seed_sqlite_randomness(seed: int) -> None:
    """Derive all randomness inside SQLite from `seed`.

    Call this at the start of each simulated run, not at each start of a node: with equal salts a
    restarted node could accept frames of a lost log.
    """
    vfs = install_vfs()
    vfs.seed = seed.to_bytes(16, "big", signed=True)
    vfs.draws = 0
    apsw.randomness(0)
