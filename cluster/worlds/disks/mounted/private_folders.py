"""The private folder of each FUSE disk, which has the daemon's control socket and its errors.

The daemon removes such folders too. They have a module of their own so that it need not import the
harness's side, which would take a quarter of its start.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from pathlib import Path

from reprise.cluster.worlds.linux.cleanup import runtime_directory, start_ticks

_PREFIX = "disk-"
"""The process id and the start time of the harness follow."""


def new_private_folder() -> Path:
    """Make a folder that belongs to this process."""
    prefix = f"{_PREFIX}{os.getpid()}.{start_ticks(os.getpid())}-"
    return Path(tempfile.mkdtemp(prefix=prefix, dir=runtime_directory()))


def remove_stale() -> list[str]:
    """Remove the private folders of disks whose harness is dead; return them."""
    stale = []
    for folder in sorted(runtime_directory().glob(f"{_PREFIX}*.*-*")):
        pid, _, started = folder.name.removeprefix(_PREFIX).partition("-")[0].partition(".")
        if start_ticks(int(pid)) != int(started):
            shutil.rmtree(folder, ignore_errors=True)
            stale.append(str(folder))
    return stale
