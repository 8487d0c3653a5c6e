"""Reads the source of the Python script that a traceback in a node's log names. The source shows
whether the script has caught that exception.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.worlds.images.given_files import GivenFiles

_BYTES_MAX: Final = 1 << 20


def source_of_script(file: str, container: Container | None = None, image_root: str = "") -> str:
    """Return the text of `file`; ``""`` if it is not on this machine.

    The file of a `container` is in one of its mounts, or in its image, unpacked at `image_root`.
    """
    try:
        if container:
            file = GivenFiles(container, image_root).host_path_of(file)
        path = Path(file)
        # A log can name anything, such as a pipe.
        is_script = path.is_file() and path.stat().st_size <= _BYTES_MAX
        return path.read_text(encoding="utf-8-sig", errors="replace") if is_script else ""
    except (OSError, ValueError):
        return ""
