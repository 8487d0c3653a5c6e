"""Copy, pack and keep the files of nodes without their holes: databases reserve far more than they
write.
"""

from __future__ import annotations

import ctypes
import errno
import os
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from reprise.cluster.worlds.file_tree import entries_below, files_below

_BLOCK_BYTES = 1 << 16
_ZEROS = bytes(_BLOCK_BYTES)
_LARGE_BYTES = 1 << 20
"""Smaller files are packed and kept as they are."""
_PUNCH_HOLE = 0x03
"""FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, see fallocate(2)."""


def data_blocks(descriptor: int) -> Iterator[tuple[int, bytes]]:
    """Yield the blocks of a file that are not all zeros, with their offsets."""
    offset = 0
    while True:
        try:
            offset = os.lseek(descriptor, offset, os.SEEK_DATA)
        except OSError as error:
            if error.errno == errno.ENXIO:
                return
            raise
        block = os.pread(descriptor, _BLOCK_BYTES, offset)
        if not block:
            return
        if not _ZEROS.startswith(block):
            yield offset, block
        offset += len(block)


def copy_file(source: str | Path, target: str | Path) -> None:
    """Copy a file, link, socket or named pipe with what `shutil.copy2` keeps; blocks of zeros
    become holes.
    """
    mode = os.lstat(source).st_mode
    if stat.S_ISSOCK(mode) or stat.S_ISFIFO(mode):  # they have only a name
        Path(target).unlink(missing_ok=True)
        os.mknod(target, mode)
        shutil.copystat(source, target)
        return
    if not stat.S_ISREG(mode):
        shutil.copy2(source, target, follow_symlinks=False)
        return
    with Path(source).open("rb") as old, Path(target).open("wb") as new:
        for offset, block in data_blocks(old.fileno()):
            new.seek(offset)
            new.write(block)
        new.truncate(os.fstat(old.fileno()).st_size)
    shutil.copystat(source, target)


def pack(directory: Path, packed: Path) -> None:
    """Write `directory` as a compressed tar file, from which `tarfile` extracts the holes
    as holes.
    """
    with tarfile.open(packed, "w:gz", compresslevel=1, format=tarfile.PAX_FORMAT) as tar:
        for path, found in [(directory, directory.lstat()), *entries_below(directory)]:
            name = str(path.relative_to(directory))
            if not stat.S_ISREG(found.st_mode) or found.st_size < _LARGE_BYTES:
                tar.add(path, name, recursive=False)
            elif (entry := tar.gettarinfo(path, name)).islnk():
                tar.addfile(entry)
            else:
                _add_sparse(tar, entry, path, packed.parent)


def _add_sparse(tar: tarfile.TarFile, entry: tarfile.TarInfo, path: Path, scratch: Path) -> None:
    """Add a file in GNU tar's sparse format 0.1, which `tarfile` reads but does not write."""
    with path.open("rb") as file, tempfile.TemporaryFile(dir=scratch) as content:
        ranges = [
            f"{offset},{content.write(block)}" for offset, block in data_blocks(file.fileno())
        ]
        entry.pax_headers = {
            "GNU.sparse.size": str(entry.size),
            "GNU.sparse.numblocks": str(len(ranges) + 1),
            "GNU.sparse.map": ",".join([*ranges, f"{entry.size},0"]),
        }
        entry.size = content.tell()
        content.seek(0)
        tar.addfile(entry, content)


def dig_holes(directory: Path) -> None:
    """Free the space of zeros in the large files below `directory`, where that is possible."""
    for path, found in files_below(directory):
        if found.st_size >= _LARGE_BYTES:
            with suppress(OSError):
                _dig(path, found)


def _dig(path: Path, found: os.stat_result) -> None:
    library = ctypes.CDLL(None)
    fallocate = getattr(library, "fallocate64", None) or getattr(library, "fallocate", None)
    if fallocate is None:  # not Linux
        return
    with path.open("r+b") as file:
        used = [(offset, offset + len(block)) for offset, block in data_blocks(file.fileno())]
        begin = 0
        for end, next_begin in [*used, (found.st_size, 0)]:
            if end > begin:
                span = ctypes.c_int64(begin), ctypes.c_int64(end - begin)
                fallocate(file.fileno(), _PUNCH_HOLE, *span)
            begin = next_begin
    os.utime(path, ns=(found.st_atime_ns, found.st_mtime_ns))
