"""Replace a file so that readers, and the machine after a power loss, see all of it or none."""

import errno
import glob
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path


def write_atomically(path: Path, content: bytes, mode: int = 0o666) -> None:
    """Let `content` be that of `path`; see `replacing`."""
    with replacing(path, mode) as draft:
        draft.write_bytes(content)


@contextmanager
def replacing(path: Path, mode: int = 0o666) -> Iterator[Path]:
    """Yield an empty file to write, which takes the place of `path` unless an exception is raised.

    The file has at most the rights in `mode`. It is on the disk, under its name, when the
    block ends.
    """
    _remove_drafts_of_dead_writers(path)
    draft = path.with_name(f".{path.name}.{os.getpid()}.part")
    try:
        draft.unlink(missing_ok=True)
        draft.touch(mode)
        yield draft
        _sync(draft)
        draft.replace(path)
    except BaseException:
        draft.unlink(missing_ok=True)
        raise
    _sync(path.parent)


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


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some shared folders of virtual machines cannot sync
            raise
    finally:
        os.close(descriptor)
