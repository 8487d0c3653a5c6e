"""What a node keeps beside its data."""

import fcntl
import mmap
import os
import socket
from pathlib import Path

from process import halt
from server import Server

OWN_FOLDER = Path(os.environ["OWN_FOLDER"])


class MappedLock(Server):
    """A mapped file holds no data, and each start resets it, like LMDB's lock.mdb."""

    def begin_epoch(self):
        descriptor = os.open("lock.mdb", os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o644)
        os.ftruncate(descriptor, 4096)
        self.readers = mmap.mmap(descriptor, 4096)
        self.readers[:8] = os.urandom(8)
        super().begin_epoch()

    def apply_next(self):
        self.readers[8:16] = self.applied.to_bytes(8, "big")
        return super().apply_next()


class Locks(Server):
    """The data folder has a lock file, a file with the process id and a Unix socket."""

    def begin_epoch(self):
        self.lock = os.open("LOCK", os.O_RDWR | os.O_CREAT, 0o644)
        fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        Path("pid").write_text(str(os.getpid()))
        Path("admin.sock").unlink(missing_ok=True)
        self.admin = socket.socket(socket.AF_UNIX)
        self.admin.bind("admin.sock")
        super().begin_epoch()


class RewrittenConfig(Server):
    """Each start and each change of members rewrites the configuration, which is not on the disk.

    It is stored first, so no crash leaves it older than the data.
    """

    def begin_epoch(self):
        self.config_version = int((OWN_FOLDER / "node.conf").read_text().split()[0])
        if self.config_version < self.first_record("config-version", 0):
            halt("the configuration is older than the data")
        self.rewrite_config()
        super().begin_epoch()

    def find_members(self):
        before = getattr(self, "members", None)
        super().find_members()
        if before not in (None, self.members):
            self.rewrite_config()

    def rewrite_config(self):
        self.config_version += 1
        new = OWN_FOLDER / "node.conf.new"
        with new.open("w") as file:
            file.write(f"{self.config_version}\n" + "setting=1\n" * 20)
            file.flush()
            os.fsync(file.fileno())
        new.rename(OWN_FOLDER / "node.conf")
        self.folder.replace("config-version", [self.config_version])


class AnotherUser(Server):
    """It runs as nobody, and refuses prepared keys that have another owner or mode."""

    def begin_epoch(self):
        if os.getuid() == 0:
            halt("this program does not run as root")
        for path in (OWN_FOLDER / "node.key", Path("disk.key")):
            found = path.stat()
            if found.st_uid != os.getuid() or found.st_mode & 0o077:
                halt(f"{path.name} must belong to this user alone")
        super().begin_epoch()
