"""One lock on the user's checkout for nights, guards and bisections: the build of one would replace
the program that another is testing.

The lock is on the folder ``.git``, and the kernel releases it when the process ends.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.git import GitFailed, git_text


@contextmanager
def using_checkout(folder: Path, notice: Say, *, builds: bool) -> Iterator[None]:
    """Wait for the lock of the checkout around `folder`, and hold it.

    A command that `builds` has it alone, and the others share it.
    """
    locked = folder
    with suppress(GitFailed):
        locked = Path(git_text(folder, "rev-parse", "--absolute-git-dir"))
    kind = fcntl.LOCK_EX if builds else fcntl.LOCK_SH
    descriptor = os.open(locked, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
        except BlockingIOError:
            notice(
                f"waiting for another night, guard or bisection in {folder.resolve()}; "
                "to run both at once, use a second checkout"
            )
            fcntl.flock(descriptor, kind)
        yield
    finally:
        os.close(descriptor)
