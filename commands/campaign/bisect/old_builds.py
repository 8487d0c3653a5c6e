"""Make sure that the user's next build replaces what a build of an old commit has left, where a
bisection had to do without an overlay.

Such a build may write to a folder that it shares with the checkout. Its output is then newer than
the user's sources, and make or cargo would keep it. So the sources get a new time. A mark in the
folder ``.git`` lets the next night do that for a bisection that was killed.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from reprise.cluster.atomic_files import write_atomically
from reprise.commands.campaign.bisect.clone import top_of, tracked_files
from reprise.harness.git import GitFailed, git_text

_MARK: Final = "reprise-has-built-old-commits"


@contextmanager
def building_without_overlay(repository: Path) -> Iterator[None]:
    """Let the block build old commits of `repository`, and outdate their output afterwards."""
    write_atomically(_mark_of(repository), b"")
    try:
        yield
    finally:
        outdate_old_builds(repository)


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
