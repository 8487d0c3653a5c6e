"""A mounted disk reads and restores only what has changed in a file, and keeps its holes."""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device, DeviceFault
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.volume import Volume

SIZE = 1 << 30
MIDDLE = SIZE // 2


def write(volume: Volume, handle: int) -> None:
    volume.write("f", handle, b"x", MIDDLE)
    volume.write("f", handle, b"x", SIZE // 4 + 1)


def write_after_a_failed_fsync(volume: Volume, handle: int) -> None:
    write(volume, handle)
    volume.device.faults.append(DeviceFault("eio"))
    with pytest.raises(OSError, match="fsync failed"):
        volume.fsync("f", handle)
    volume.device.faults.clear()
    volume.write("f", handle, b"h", 0)
    volume.fsync("f", handle)


def sparse_file(folder: Path, *, ext4: bool) -> tuple[Volume, int]:
    volume = Volume(Backing(folder), LedgerRecorder(), Device(), any_sync_stores_names=ext4)
    handle = volume.create("f", os.O_RDWR, 0o644, None)
    volume.allocate("f", handle, 0, 0, SIZE)
    volume.write("f", handle, b"head", 0)
    volume.write("f", handle, b"middle", MIDDLE)
    volume.settle()
    return volume, handle


@pytest.mark.parametrize(
    "change",
    [
        write,
        write_after_a_failed_fsync,
        lambda volume, _: volume.truncate("f", 2),
        lambda volume, handle: volume.allocate("f", handle, 3, 0, SIZE),
        lambda volume, handle: volume.write("f", handle, b"x", 2 * SIZE),
    ],
    ids=["write", "failed fsync", "truncate", "punch", "write beyond the end"],
)
def test_a_power_loss_restores_a_sparse_file_with_its_holes(tmp_path: Path, change) -> None:
    """It takes as many blocks as before, and nothing counts as written back."""
    volume, handle = sparse_file(tmp_path, ext4=True)
    path = tmp_path / "files" / "f"
    blocks = path.stat().st_blocks
    change(volume, handle)
    volume.power_loss(None)

    assert (path.stat().st_size, path.stat().st_blocks, volume.written_back) == (SIZE, blocks, 0)
    with path.open("rb") as file:
        found = [os.pread(file.fileno(), 6, at) for at in (0, SIZE // 4, MIDDLE)]
    assert found == [b"head\0\0", bytes(6), b"middle"]


@pytest.mark.parametrize("ext4", [True, False])
def test_a_torn_sparse_file_keeps_its_holes(tmp_path: Path, *, ext4: bool) -> None:
    """Also the gap before a write beyond the end."""
    volume, handle = sparse_file(tmp_path, ext4=ext4)
    write(volume, handle)
    volume.write("f", handle, b"x", 2 * SIZE)
    volume.power_loss(random.Random(0).randrange)

    assert (tmp_path / "files" / "f").stat().st_blocks * 512 < 1 << 20
