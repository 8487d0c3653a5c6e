"""Let one night of a plan run at a time: two would share one program and one memory.

The lock is on the folder of the plan's memory, and the kernel releases it when the process ends. A
file in that folder stays only if the night had no chance to remove it.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from reprise.cluster.atomic_files import make_folders, write_atomically
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_memory import memory_folder

_RUNNING: Final = "running"


@contextmanager
def only_night(store: Path, plan: str) -> Iterator[bool]:
    """Hold the lock of `plan`, and yield whether the night before was killed or lost its machine.

    Raises UserMistake if another process holds the lock.
    """
    folder = memory_folder(store, plan)
    new_folders = [path for path in (folder, *folder.parents) if not path.exists()]
    make_folders(folder)
    with ExitStack() as stack:
        descriptor = os.open(folder, os.O_RDONLY)
        stack.callback(os.close, descriptor)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise UserMistake(
                f"another process is running the night {plan!r} in {store}; wait for it, or stop it"
            ) from None
        running = folder / _RUNNING
        was_killed = running.exists()
        try:
            write_atomically(running, b"")
            yield was_killed
        finally:
            with suppress(OSError):  # a plan that was refused leaves no empty store
                running.unlink(missing_ok=True)
                for path in new_folders:
                    path.rmdir()
