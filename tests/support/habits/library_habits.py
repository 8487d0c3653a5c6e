"""Habits of public Raft libraries. habits.toml names the source of each."""

import errno
import mmap
import os
import shutil
import socket
import threading
import time
from contextlib import suppress
from pathlib import Path

from file_habits import SPACE_BYTES, Files, Preallocated, SymbolicLinks, sync_path
from files import append_records, line_of
from process import halt
from server import Server

SEGMENT_BYTES = 2048
BLOCK_BYTES = 4096


class SnapshotFolders(SymbolicLinks):
    """A snapshot is a folder with the time in its name, built under another name. Two are kept."""

    def store_snapshot(self, records):
        folder = Path(f"state-{records[0]['term']}-{records[0]['index']}-{time.time_ns()}")
        building = folder.with_suffix(".tmp")
        building.mkdir()
        self.replace(building / "data", records)
        self.replace(building / "meta", [records[0]["members"]])
        building.rename(folder)
        sync_path(".")
        return folder / "data"

    def remove_older(self, target):
        others = set(Path().glob("state-*")) - {target.parent}
        for folder in sorted(others, key=lambda path: int(path.name.split("-")[2]))[:-1]:
            shutil.rmtree(folder)


class ReplaysLog(Server):
    """The state machine is only in memory, so a start has old data until a leader commits."""

    def store_changes(self, index, changes):
        pass


class TruncatesInPlace(Files):
    """A torn or contradicted end of the log is cut off; a start does not write the log again."""

    def _replaced(self, name, records):
        kept = b"".join(map(line_of, records))
        if name != "log" or not self.written(name).startswith(kept):
            return super()._replaced(name, records)
        path = self.path_of(name)
        descriptor = os.open(path, os.O_WRONLY)
        os.ftruncate(descriptor, len(kept))
        os.lseek(descriptor, 0, os.SEEK_END)
        os.fsync(descriptor)
        sync_path(path.parent)  # a kill may have come between its rename and that sync
        return descriptor


class SpareFile(Preallocated):
    """A thread allocates the next file of the log ahead of time, and a rename puts it to use."""

    def _replaced(self, name, records):
        if name != "log":
            return super()._replaced(name, records)
        path = self.path_of(name)
        spare = path.with_name("spare.tmp")
        descriptor = self._take(spare)
        append_records(descriptor, records)
        os.fsync(descriptor)
        spare.rename(path)
        sync_path(path.parent)
        self.allocated = []
        self.allocating = threading.Thread(target=self._allocate, args=[spare])
        self.allocating.start()
        return descriptor

    def _take(self, spare):
        if hasattr(self, "allocating"):
            self.allocating.join()
            if self.allocated:
                return self.allocated[0]
        return os.open(spare, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)

    def _allocate(self, spare):
        with suppress(OSError):  # then `_take` makes the file
            descriptor = os.open(spare, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
            os.posix_fallocate(descriptor, 0, SPACE_BYTES)
            self.allocated.append(descriptor)


class Segments(Files):
    """The log goes on in a new file when one is full. Its first record names the later files."""

    def _paths(self):
        first = self.path_of("log")
        found = super().read("log")
        later = first.parent.glob(f"segment-{found[0]}-*") if found else []
        return [first, *sorted(later)]

    def written(self, name):
        if name != "log":
            return super().written(name)
        return b"".join(path.read_bytes() for path in self._paths() if path.exists())

    def read(self, name):
        read = super().read
        if name != "log":
            return read(name)
        return [record for path in self._paths() for record in read(path)][1:]

    def begin(self, name, records):
        if name != "log":
            super().begin(name, records)
            return
        self.series, self.count = os.urandom(4).hex(), 0
        super().begin(name, [self.series, *records])
        for older in self.path_of(name).parent.glob("segment-*"):
            older.unlink()

    def append(self, name, records):
        if name == "log" and os.lseek(self.open_files[name], 0, os.SEEK_CUR) > SEGMENT_BYTES:
            self.sync(name)
            os.close(self.open_files[name])
            self.count += 1
            path = self.path_of(name).with_name(f"segment-{self.series}-{self.count:08}")
            self.open_files[name] = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
            sync_path(path.parent)
        super().append(name, records)


class AlternatingFiles(Files):
    """The vote and the epoch each have two files, which are overwritten in turns, with O_SYNC."""

    NAMES = ("vote", "epoch")

    def _newest(self, name):
        found = super().read(f"{name}0") + super().read(f"{name}1")
        return max(found, key=lambda snapshot: snapshot[0], default=[0, []])

    def read(self, name):
        return self._newest(name)[1] if name in self.NAMES else super().read(name)

    def replace(self, name, records):
        if name not in self.NAMES:
            super().replace(name, records)
            return
        version = self._newest(name)[0] + 1
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_SYNC
        descriptor = os.open(f"{name}{version % 2}", flags, 0o644)
        append_records(descriptor, [[version, records]])
        os.close(descriptor)
        sync_path(".")


class SyncedWrites(Files):
    """The log is opened with O_DSYNC, and gets no fsync."""

    def begin(self, name, records):
        super().begin(name, records)
        if name == "log":
            end = os.lseek(self.open_files[name], 0, os.SEEK_CUR)
            os.close(self.open_files[name])
            self.open_files[name] = os.open(self.path_of(name), os.O_WRONLY | os.O_DSYNC)
            os.lseek(self.open_files[name], end, os.SEEK_SET)

    def sync(self, _name):
        pass


class ProbesDisk(Server):
    """Each start tries O_DIRECT on a file with a random name, which it has already removed."""

    def begin_epoch(self):
        probe = Path(f".probe-{os.urandom(3).hex()}")
        try:
            descriptor = os.open(probe, os.O_WRONLY | os.O_CREAT | os.O_DIRECT, 0o600)
            probe.unlink()
            os.posix_fallocate(descriptor, 0, BLOCK_BYTES)
            os.write(descriptor, mmap.mmap(-1, BLOCK_BYTES))
            os.close(descriptor)
        except OSError as error:
            if error.errno != errno.EINVAL:  # the disk has no direct writes
                raise
        super().begin_epoch()


class BoundToHost(Server):
    """The data folder notes the name and the address of its host, and refuses any other."""

    def begin_epoch(self):
        own = [socket.gethostname(), self.settings.addresses[self.name]]
        noted = self.first_record("host", None)
        if noted is None:
            self.folder.replace("host", [own])
        elif noted != own:
            halt(f"this data folder belongs to {noted}, not to {own}")
        super().begin_epoch()
