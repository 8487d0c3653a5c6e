"""Write files so that readers, and the machine after a power loss, see all of a change or none."""

import errno
import glob
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path


def write_atomically(
    path: Path, content: bytes, mode: int = 0o666, *, is_synced: bool = True
) -> None:
    """Let `content` be that of `path`; see `replacing`."""
    with replacing(path, mode, is_synced=is_synced) as draft:
        draft.write_bytes(content)


@contextmanager
def replacing(path: Path, mode: int = 0o666, *, is_synced: bool = True) -> Iterator[Path]:
    """Yield an empty file to write, which takes the place of `path` unless an exception is raised.

    The file has at most the rights in `mode`. If it `is_synced`, it is on the disk, under its name,
    when the block ends. Otherwise a power loss may leave it empty, until `sync_tree`.
    """
    _remove_drafts_of_dead_writers(path)
    draft = path.with_name(f".{path.name}.{os.getpid()}.part")
    try:
        draft.unlink(missing_ok=True)
        draft.touch(mode)
        yield draft
        if is_synced:
            sync(draft)
        draft.replace(path)
    except BaseException:
        draft.unlink(missing_ok=True)
        raise
    if is_synced:
        sync(path.parent)


def append_whole(path: Path, content: bytes, *, is_synced: bool = True) -> None:
    """Add `content` to a file. If that fails, as on a full disk, no part of it stays."""
    size = path.stat().st_size
    try:
        with path.open("ab") as file:
            file.write(content)
        if is_synced:
            sync(path)
    except OSError:
        os.truncate(path, size)
        raise


def make_folders(folder: Path) -> None:
    """Create `folder` and those above it, as far as they are missing, and put them on the disk."""
    if not folder.is_dir():
        folder.mkdir(parents=True, exist_ok=True)
        sync_tree(folder)


def sync_tree(folder: Path) -> None:
    """Put all files and folders in `folder` on the disk, and the names that lead to it.

    What this user may not read is left out: no later reader of that user relies on it.
    """
    below = [Path(top, name) for top, *names in os.walk(folder) for name in chain(*names)]
    real = folder.resolve()
    device = real.stat().st_dev
    for path in (*below, real, *real.parents):
        with suppress(PermissionError, FileNotFoundError):
            found = path.lstat()
            is_own_folder = stat.S_ISDIR(found.st_mode) and found.st_dev == device
            if stat.S_ISREG(found.st_mode) or is_own_folder:
                sync(path)


def _remove_drafts_of_dead_writers(path: Path) -> None:
    """Remove what a process has left that was killed while it replaced `path`."""
    for draft in path.parent.glob(f".{glob.escape(path.name)}.*.part"):
        writer = draft.name.removeprefix(f".{path.name}.").removesuffix(".part")
        if writer.isdecimal() and not _is_alive(int(writer)):
            with suppress(OSError):  # it may belong to another user
                draft.unlink()


def _is_alive(process_id: int) -> bool:
    try:
        os.kill(process_id, 0)
    except ProcessLookupError:
        return False
    except (PermissionError, OverflowError):  # another user's process, or no draft of ours
        pass
    return True


def sync(path: Path) -> None:
    """Put the content of a file, or the names in a folder, on the disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some shared folders of virtual machines cannot sync
            raise
    finally:
        os.close(descriptor)
