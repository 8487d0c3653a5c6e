"""The ledger: which operations were recorded, and which fsync made what durable."""

from __future__ import annotations

import pytest

from reprise.cluster.reference.storage.disk import DiskFull
from reprise.cluster.reference.storage.ledger import RecordingDisk
from reprise.cluster.reference.storage.sim_disk import SimDisk


@pytest.fixture
def disk():
    return RecordingDisk(SimDisk())


def test_operations_are_recorded_in_order(disk):
    """Every change and every sync stands in the ledger once, numbered from 1; reads do not."""
    disk.mkdir("d")
    file = disk.open("d/a.tmp", create=True)
    file.write(0, b"abc")
    file.read(0, 3)
    file.truncate(1)
    file.fsync()
    disk.rename("d/a.tmp", "d/a")
    disk.fsync_dir("d")
    disk.unlink("d/a")
    disk.rmdir("d")

    assert [(r.sequence, r.operation, r.path) for r in disk.records] == [
        (1, "mkdir", "d"),
        (2, "create", "d/a.tmp"),
        (3, "write", "d/a.tmp"),
        (4, "truncate", "d/a.tmp"),
        (5, "fsync", "d/a.tmp"),
        (6, "rename", "d/a"),
        (7, "fsync_dir", "d"),
        (8, "unlink", "d/a"),
        (9, "rmdir", "d"),
    ]
    assert [(r.offset, r.length) for r in disk.records][2:4] == [(0, 3), (1, 2)]
    assert [record.operation for record in disk.records if record.source == "d/a.tmp"] == ["rename"]


def test_a_write_that_failed_half_way_is_unsynced():
    """After ENOSPC nobody knows what arrived: the ledger counts the whole piece."""
    inner = SimDisk()
    disk = RecordingDisk(inner)
    file = disk.open("a", create=True)
    disk.fsync_dir("")
    inner.faults.fill_up("a", kept_bytes=2)
    with pytest.raises(DiskFull):
        file.write(0, b"hello")

    assert disk.unsynced("") == ["a: bytes 0..5 not fsynced"]


def test_a_file_that_takes_a_name_is_another_file(disk):
    """Bytes of a replaced file say nothing about the one that took its name."""
    old = disk.open("a", create=True)
    old.write(0, b"x")
    old.fsync()
    new = disk.open("b", create=True)
    disk.rename("b", "a")
    new.write(0, b"y")

    assert "a: bytes 0..1 not fsynced" in disk.unsynced("")
