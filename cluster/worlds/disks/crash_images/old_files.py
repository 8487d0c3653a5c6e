"""Sorts the *old files*, those that a recording begins with, by whether the recorded run touches
them. Pure.

What it never touches is the same in each crash state. So it is described once, as `SharedFiles`,
and neither the replayed disk nor its images do any work for it.
"""

from __future__ import annotations

import pickle
from collections import defaultdict
from collections.abc import Collection, Sequence
from functools import cached_property

import msgspec

from reprise.cluster.worlds.disks.crash_images.old_bytes import Extent, OldBytes, Read
from reprise.cluster.worlds.disks.extended_attributes import Extended
from reprise.cluster.worlds.disks.recorded_operations import (
    ROOT,
    FileOperation,
    FileRecording,
    FolderEntry,
)

_MAKING = ("create", "mkdir", "symlink")


class OldEntry(msgspec.Struct, gc=False):
    """A file, folder or link; `kind` is the operation that makes it."""

    number: int
    kind: str
    mode: int
    target: str
    owner: tuple[int, int] | None = None
    modified_ns: int = 0
    extended: Extended = ()
    size: int = 0
    extents: tuple[Extent, ...] = ()


class SharedFiles(msgspec.Struct, frozen=True, dict=True):
    """What all images of a recording have in common."""

    pickled: bytes
    """Its `entries`, if it has any. Each state travels to a worker and back, and only the worker
    needs them.
    """
    lasting_folders: frozenset[str]
    """The folders that keep their paths, whatever happens in them; ``""`` is the root."""
    read: Read
    mark: int
    """Tells it from those of other recordings."""

    @cached_property
    def entries(self) -> dict[str, OldEntry]:
        """By path: all that is never touched."""
        return pickle.loads(self.pickled) if self.pickled else {}  # noqa: S301 - our own


class OldFiles(msgspec.Struct, frozen=True):
    """How a `ReplayedDisk` begins."""

    shared: SharedFiles
    shared_names: dict[int, dict[str, int]]
    """Folder -> the names of `shared` in it, with their numbers."""
    replayed: list[int]
    """The operations before the start that concern the other files, but not their bytes."""
    contents: dict[int, OldBytes]
    """These bytes."""


def old_files_of(recording: FileRecording, read: Read, apart: Collection[str] = ()) -> OldFiles:
    """Return the old files of `recording`. The paths `apart` are not shared."""
    first = recording.operations[: recording.start]
    entries = _entries_of(first)
    made = [operation for operation in first if operation.kind in _MAKING]
    names = {one.entry: one.file for one in first if one.kind in (*_MAKING, "link")}
    touched, moved = _touched(recording.operations[recording.start :], names)
    for operation in first:
        if operation.kind == "link" or (operation.kind in _MAKING and operation.path in apart):
            touched |= {operation.file, operation.entry[0]}
    for operation in made:  # folders come before what is in them
        if operation.entry[0] in moved:
            moved.add(operation.file)
    touched |= moved
    for operation in reversed(made):
        if operation.file in touched:
            touched.add(operation.entry[0])
    paths = {ROOT: ""}
    shared_names: defaultdict[int, dict[str, int]] = defaultdict(dict)
    for operation in made:
        folder, name = operation.entry
        paths[operation.file] = name if folder == ROOT else f"{paths[folder]}/{name}"
        if operation.file not in touched:
            shared_names[folder][name] = operation.file
    shared = {paths[file]: entry for file, entry in entries.items() if file not in touched}
    folders = (one.file for one in made if one.kind == "mkdir" and one.file not in moved)
    lasting = frozenset(paths[file] for file in (ROOT, *folders))
    mark = hash((tuple(operation.at_ns for operation in first[-1:]), tuple(shared), lasting))
    return OldFiles(
        shared=SharedFiles(pickle.dumps(shared) if shared else b"", lasting, read, mark),
        shared_names=dict(shared_names),
        replayed=[
            index
            for index, operation in enumerate(first)
            if (operation.file in touched or not operation.file)
            and operation.kind not in ("write", "truncate")
        ],
        contents={
            file: OldBytes(entry.size, entry.extents, read)
            for file, entry in entries.items()
            if file in touched and entry.kind == "create"
        },
    )


def _touched(
    later: Sequence[FileOperation], names: dict[FolderEntry, int]
) -> tuple[set[int], set[int]]:
    """Return all that these operations concern, and those of the `names` that they take away."""
    named = [entry for operation in later for entry in (operation.entry, operation.old_entry)]
    touched = {ROOT, *(operation.file for operation in later), *(folder for folder, _ in named)}
    return touched, {names[entry] for entry in named if entry in names}


def _entries_of(first: Sequence[FileOperation]) -> dict[int, OldEntry]:
    entries: dict[int, OldEntry] = {}
    extents: defaultdict[int, list[Extent]] = defaultdict(list)
    for operation in first:
        kind, file = operation.kind, operation.file
        if kind in _MAKING:
            entries[file] = OldEntry(file, kind, operation.mode, operation.source)
        if (entry := entries.get(file)) is None:
            continue
        entry.owner = operation.owner or entry.owner
        entry.modified_ns = operation.modified_ns or entry.modified_ns
        if kind == "chmod":
            entry.mode, entry.extended = operation.mode, operation.extended
        elif kind == "truncate":
            entry.size = operation.offset
        elif kind == "write":
            _extend(extents[file], operation)
    for file, own in extents.items():
        entries[file].extents = tuple(own)
        entries[file].size = max(entries[file].size, own[-1][1])
    return entries


def _extend(extents: list[Extent], write: FileOperation) -> None:
    first, position = write.offset, write.data_at
    if extents and extents[-1][1] == first and extents[-1][2] + first - extents[-1][0] == position:
        first, _, position = extents.pop()
    extents.append((first, write.offset + write.length, position))
