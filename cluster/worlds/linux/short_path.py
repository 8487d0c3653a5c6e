"""Gives the folder of a run's nodes a short name, because programs put Unix sockets there, and the
path of one has 107 bytes at most.

Here it is a link. Nodes get a mount in its place, so that it stays short for programs that resolve
links or ask for their working directory.
"""

from __future__ import annotations

import os
import secrets
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.linux.cleanup import outer_user
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange

_TEMPORARY = Path("/tmp")  # noqa: S108 - TMPDIR may be as deep as the store
_NEW_MOUNTS, _NEW_FOLDERS, _RECURSIVE_SLAVE = 0x20000, 0x200, 0x84000


def short_path(folder: Path, changes: ChangeLog) -> Path:
    """Return a new link to `folder`, which `changes` removes; `folder` itself if there can be none.

    The link's own folder holds nothing but such links.
    """
    links = _TEMPORARY / f"reprise-{outer_user()}-nodes"
    link = links / secrets.token_hex(4)
    try:
        links.mkdir(mode=0o755, exist_ok=True)
        found = links.lstat()
        if found.st_uid != os.getuid() or not stat.S_ISDIR(found.st_mode):
            return folder
        changes.open(HostChange("file", str(link)))
        link.symlink_to(folder)
    except OSError:
        return folder
    return link


@contextmanager
def same_path(link: Path, folder: Path) -> Iterator[Path]:
    """Let the `link` that `short_path` gave an earlier run lead to `folder`.

    Programs store absolute paths, and several runs need this one at once. So it exists only for
    the calling thread and what that starts, in a mount namespace of their own.
    """
    link.parent.mkdir(mode=0o755, exist_ok=True)
    with _own_mounts():
        entering.mount("links", str(link.parent), "tmpfs", 0)
        link.parent.chmod(0o755)  # other users may not follow a link in a sticky folder
        link.symlink_to(folder)
        yield link


@contextmanager
def _own_mounts() -> Iterator[None]:
    """The thread must return, or Docker would not see the disks that its next run mounts."""
    with Path("/proc/thread-self/ns/mnt").open("rb") as before:
        entering.call("unshare", _NEW_MOUNTS)
        try:
            entering.mount("none", "/", "", _RECURSIVE_SLAVE)
            yield
        finally:
            # The return changes the working folder, which no other thread may share meanwhile.
            folder = Path.cwd()
            entering.call("unshare", _NEW_FOLDERS)
            entering.call("setns", before.fileno(), _NEW_MOUNTS)
            os.chdir(folder)
