"""If opening a node fails at any point, nothing stays open.

Goal: the same process can try again. Method: operation number n of a real disk fails with EIO, for
every n until opening succeeds; open descriptors are counted by their targets.
"""

from __future__ import annotations

import errno
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.fatal_errors import REFUSALS
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.probe import SilentProbe
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.disk import DiskFault
from reprise.cluster.reference.storage.real_disk import RealDisk
from reprise.cluster.reference.storage.wal import LogDamaged, WriteAheadLog
from reprise.cluster.requests import CrashOrder, Reply

LATER_NS = 10_000_000_000


class Silence:
    """An outbox that nobody reads."""

    def send(self, group: int, message: Message) -> None:
        """Say nothing."""

    def complete(self, request: int, reply: Reply) -> None:
        """Answer nothing."""


class FailingFile:
    """A file of a `FailingDisk`: every operation but closing may be the one that fails."""

    def __init__(self, disk: FailingDisk, file: Any) -> None:
        self._disk = disk
        self._file = file
        self.close = file.close

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return self._disk.counted(getattr(self._file, name))


class FailingDisk:
    """A real disk whose operation number `failing` answers EIO."""

    def __init__(self, root: Path, failing: int) -> None:
        self._disk = RealDisk(root)
        self._left = failing

    def counted(self, operation: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            self._left -= 1
            if self._left == 0:
                raise DiskFault(errno.EIO, "planted", operation.__name__)
            return operation(*arguments, **options)

        return call

    def open(self, *arguments: Any, **options: Any) -> FailingFile:
        return FailingFile(self, self.counted(self._disk.open)(*arguments, **options))

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return self.counted(getattr(self._disk, name))


def unexpected(order: CrashOrder) -> None:
    """No crash point is armed here."""
    raise AssertionError(order)


def open_node(disk: Any, groups: int, **changes: Any) -> ReferenceNode:
    return ReferenceNode.open(
        NodeConfig(name="n1", peers=("n1",), groups=groups, **changes),
        disk=disk,
        parts=Components(),
        outbox=Silence(),
        crash_action=unexpected,
        sink=None,
        orders=(),
        below=lambda bound: bound // 2,
        now_ns=0,
        wall_ns=lambda: 0,
    )


def used(root: Path) -> None:
    """Leave a data directory with entries and snapshots of two groups."""
    node = open_node(RealDisk(root), 2, snapshot_threshold=1)
    node.wake(LATER_NS)
    for _ in range(8):
        node.work(LATER_NS)
    node.close()


def open_below(root: Path) -> list[str]:
    """What this process has open below `root`, the lock file included."""
    targets = []
    for link in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):  # that of the listing, or another thread has closed it
            targets.append(str(link.readlink()))
    return sorted(target for target in targets if target.startswith(f"{root}/"))


@pytest.mark.long("reference", gate=["a fresh directory", "a used one"])
@pytest.mark.slow
@pytest.mark.parametrize(
    ("prepare", "changes"),
    [
        (Path.mkdir, {}),
        (used, {}),
        (used, {"force_restore_on_start": True}),
    ],
    ids=["a fresh directory", "a used one", "a store that is rebuilt"],
)
def test_nothing_stays_open_whatever_operation_fails(tmp_path, monkeypatch, prepare, changes):
    """Two groups, every operation of opening them in turn: no file, no lock; and then the node
    opens after all.
    """
    for sync in ("fsync", "fdatasync"):  # waiting for the device shows nothing here
        monkeypatch.setattr(f"os.{sync}", lambda _: None)
    prepare(tmp_path / "prepared")
    failures = 0
    while True:
        root = tmp_path / str(failures)
        shutil.copytree(tmp_path / "prepared", root)
        try:
            node = open_node(FailingDisk(root, failures + 1), 2, **changes)
        except REFUSALS:
            assert open_below(root) == [], f"operation {failures + 1}"
            failures += 1
            continue
        assert open_below(root)
        node.abandon()
        assert open_below(root) == []
        break
    assert failures > 100


def test_a_log_that_cannot_be_understood_is_closed(tmp_path):
    """A record of a kind that this version does not know: refused in words, and nothing
    stays open.
    """
    used(tmp_path)
    log, _ = WriteAheadLog.open(RealDisk(tmp_path), "g1/wal", SilentProbe(), 1 << 20)
    log.append([(9, b"")], sync=True)
    log.close()

    with pytest.raises(LogDamaged, match="g1/wal: unknown record kind 9: a newer version wrote it"):
        open_node(RealDisk(tmp_path), 2)

    assert open_below(tmp_path) == []


def test_a_snapshot_in_progress_is_closed_with_its_node(tmp_path):
    """A node that is abandoned in the middle of a snapshot leaves no file open; the next start
    removes the rest.
    """
    node = open_node(RealDisk(tmp_path), 1, snapshot_threshold=1)
    node.wake(LATER_NS)
    for _ in range(2):  # the store is read, then the first piece is written
        node.work(LATER_NS)
    unfinished = [name for name in open_below(tmp_path) if name.endswith(".tmp")]

    node.abandon()

    assert unfinished
    assert open_below(tmp_path) == []
    open_node(RealDisk(tmp_path), 1).close()
    assert list((tmp_path / "g0" / "snap").iterdir()) == []
