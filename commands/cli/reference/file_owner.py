"""The owner of a file that a command run as root writes for a node of another user."""

from __future__ import annotations

import os
from pathlib import Path


def take_owner(new: Path, old: Path) -> None:
    """Give the file `new` the owner of `old`, or of its folder if there is no such file.

    Otherwise a node of another user could not read what root has written. Other users than root
    cannot give files away, and need not.
    """
    if os.geteuid() == 0:
        owner = (old if old.exists() else old.parent).stat()
        os.chown(new, owner.st_uid, owner.st_gid, follow_symlinks=False)
