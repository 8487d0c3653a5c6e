"""Which sync makes the names of files durable on a mounted disk: one that commits the journal
(ext4), or of the directory (POSIX).
"""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device, DeviceFault
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.volume import Volume


def volume_in(folder: Path, *, ext4: bool, zeros: bool = True) -> Volume:
    return Volume(
        Backing(folder / "source"),
        LedgerRecorder(),
        Device(),
        any_sync_stores_names=ext4,
        zeros=zeros,
    )


def put(volume: Volume, path: str, data: bytes, *, sync: bool) -> None:
    handle = volume.create(path, os.O_RDWR, 0o644, None)
    volume.write(path, handle, data, 0)
    if sync:
        volume.fsync(path, handle)
    volume.release(handle)


def content(volume: Volume) -> dict[str, bytes]:
    """What is left after a power loss."""
    volume.power_loss(None)
    found = {}
    for name, *_ in volume.names(""):
        handle = volume.open(name, os.O_RDONLY)
        found[name] = volume.read(handle, 100, 0)
        volume.release(handle)
    return found


@pytest.mark.parametrize(("ext4", "left"), [(True, {"a": b"", "b": b"2"}), (False, {})])
def test_a_synced_file_keeps_its_name_on_ext4_only(
    tmp_path: Path, *, ext4: bool, left: dict[str, bytes]
) -> None:
    """On ext4 it takes all earlier names along, but not the content of other files."""
    volume = volume_in(tmp_path, ext4=ext4)
    put(volume, "a", b"1", sync=False)
    put(volume, "b", b"2", sync=True)
    put(volume, "c", b"3", sync=False)

    assert content(volume) == left


@pytest.mark.parametrize(("zeros", "left"), [(True, bytes(3)), (False, b"new")])
def test_ext4_never_leaves_an_empty_file_after_a_replacing_rename(
    tmp_path: Path, *, zeros: bool, left: bytes
) -> None:
    """The new length is stored with the rename, and on a disk without zeros the content too.
    Without a sync of anything the old file comes back.
    """
    volume = volume_in(tmp_path, ext4=True, zeros=zeros)
    put(volume, "conf", b"old", sync=True)
    put(volume, "new", b"new", sync=False)
    volume.rename("new", "conf")
    put(volume, "other", b"", sync=True)
    put(volume, "newer", b"newer", sync=False)
    volume.rename("newer", "conf")

    assert content(volume) == {"conf": left, "other": b""}
    volume.power_loss(None)  # a node that has crashed at a sync may lose its power once more
    assert volume.zeroed == (["conf"] if zeros else [])


@pytest.mark.parametrize("ext4", [True, False])
def test_settling_makes_everything_durable_but_what_a_failed_sync_lost(
    tmp_path: Path, *, ext4: bool
) -> None:
    """Later changes are lost as ever."""
    volume = volume_in(tmp_path, ext4=ext4)
    put(volume, "a", b"1", sync=False)
    put(volume, "b", b"2", sync=False)
    volume.device.faults.append(DeviceFault("eio", "b"))
    with pytest.raises(OSError, match="fsync failed"):
        volume.fsync("b", volume.open("b", os.O_RDWR))
    volume.settle()
    volume.unlink("a")

    assert content(volume) == {"a": b"1", "b": b""}


def test_a_torn_power_loss_on_ext4_keeps_all_names_or_none(tmp_path: Path) -> None:
    """The journal is committed whole, and a file that has replaced another is never short."""
    found = []
    for seed in range(20):
        volume = volume_in(tmp_path / str(seed), ext4=True)
        put(volume, "conf", b"old", sync=True)
        put(volume, "new", b"new", sync=False)
        volume.rename("new", "conf")
        put(volume, "other", b"", sync=False)
        volume.power_loss(random.Random(seed).randrange)
        found.append(tuple(sorted(content(volume).items())))

    assert set(found) == {
        (("conf", b"old"),),
        (("conf", b"new"), ("other", b"")),
        (("conf", bytes(3)), ("other", b"")),
    }
