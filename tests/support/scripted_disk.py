"""Recordings that are written down by hand, and the images that crashes leave of them."""

from __future__ import annotations

from reprise.cluster.worlds.disks.crash_images.losses import CrashImage, CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.recorded_operations import (
    ROOT,
    CallStack,
    FileOperation,
    FileRecording,
)

PAGE = 4096


class Script:
    """Operations on files in one folder. Each method returns the index of its operation."""

    def __init__(self, **durable: bytes) -> None:
        self.operations: list[FileOperation] = []
        self.files: dict[str, int] = {}
        self._data = bytearray()
        for name, content in durable.items():
            self.create(name)
            self.write(name, 0, content)
        self._start = self.add("sync") + 1

    def add(self, kind, name="", data=b"", **more) -> int:
        if data:
            more |= {"data_at": len(self._data), "length": len(data)}
            self._data += data
        self.operations.append(FileOperation(kind, self.files.get(name, ROOT), name, **more))
        return len(self.operations) - 1

    def create(self, name):
        self.files[name] = ROOT + 1 + len(self.operations)
        return self.add("create", name, entry=(ROOT, name), mode=0o644)

    def write(self, name, offset, data):
        return self.add("write", name, data, offset=offset)

    def truncate(self, name, size):
        return self.add("truncate", name, offset=size)

    def rename(self, old, new):
        self.files[new] = self.files.pop(old)
        return self.add("rename", new, entry=(ROOT, new), old_entry=(ROOT, old), source=old)

    def unlink(self, name):
        index = self.add("unlink", name, entry=(ROOT, name))
        del self.files[name]
        return index

    def fsync(self, name, **more):
        return self.add("fsync" if name else "fsync_dir", name, **more)

    def print(self, line):
        return self.add("output", data=f"{line}\n".encode())

    def disk(self, *, ext4=True, zeros=True) -> ReplayedDisk:
        recording = FileRecording(
            operations=self.operations, start=self._start, data="", stacks=[CallStack()]
        )
        return ReplayedDisk(
            recording, lambda size, at: bytes(self._data[at : at + size]), ext4=ext4, zeros=zeros
        )

    def without(self, *lost, ext4=True, part=None, zeroed=()) -> dict[str, bytes]:
        """The files after a power loss at the end that takes these operations."""
        state = CrashState(len(self.operations), lost, part, power=True, zeroed=zeroed)
        return files_of(image_of(self.disk(ext4=ext4), state))


def files_of(image: CrashImage) -> dict[str, bytes]:
    """The bytes of each file."""
    return {
        path: b"".join(
            data.ljust(end - first, b"\0") for first, end, data in content.pieces((0, content.size))
        )
        for path, (_, _, content) in image.whole().files.items()
    }
