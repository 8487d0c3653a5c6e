"""The images of a recording: what is lost with what, and that the mounted disk agrees."""

from __future__ import annotations

import errno
import os
from pathlib import Path
from random import Random

import pytest
from scripted_disk import PAGE, Script, files_of

from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.image_files import differences, write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.volume import Volume

OLD = b"o" * PAGE


def test_an_overwrite_can_survive_the_growth_before_it():
    """The journal has the new length, and need not be committed when a page is written back."""
    script = Script(db=OLD)
    grown = script.truncate("db", 3 * PAGE)
    script.write("db", 2 * PAGE, b"far")
    script.write("db", 0, b"new")

    assert script.without(grown) == {"db": b"new" + OLD[3:]}


def test_a_page_is_stored_whole():
    """A later write to the same page goes with a lost one; that to another page stays."""
    script = Script(db=OLD * 2)
    first = script.write("db", 0, b"a")
    script.write("db", 1000, b"b")
    script.write("db", PAGE, b"c")

    assert script.without(first) == {"db": OLD + b"c" + OLD[1:]}


def test_a_lost_append_leaves_no_gap():
    """The later appends go with it, while the header in the last page can stay."""
    script = Script(log=b"0")
    script.write("log", 1, b"a")
    second = script.write("log", 2, b"b" * PAGE)
    script.write("log", 2 + PAGE, b"c")
    script.write("log", 0, b"3")

    assert script.without(second) == {"log": b"3a"}


def test_a_torn_append_is_cut_short():
    """The file ends where the lost part begins."""
    script = Script(log=b"")
    append = script.write("log", 0, b"a" * 3 * PAGE)

    assert script.without(append, part=(PAGE, 3 * PAGE)) == {"log": b"a" * PAGE}


@pytest.mark.parametrize(("ext4", "left"), [(True, ["a", "b"]), (False, ["a", "d"])])
def test_only_ext4_stores_names_in_order(ext4, left):
    """Its journal cannot have the second rename without the first."""
    script = Script(a=b"1", b=b"2")
    first = script.rename("a", "c")
    script.rename("b", "d")

    assert sorted(script.without(first, ext4=ext4)) == left


@pytest.mark.parametrize(("ext4", "content"), [(True, b"old"), (False, b"")])
def test_only_ext4_flushes_a_file_that_replaces_another(ext4, content):
    """There the rename cannot survive without the bytes."""
    script = Script(config=b"old")
    script.create("new")
    write = script.write("new", 0, b"new")
    script.rename("new", "config")

    assert script.without(write, ext4=ext4)["config"] == content


def test_a_file_that_replaces_nothing_can_be_empty_under_its_new_name():
    """The flush of ext4 is only for a rename over another file."""
    script = Script()
    script.create("new")
    write = script.write("new", 0, b"new")
    script.rename("new", "config")

    assert script.without(write) == {"config": b""}


def test_a_lost_write_does_not_come_back_in_what_was_cut_off():
    """A truncate that survives has freed those pages."""
    script = Script(db=OLD * 2)
    write = script.write("db", PAGE, b"x")
    script.truncate("db", PAGE)
    script.truncate("db", 2 * PAGE)

    assert script.without(write) == {"db": OLD + bytes(PAGE)}


@pytest.mark.parametrize(("synced", "tail"), [(PAGE - 40, b"x" * 30), (PAGE, bytes(30))])
def test_a_truncate_takes_its_last_page_along_if_that_was_on_the_disk(synced, tail):
    """So does ext4, see tests/real/test_power_disk_beside_ext4.py."""
    script = Script(log=OLD[:synced])
    append = script.write("log", synced, b"x" * 40)
    script.truncate("log", synced + 30)

    assert script.without(append) == {"log": OLD[:synced] + tail}


def test_a_failed_sync_loses_its_pages_for_good():
    """A later sync succeeds and stores only its own; a kill shows nothing of it."""
    script = Script(db=OLD * 2)
    script.write("db", 0, b"a")
    script.fsync("db", error=errno.EIO)
    script.write("db", PAGE, b"b")
    script.fsync("db")
    killed = files_of(image_of(script.disk(), CrashState(len(script.operations))))

    assert script.without() == {"db": OLD + b"b" + OLD[1:]}
    assert killed["db"][:1] == b"a"


def test_a_huge_hole_costs_nothing(tmp_path: Path):
    """A file of a terabyte with one page is built, written and compared."""
    script = Script(db=b"")
    script.truncate("db", 1 << 40)
    script.write("db", 1 << 39, b"x")
    image = image_of(script.disk(), CrashState(len(script.operations)))
    write_image(image, str(tmp_path))

    assert (tmp_path / "db").stat().st_size == 1 << 40
    assert differences(image, str(tmp_path), []) == []
    (tmp_path / "other").touch()
    assert differences(image, str(tmp_path), []) == ["other"]


def test_equal_bytes_have_equal_digests():
    """However they came about; and the place of a page counts."""
    written, sparse, moved = Content(), Content(), Content()
    written.write(0, b"x" + bytes(2 * PAGE - 1))
    sparse.write(0, b"y" * 3 * PAGE)
    sparse.resize(0)
    sparse.resize(2 * PAGE)
    sparse.write(0, b"x")
    moved.write(PAGE, b"x" + bytes(PAGE - 1))

    assert written.digest == sparse.digest != moved.digest


def _both(script: Script, volume: Volume, draws: Random) -> None:
    """Make one drawn operation in the script and on the volume."""
    name, other = draws.sample("abc", 2)
    if name not in script.files:
        script.create(name)
        volume.release(volume.create(name, os.O_RDWR, 0o644, None))
        return
    handle, kind = volume.open(name, os.O_RDWR), draws.choice("wwwwttrusfdm")
    offset, size = draws.choice([0, 100, PAGE, 9000]), draws.choice([1, 600, PAGE, 5000])
    if kind == "w":
        script.write(name, offset, data := draws.randbytes(size))
        volume.write(name, handle, data, offset)
    elif kind == "t":
        script.truncate(name, offset)
        volume.truncate(name, offset)
    elif kind in "sf":
        script.fsync(name, data_only=kind == "s")
        volume.fsync(name, handle, data_only=kind == "s")
    elif kind == "m":
        script.fsync(name, data_only=True, offset=offset, length=size)
        volume.fsync(name, handle, data_only=True, span=(offset, offset + size))
    elif kind == "d":
        script.fsync("")
        volume.fsync_directory("")
    script.add("close", name)
    volume.release(handle)
    if kind == "r":
        script.rename(name, other)
        volume.rename(name, other)
    elif kind == "u":
        script.unlink(name)
        volume.unlink(name)


@pytest.mark.slow
@pytest.mark.parametrize("ext4", [True, False])
def test_kills_and_whole_losses_leave_what_the_mounted_disk_leaves(tmp_path: Path, ext4):
    """For 150 drawn sequences of operations."""
    for seed in range(150):
        script, draws, backing = Script(), Random(seed), Backing(tmp_path / str(seed))
        volume = Volume(backing, LedgerRecorder(), Device(), any_sync_stores_names=ext4)
        for _ in range(draws.randrange(30)):
            _both(script, volume, draws)
        disk, end = script.disk(ext4=ext4), len(script.operations)

        assert differences(image_of(disk, CrashState(end)), backing.files, []) == [], seed
        volume.power_loss(None)
        left = {file.name: file.read_bytes() for file in Path(backing.files).iterdir()}
        assert script.without(*disk.unsynced(), ext4=ext4) == left, seed
