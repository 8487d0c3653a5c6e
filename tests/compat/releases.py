"""The archives of what earlier releases have stored. A release is named by its commit.

An archive is a project after some commands of its release: the user's files, and their ``store``.
"""

import tarfile
from hashlib import sha256
from pathlib import Path

from reprise.cluster.worlds.linux.archives import unpack

HERE = Path(__file__).parent


def unpacked(name, folder):
    """Unpack the archive `name` into `folder`, and return its store."""
    with tarfile.open(HERE / f"{name}.tar.gz") as archive:
        unpack(archive, folder)
    return folder / "store"


def unpacked_store(release, folder):
    """Unpack the files of `release` into `folder`, and return its store."""
    return unpacked(f"store_{release}", folder)


def only(folder):
    (entry,) = folder.iterdir()
    return entry


def hashes(folder):
    """Return the hash of each file below `folder`, apart from Python's caches."""
    files = (path for path in folder.rglob("*") if path.is_file() and not path.is_symlink())
    return {
        str(file.relative_to(folder)): sha256(file.read_bytes()).hexdigest()
        for file in files
        if "__pycache__" not in file.parts
    }
