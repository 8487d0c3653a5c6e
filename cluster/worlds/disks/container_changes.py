"""Compares what a container has changed in its own file system, outside the node's disk, at two
times of a run. Pure.

The recording of a run's file operations does not see these files. So a *crash state*, the files
that a crash could have left, gets them as they were when the load began. That is right only if
nothing that counts has changed since.
"""

from __future__ import annotations

import msgspec

from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.file_roles import SAMPLE_BYTES, is_diagnostic, is_named_as_scratch


class ContainerChanges(msgspec.Struct, frozen=True):
    """The changed and the removed files. Each path is that in the container, without the leading
    slash.
    """

    files: CrashImage
    removed: list[str]


def not_rebuilt(first: ContainerChanges, last: ContainerChanges) -> list[str]:
    """Return the paths at which a container with the `first` changes may differ from the real one,
    which has ended with the `last`.
    """
    before, after = _entries(first.files), _entries(last.files)
    changed = {path for path, _ in before.items() ^ after.items()}
    changed -= {path for path in changed if _holds_messages(path, last.files, first.files)}
    paths = {*changed, *first.removed, *last.removed}
    return sorted(f"/{path}" for path in paths if not is_named_as_scratch(f"/{path}"))


def _entries(image: CrashImage) -> dict[str, object]:
    return {**image.links, **{path: file[2].digest for path, file in image.files.items()}}


def _holds_messages(path: str, *images: CrashImage) -> bool:
    content = next((image.files[path][2] for image in images if path in image.files), None)
    if content is None:
        return False
    pieces = content.pieces((0, min(content.size, SAMPLE_BYTES)))
    return is_diagnostic(path, b"".join(data for _, _, data in pieces))
