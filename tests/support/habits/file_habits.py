"""How a node keeps its log, its snapshot and its state."""

import json
import mmap
import os
import shutil
from pathlib import Path

from files import Folder, line_of
from process import halt
from server import Server

SPACE_BYTES = 1 << 18


def sync_path(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


class Files(Folder):
    """The example's folder, in which a habit can move a file."""

    def path_of(self, name):
        return Path(name)

    def written(self, name):
        """Return the bytes of a file, without space that was set aside."""
        path = self.path_of(name)
        return path.read_bytes() if path.exists() else b""

    def read(self, name):
        return super().read(self.path_of(name))

    def _replaced(self, name, records):
        path = self.path_of(name)
        descriptor = super()._replaced(path, records)
        if path.parent != Path():
            sync_path(path.parent)
        return descriptor


class SecondFolder(Files):
    """The log is in a second folder on the disk, which a relative link names."""

    second = Path("second")

    def __init__(self, path):
        super().__init__(path)
        if not Path("wal").is_symlink():
            # What is there belongs to a disk that was wiped.
            shutil.rmtree(self.second, ignore_errors=True)
            self.second.mkdir()
            sync_path(self.second.parent)
            Path("wal").symlink_to(self.second)
            sync_path(".")

    def path_of(self, name):
        return Path("wal/log") if name == "log" else super().path_of(name)


class SecondDisk(SecondFolder):
    """The log is in a folder that is not on the node's disk."""

    second = Path(os.environ["OWN_FOLDER"], "second")


class SymbolicLinks(Files):
    """A symbolic link names the newest snapshot, and a rename replaces that link."""

    def replace(self, name, records):
        if name != "snapshot":
            super().replace(name, records)
            return
        target = self.store_snapshot(records)
        link = Path("snapshot.new")
        link.unlink(missing_ok=True)
        link.symlink_to(target)
        link.rename(name)
        sync_path(".")
        self.remove_older(target)

    def store_snapshot(self, records):
        target = f"state-{records[0]['index']}"
        self.replace(target, records)
        return Path(target)

    def remove_older(self, target):
        for older in set(Path().glob("state-*")) - {target}:
            older.unlink()


class HardLinks(Server):
    """Each snapshot gets a hard link in a new folder, and a start checks that it is one."""

    def take_snapshot(self):
        before = self.snapshot_index
        super().take_snapshot()
        if self.snapshot_index == before:
            return
        older = list(Path().glob("checkpoint-*"))
        building = Path("building")
        shutil.rmtree(building, ignore_errors=True)
        building.mkdir()
        os.link(Path("snapshot").resolve(), building / "snapshot")
        sync_path(building)
        building.rename(f"checkpoint-{self.snapshot_index}")
        sync_path(".")
        for folder in older:
            shutil.rmtree(folder)

    def recover_snapshot(self):
        super().recover_snapshot()
        own = Path(f"checkpoint-{self.snapshot_index}")
        if (
            own.exists()
            and Path("snapshot").exists()
            and not (own / "snapshot").samefile("snapshot")
        ):
            halt("the checkpoint is no link of the snapshot")


class SpaceAhead(Files):
    """A log that ends in zeros, which are no damage if they follow a whole record."""

    def written(self, name):
        data = super().written(name)
        records = data.rstrip(b"\0")
        return records if name == "log" and records.endswith(b"\n") else data


class Preallocated(SpaceAhead):
    """The log has its space before it is written, and gets only fdatasync."""

    def begin(self, name, records):
        super().begin(name, records)
        if name == "log":
            os.posix_fallocate(self.open_files[name], 0, SPACE_BYTES)
            os.fsync(self.open_files[name])

    def sync(self, name):
        os.fdatasync(self.open_files[name])


class MappedLog(SpaceAhead):
    """The log is written through memory, and synced with msync."""

    memory = None

    def begin(self, name, records):
        super().begin(name, records)
        if name == "log":
            self._map(os.fstat(self.open_files[name]).st_size, 0)

    def append(self, name, records):
        if name != "log":
            super().append(name, records)
            return
        data = b"".join(map(line_of, records))
        if self.memory.tell() + len(data) > len(self.memory):
            self._map(self.memory.tell(), len(data))
        self.memory.write(data)

    def sync(self, _name):
        self.memory.flush()

    def _map(self, end, needed):
        if self.memory is not None:
            self.memory.close()
        with self.path_of("log").open("r+b") as file:
            file.truncate(end + needed + SPACE_BYTES)
            os.fsync(file.fileno())
            self.memory = mmap.mmap(file.fileno(), 0)
        self.memory.seek(end)


class SqliteWal(Files):
    """The vote and the state machine are in SQLite, in WAL mode, which maps its file -shm."""

    TABLES = ("vote", "store")

    def __init__(self, path):
        import sqlite3  # noqa: PLC0415 - the other habits shall not pay for it

        super().__init__(path)
        self.database = sqlite3.connect("state.db")
        self.database.executescript(
            "PRAGMA journal_mode=WAL; PRAGMA wal_autocheckpoint=100;"
            "CREATE TABLE IF NOT EXISTS records (name, record)"
        )

    def read(self, name):
        if name not in self.TABLES:
            return super().read(name)
        query = "SELECT record FROM records WHERE name = ? ORDER BY rowid"
        return [json.loads(text) for (text,) in self.database.execute(query, [name])]

    def replace(self, name, records):
        if name not in self.TABLES:
            super().replace(name, records)
            return
        self.database.execute("PRAGMA synchronous=FULL")
        self.database.execute("DELETE FROM records WHERE name = ?", [name])
        self.append(name, records)
        self.database.execute("PRAGMA synchronous=NORMAL")

    def begin(self, name, records):
        if name in self.TABLES:
            self.replace(name, records)
        else:
            super().begin(name, records)

    def append(self, name, records):
        if name not in self.TABLES:
            super().append(name, records)
            return
        rows = [(name, json.dumps(record)) for record in records]
        self.database.executemany("INSERT INTO records VALUES (?, ?)", rows)
        self.database.commit()
