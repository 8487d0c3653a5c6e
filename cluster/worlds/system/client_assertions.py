"""Provides the file to which client programs write their assertions (with an SDK of Antithesis),
and reads it afterwards. It is for runs in real time; the simulator has its own.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from pathlib import Path

from reprise.cluster.worlds.assertion_writes import MOUNTED_FILE, AssertionWrite, take_record
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing


class ClientAssertions:
    """The file is on a FUSE disk, as those of nodes are; a run without client programs mounts none.

    A harness that drives hosts over SSH may lack FUSE. Then each program gets a plain file.
    """

    def __init__(self, folder: Path) -> None:
        """`folder` is made when it is needed, and removed by `close`."""
        self._folder = folder.absolute()
        self._disk: PowerDisk | None = None
        self._plain: list[Path] = []

    def file(self) -> Path:
        """Return the file for a program that is about to start."""
        if self._disk is None and not self._plain:
            self._folder.mkdir(exist_ok=True)
            self._disk = PowerDisk(self._folder / "source", self._folder / "mount")
            try:
                self._disk.start()
            except (WorldMissing, WorldFailed):
                self._disk = None
        if self._disk is not None:
            return self._disk.mount / MOUNTED_FILE
        self._plain.append(self._folder / f"{len(self._plain)}.jsonl")
        return self._plain[-1]

    def writes(self) -> Iterator[AssertionWrite]:
        """Yield what the programs wrote; they must have ended."""
        if self._disk is not None:
            yield from take_record(self._disk.source)
        for number, path in enumerate(self._plain):
            if path.exists():
                yield AssertionWrite(time.monotonic_ns(), number, path.read_bytes())

    def close(self) -> None:
        """Unmount the disk and remove the files."""
        if self._disk is not None:
            self._disk.close()
        if self._disk is not None or self._plain:
            shutil.rmtree(self._folder)
        self._disk, self._plain = None, []
