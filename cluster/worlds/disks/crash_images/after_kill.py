"""Joins two recordings of file operations: that of a run up to a kill, and that of the second run
which started on the files that the kill left. Pure.

A kill makes nothing durable. So a power loss in the second run can still take what the first has
left un-synced, although the second has read it.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from reprise.cluster.worlds.disks.crash_images.old_files import old_files_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.recorded_operations import HOLE, ROOT, FileOperation, FolderEntry

_APART = 1 << 48
"""Added to the numbers of the second run's new files, and to the positions of its data."""


def after_kill(first: ReplayedDisk, point: int, second: ReplayedDisk) -> ReplayedDisk:
    """Return the disk of `first` until a kill at `point`, and then of `second`, which was recorded
    on the image of that kill.
    """
    first.seek(point)
    second.seek(second.recording.start)
    same = dict(_same_files(second, first, (ROOT, ROOT)))
    stacks = len(first.recording.stacks)

    def number(file: int) -> int:
        return same.get(file, file and file + _APART)

    def entry(old: FolderEntry) -> FolderEntry:
        return number(old[0]), old[1]

    def moved(operation: FileOperation) -> FileOperation:
        return replace(
            operation,
            file=number(operation.file),
            entry=entry(operation.entry),
            old_entry=entry(operation.old_entry),
            data_at=HOLE if operation.data_at == HOLE else operation.data_at + _APART,
            stack=operation.stack + stacks,
        )

    def read(size: int, at: int) -> bytes:
        return first.read(size, at) if at < _APART else second.read(size, at - _APART)

    killed = [*first.operations[:point], *(FileOperation("close", file) for file in first.contents)]
    recording = replace(
        first.recording,
        operations=[*killed, *map(moved, second.operations[second.recording.start :])],
        stacks=[*first.recording.stacks, *second.recording.stacks],
        resumed_at=len(killed),
    )
    old = old_files_of(recording, first.old.shared.read) if first.old else None
    return ReplayedDisk(recording, read, ext4=first.ext4, zeros=first.zeros, old=old)


def _same_files(
    first_disk: ReplayedDisk, second_disk: ReplayedDisk, numbers: tuple[int, int]
) -> Iterator[tuple[int, int]]:
    """Yield the `numbers` of a file or folder on two equal disks, and those of all below it."""
    yield numbers
    others = second_disk.names_in(numbers[1])
    for name, file in first_disk.names_in(numbers[0]).items():
        yield from _same_files(first_disk, second_disk, (file, others[name]))
