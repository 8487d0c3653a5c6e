"""Read and atomically replace the *sidecar* ``keys.json``: the file beside a node's store with its
wrapped encryption keys, which the node needs before it can open the store.

Each step of a replacement is a crash point, at which a test can kill the node.
"""

from collections.abc import Callable
from contextlib import closing, suppress
from typing import Final

from reprise.cluster.reference.encryption.errors import UnsupportedFilesystem
from reprise.cluster.reference.encryption.sidecar import (
    SIDECAR_NAME,
    Sidecar,
    decode_sidecar,
    encode_sidecar,
)
from reprise.cluster.reference.storage.disk import Disk

_TEMPORARY: Final = f"{SIDECAR_NAME}.tmp"
_OWNER_ONLY: Final = 0o600


def read_sidecar(disk: Disk) -> Sidecar | None:
    """Return the sidecar, or None if there is none. Raise SidecarError or OSError.

    An unfinished file is never read: nothing refers to its keys.
    """
    try:
        file = disk.open(SIDECAR_NAME)
    except FileNotFoundError:
        return None
    with closing(file):
        return decode_sidecar(file.read(0, file.size()))


def write_sidecar(
    disk: Disk, sidecar: Sidecar, reach: Callable[[str], None] = lambda _step: None
) -> None:
    """Replace the sidecar durably. Raise SidecarError before anything is written, or OSError.

    `reach` is called after each step, as a crash point: ``tmp_created``, ``partial``, ``written``,
    ``fsynced``, ``renamed`` and ``dirsynced``.
    Raise UnsupportedFilesystem if the directory cannot be fsynced: the new content is visible then,
    and a power loss may bring the old one back.
    """
    content = encode_sidecar(sidecar)
    with suppress(FileNotFoundError):
        disk.unlink(_TEMPORARY)
    try:
        with closing(disk.open(_TEMPORARY, create=True, exclusive=True, mode=_OWNER_ONLY)) as file:
            reach("tmp_created")
            half = len(content) // 2
            file.write(0, content[:half])
            reach("partial")
            file.write(half, content[half:])
            reach("written")
            file.fsync()
            reach("fsynced")
        disk.rename(_TEMPORARY, SIDECAR_NAME)
        reach("renamed")
    except OSError:
        with suppress(OSError):
            disk.unlink(_TEMPORARY)
        raise
    try:
        disk.fsync_dir("")
    except OSError as error:
        raise UnsupportedFilesystem(
            f"the folder of {SIDECAR_NAME} cannot be fsynced: {error}"
        ) from error
    reach("dirsynced")
