"""The stream of a mounted disk gives back the files that the disk had, at every moment."""

import os
import random
from contextlib import closing
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks.crash_images.image_files import read_image, write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.old_files import old_files_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.crash_images.reused_folder import ReusedFolder
from reprise.cluster.worlds.disks.mounted import stream
from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.recorded_volume import RecordedVolume
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder


class Disk:
    """A volume without FUSE, and its stream."""

    def __init__(self, folder, *, ext4=True):
        self.files, self._stream, self._ext4 = str(folder / "files"), folder / "stream", ext4
        parts = Backing(folder), LedgerRecorder(), Device()
        self.volume = RecordedVolume(*parts, any_sync_stores_names=ext4)

    def record(self):
        self.volume.record(self._stream.open("wb"))

    def write(self, path, data, offset=0, *, sync=False, flags=os.O_RDWR):
        volume = self.volume
        volume.next_operation()
        is_new = not Path(self.files, path).exists()
        handle = volume.create(path, flags, 0o640, None) if is_new else volume.open(path, flags)
        volume.write(path, handle, data, offset, flags)
        if sync:
            volume.fsync(path, handle)
        volume.release(handle)

    def replayed(self):
        self.volume.end_recording()
        with self._stream.open("rb") as file:
            self.streamed = stream.read_stream(file)
        disk = ReplayedDisk(self.streamed.recording, self.streamed.read, ext4=self._ext4)
        disk.seek(len(disk.operations))
        return disk


def contents(image):
    return {path: (mode, file.digest) for path, (_, mode, file) in image.files.items()}


def change_at_random(disk, draw):
    volume = disk.volume
    path, other = draw.sample(["a", "b", "c", "in/a", "in/b"], 2)
    action = draw.randrange(10) if Path(disk.files, path).exists() else 0
    volume.next_operation()
    if action < 3:
        data = draw.choice([bytes, draw.randbytes])(draw.randrange(1, 6000))
        flags = os.O_RDWR | draw.choice([0, 0, os.O_TRUNC, os.O_DSYNC])
        disk.write(path, data, draw.randrange(6000), sync=action == 1, flags=flags)
    elif action == 3:
        volume.rename(path, other)
    elif action == 4:
        volume.unlink(path)
    elif action == 5:
        volume.truncate(path, draw.randrange(9000))
    elif action == 6:
        volume.fsync_directory(path.rpartition("/")[0])
    elif action == 7 and Path(disk.files, other).exists():
        if not Path(disk.files, other).samefile(Path(disk.files, path)):
            volume.exchange(path, other)
    elif action == 8 and not Path(disk.files, other).exists():
        handle = volume.create_nameless("in", "/last", os.O_RDWR, 0o600, None)
        volume.write("/last", handle, b"made without a name", 0)
        if draw.randrange(2):
            volume.fsync("/last", handle)
        volume.link("/last", other)
        volume.release(handle)
        volume.forget("/last")
    elif not Path(disk.files, other).exists():
        volume.link(path, other)


@pytest.mark.parametrize("ext4", [True, False])
@pytest.mark.parametrize("seed", range(25))
def test_a_rebuilt_kill_and_power_loss_leave_what_the_disk_itself_does(tmp_path, seed, ext4):
    """The same random calls go to both."""
    disk, draw = Disk(tmp_path, ext4=ext4), random.Random(seed)
    disk.volume.make_directory("in", 0o750, None)
    for step in range(15 + seed):
        if step == 10:
            disk.record()
        change_at_random(disk, draw)
    replayed, real = disk.replayed(), read_image(disk.files)

    killed = image_of(replayed, CrashState(replayed.point))
    assert contents(killed) == contents(real)
    assert killed.modified_ns.items() >= real.modified_ns.items()
    disk.volume.power_loss(None)
    lost = image_of(replayed, CrashState(replayed.point, tuple(replayed.unsynced())))
    assert contents(lost) == contents(read_image(disk.files))


@pytest.mark.parametrize("seed", range(12))
def test_states_that_share_old_files_equal_those_that_do_not(tmp_path, seed):
    """Also in a folder that has held the state before, and if an old folder is renamed."""
    disk, draw = Disk(tmp_path), random.Random(seed)
    for folder in ("in", "idle", "idle/below"):
        disk.volume.make_directory(folder, 0o750, None)
    disk.write("idle/below/old", b"after a hole", 70_000)
    for step in range(16):
        if step == 10:
            disk.record()
        change_at_random(disk, draw)
    if seed % 3 == 0:
        disk.volume.rename("idle", "in/moved")
    plain, streamed = disk.replayed(), disk.streamed
    old = old_files_of(streamed.recording, streamed.read)
    sharing = ReplayedDisk(streamed.recording, streamed.read, ext4=True, old=old)

    assert ("idle/below/old" in old.shared.entries) == bool(seed % 3)
    with closing(ReusedFolder(str(tmp_path / "reused"))) as folder:
        for point in range(streamed.recording.start, len(plain.operations) + 1):
            plain.seek(point)
            state = CrashState(point, tuple(plain.unsynced()[point % 3 :]))
            expected, image = image_of(plain, state), image_of(sharing, state)
            folder.lay_out(image)
            found = read_image(str(tmp_path / "reused"))

            assert contents(image.whole()) == contents(found) == contents(expected)
            assert image.whole().modified_ns == expected.modified_ns
            assert found.modified_ns.items() <= expected.modified_ns.items()
            assert found.folders == expected.folders


def test_old_files_pass_the_limit_of_a_stream_only_on_their_way_to_other_machines(
    tmp_path, monkeypatch
):
    """On this machine they are kept outside the recording."""
    monkeypatch.setattr(stream, "BYTES_MAX", 10)
    disk, kept = Disk(tmp_path), []
    disk.write("old", b"more than ten bytes")
    disk.record()
    disk.write("new", b"abc")

    disk.replayed()
    with disk._stream.open("rb") as file:
        here = stream.read_stream(file, lambda data: kept.append(data) or 0)

    assert (here.cut.reason, here.data, kept) == ("", b"abc", [b"more than ten bytes"])
    assert "too much for other machines" in disk.streamed.cut.reason


def test_an_open_file_that_is_replaced_is_never_missing(tmp_path):
    """It gets its last name in the same step."""
    disk = Disk(tmp_path)
    disk.write("log", b"old")
    disk.write("log.new", b"new")
    disk.record()
    disk.volume.rename("log.new", "log", "/last")

    replayed = disk.replayed()

    later = replayed.operations[replayed.recording.start :]
    assert [operation.description for operation in later] == ["rename log.new log"]


def test_a_time_that_the_program_has_set_is_on_the_rebuilt_file(tmp_path):
    """Some programs order their files by it."""
    disk = Disk(tmp_path)
    disk.record()
    disk.write("db", b"rows")
    disk.volume.set_attribute(lambda real: os.utime(real, ns=(5, 123_000_000_000)), "db")
    replayed = disk.replayed()
    (tmp_path / "again").mkdir()

    write_image(image_of(replayed, CrashState(replayed.point)), str(tmp_path / "again"))

    assert (tmp_path / "again/db").stat().st_mtime == 123


def test_a_page_that_the_kernel_writes_back_counts_as_mapped(tmp_path):
    """The order of such writes is not known."""
    disk = Disk(tmp_path)
    disk.record()
    disk.write("mapped", b"page", flags=0)
    disk.write("plain", b"page")

    assert [operation.path for operation in disk.replayed().operations if operation.mapped] == [
        "mapped"
    ]


def test_a_stream_ends_at_its_limit_while_the_disk_goes_on(tmp_path, monkeypatch):
    """The run must not fail because its recording is full."""
    monkeypatch.setattr(stream, "BYTES_MAX", 10)
    disk = Disk(tmp_path)
    disk.record()
    for path, data in {"zeros": bytes(100), "small": b"12345678", "late": b"abc"}.items():
        disk.write(path, data)

    written = [
        operation.path for operation in disk.replayed().operations if operation.kind == "write"
    ]

    assert written == ["zeros", "small"]
    assert "passed the limit" in disk.streamed.cut.reason
    assert Path(disk.files, "late").read_bytes() == b"abc"
