"""Gives the control socket of a FUSE disk's daemon a short path to bind and to connect, because the
kernel accepts at most 107 bytes for a Unix socket.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def short_name(path: Path) -> Iterator[str]:
    """Give a short name of `path`, valid in this block: it uses a descriptor of the folder."""
    folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{folder}/{path.name}"
    finally:
        os.close(folder)
