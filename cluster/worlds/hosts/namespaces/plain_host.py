"""`PlainHost` is a mix-in for the hosts of a run that starts on the disks which a crash in an
earlier run could have left.

Such a host gets no faults, so its disk is a plain folder. That costs much less than the FUSE disk
that simulates power losses.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterable
from pathlib import Path

from reprise.cluster.worlds.assertion_writes import MOUNTED_FILE, AssertionWrite
from reprise.cluster.worlds.hosts.namespaces.program_host import DiskCrash, ProgramHost


class PlainHost(ProgramHost):
    """Name it before the kind of host among the bases of a class."""

    @property
    def real_files(self) -> Path:
        return self.disk.mount

    def make_disk(self) -> None:
        self.disk.mount.mkdir(parents=True)
        self.disk.source.mkdir()

    def expect_assertions(self) -> Path:
        self._assertions.write_bytes(b"")
        self._assertions.chmod(0o666)
        return super().expect_assertions() if self.files else self.folder / self._assertions.name

    def assertion_writes(self) -> Iterable[AssertionWrite]:
        text = self._assertions.read_bytes()
        return [AssertionWrite(time.monotonic_ns(), 0, text)] if text else []

    def assertions_so_far(self) -> Iterable[AssertionWrite]:
        return self.assertion_writes()

    async def disk_differences(self) -> list[str]:
        """Return none: this is a disk of the machine."""
        return []

    async def settle(self) -> None:
        """Do nothing: this disk loses nothing."""

    async def begin_first_start(self) -> None:
        """Do nothing, as in `settle`."""

    async def end_first_start(self, *, is_trusted: bool) -> None:
        """Do nothing, as in `settle`."""

    def arm(self, crash: DiskCrash | None) -> None:
        """Only disarm, as a repair does."""
        assert crash is None, "a crash needs a mounted disk"

    def close(self) -> None:
        super().close()
        if self.files and self.disk.source.exists():
            self._assertions.unlink(missing_ok=True)
            self.files.remove_unchanged()
        shutil.rmtree(self.disk.source, ignore_errors=True)

    @property
    def _assertions(self) -> Path:
        """A container sees only its disk. Another program may refuse a strange file there."""
        if self.files:
            return self.disk.mount / MOUNTED_FILE
        return self.log.with_name("assertions.jsonl")
