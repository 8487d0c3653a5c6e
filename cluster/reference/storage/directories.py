"""Durable creation of directories."""

from reprise.cluster.reference.storage.disk import Disk


def parent_of(path: str) -> str:
    """Return the directory of `path`; ``""`` is the root."""
    return path.rpartition("/")[0]


def make_directories(disk: Disk, path: str) -> None:
    """Create `path` and its missing parents, durably.

    Existing directories are synced too: an earlier process may have crashed between `mkdir` and
    `fsync_dir`.
    """
    made = ""
    for name in path.split("/") if path else ():
        parent, made = made, f"{made}/{name}" if made else name
        if not disk.exists(made):
            disk.mkdir(made)
        disk.fsync_dir(parent)
