"""A temporary folder that the next command removes if its own command was killed."""

import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path


@contextmanager
def swept_folder(prefix: str, content: str) -> Iterator[Path]:
    """Yield a new folder, after removing the abandoned ones with this `prefix`.

    The caller makes an entry named `content`. A live folder has its lock before it has that.
    """
    for entry in Path(tempfile.gettempdir()).glob(f"{prefix}*/{content}"):
        with suppress(OSError), locked_folder(entry.parent):
            if entry.parent.lstat().st_uid == os.getuid():
                remove_tree(entry.parent)
    with (
        tempfile.TemporaryDirectory(prefix=prefix, ignore_cleanup_errors=True) as name,
        locked_folder(Path(name)),
    ):
        Path(name).chmod(0o711)  # nodes may run as another user
        yield Path(name)


def remove_tree(top: Path) -> None:
    """Remove `top` if it exists, also with read-only folders such as those of Go's modules."""
    for parent, folders, _ in os.walk(top):
        for folder in (Path(parent, name) for name in folders):
            if not (folder.is_symlink() or os.access(folder, os.R_OK | os.W_OK | os.X_OK)):
                folder.chmod(0o700)
    with suppress(FileNotFoundError):
        shutil.rmtree(top)


@contextmanager
def locked_folder(folder: Path) -> Iterator[None]:
    """Hold the lock of `folder`. Raises BlockingIOError if another process has it."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)
