"""Make sure that the user's next build replaces what a build of an old commit has left, where it
had no overlay, or has reached a server.

Its output may be newer than the user's sources, and make or cargo would keep it. Nor would they
upload today's program again. So the sources get a new time. A mark in the folder ``.git`` lets the
next night do that for a bisection that was killed.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.atomic_files import write_atomically
from reprise.commands.campaign.bisect.clone import top_of, tracked_files
from reprise.harness.git import GitFailed, git_text

_MARK: Final = "reprise-has-built-old-commits"


def note_old_build(repository: Path) -> None:
    """Leave the mark for `outdate_old_builds`."""
    if os.access((mark := _mark_of(repository)).parent, os.W_OK):  # it may be another user's
        write_atomically(mark, b"")


def outdate_old_builds(folder: Path) -> None:
    """If the repository around `folder` has the mark, make its files newer than all output."""
    with suppress(GitFailed):  # without git, nothing was bisected
        if (top := top_of(folder)) and (mark := _mark_of(top)).exists():
            now_ns = time.time_ns()
            for name in tracked_files(top):
                with suppress(FileNotFoundError):
                    os.utime(top / name, ns=(now_ns, now_ns), follow_symlinks=False)
            mark.unlink()


def _mark_of(repository: Path) -> Path:
    return repository / git_text(repository, "rev-parse", "--git-path", _MARK)
