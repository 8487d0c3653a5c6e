"""Preallocated and hard-linked files are rebuilt as the mounted disk itself leaves them."""

import os
import random

import pytest

from reprise.cluster.worlds.disks.crash_images.crash_states import further_states, partial_losses
from reprise.cluster.worlds.disks.crash_images.image_files import read_image, write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from tests.unit.worlds.test_recorded_volume import Disk, change_at_random, contents

KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 1, 2, 16


def allocate(disk, path, mode, offset, length):
    handle = disk.volume.open(path, os.O_RDWR)
    disk.volume.allocate(path, handle, mode, offset, length)
    disk.volume.release(handle)


def names_by_file(image):
    numbers = {number for number, _, _ in image.files.values()}
    return sorted(
        [path for path in image.files if image.files[path][0] == number] for number in numbers
    )


@pytest.mark.parametrize("ext4", [True, False])
@pytest.mark.parametrize("seed", range(15))
def test_a_kill_and_a_power_loss_leave_the_same_bytes_and_links(tmp_path, seed, ext4):
    """Random calls, with each mode of fallocate, go to the disk and to its recording."""
    disk, draw = Disk(tmp_path, ext4=ext4), random.Random(seed)
    disk.volume.make_directory("in", 0o750, None)
    for step in range(20 + seed):
        if step == 10:
            disk.record()
        change_at_random(disk, draw)
        if (paths := [*read_image(disk.files).files]) and draw.random() < 0.4:
            mode = draw.choice([0, 0, KEEP_SIZE, PUNCH_HOLE | KEEP_SIZE, ZERO_RANGE])
            allocate(disk, draw.choice(paths), mode, draw.randrange(9000), draw.randrange(1, 20000))
    replayed = disk.replayed()

    for lost in ((), tuple(replayed.unsynced())):
        built, real = image_of(replayed, CrashState(replayed.point, lost)), read_image(disk.files)
        assert (contents(built), names_by_file(built)) == (contents(real), names_by_file(real))
        disk.volume.power_loss(None)


@pytest.mark.parametrize("ext4", [True, False])
def test_no_partial_loss_takes_synced_space_or_records_or_parts_two_links(tmp_path, ext4):
    """Of the record that was not synced, each sector is there or has zeros."""
    disk = Disk(tmp_path, ext4=ext4)
    disk.write("log", b"a" * 700)
    allocate(disk, "log", 0, 0, 20_000)
    disk.volume.link("log", "copy")
    disk.record()
    disk.write("log", b"b" * 700, 700, sync=True)
    disk.write("copy", b"c" * 9000, 1400)
    replayed, left = disk.replayed(), set()
    points = [replayed.point]

    states = [*partial_losses(replayed, points), *further_states(replayed, points)]
    for number, (_, state) in enumerate(states):
        (folder := tmp_path / str(number)).mkdir()
        write_image(image_of(replayed, state), str(folder))
        assert (folder / "log").samefile(folder / "copy")
        left.add((folder / "log").read_bytes())

    assert len(left) > 3
    for data in left:
        assert (data[:1400], data[10_400:]) == (b"a" * 700 + b"b" * 700, bytes(9600))
        sectors = [data[max(at, 1400) : min(at + 512, 10_400)] for at in range(1024, 10_400, 512)]
        assert all(set(sector) in ({0}, {ord("c")}) for sector in sectors)
