"""Real ext4 can leave the images that `image_of` builds: a sample of each kind.

Each case makes the same operations in a `Script` and on a loop device. It then does what the kernel
may do at any time, a writeback of some pages or a commit of the journal, and cuts the power.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import struct
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from scripted_disk import PAGE, Script

from reprise.cluster.worlds.disks.loop_disk import LoopDisk

pytestmark = [pytest.mark.real, pytest.mark.slow]

LIBC = ctypes.CDLL(None, use_errno=True)
WRITE_AND_WAIT = 7
LOOP_SET_STATUS64, LOOP_GET_STATUS64, STATUS_BYTES, SIZE_LIMIT_AT = 0x4C04, 0x4C05, 232, 32
PAGES = 3
END = PAGES * PAGE
"""The length of the file ``db`` at first. It is odd in pages, so that the kernel cannot put the two
pages of an append into one folio, which it would write as a whole.
"""
ATTEMPTS = 5
"""Any program of the machine can call `sync`, and ext4 then keeps more."""


class Both:
    """A script and a real folder, each with a durable ``db``. Methods return as `Script`'s do."""

    def __init__(self, folder: Path, closing: ExitStack) -> None:
        self.script, self._folder, self._closing = Script(db=b"-" * END), folder, closing
        self._files: dict[str, int] = {}
        folder.mkdir()
        self._open("db")
        for page in range(PAGES):  # each gets a folio of its own
            os.pwrite(self._files["db"], b"-" * PAGE, page * PAGE)
        os.fsync(self._files["db"])

    def _open(self, name):
        self._files[name] = os.open(self._folder / name, os.O_RDWR | os.O_CREAT)
        self._closing.callback(os.close, self._files[name])

    def create(self, name):
        self._open(name)
        return self.script.create(name)

    def write(self, offset, data, name="db"):
        os.pwrite(self._files[name], data, offset)
        return self.script.write(name, offset, data)

    def truncate(self, size):
        os.ftruncate(self._files["db"], size)
        return self.script.truncate("db", size)

    def rename(self, old, new):
        (self._folder / old).rename(self._folder / new)
        self._files[new] = self._files.pop(old)
        return self.script.rename(old, new)

    def fdatasync(self):
        os.fdatasync(self._files["db"])
        return self.script.fsync("db", data_only=True)

    def failing_fdatasync(self):
        """The device is too short for the file meanwhile."""
        number = self._folder.stat().st_dev
        name = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve().name
        with Path("/dev", name).open("rb") as device:
            usual = fcntl.ioctl(device, LOOP_GET_STATUS64, bytes(STATUS_BYTES))
            short = bytearray(usual)
            struct.pack_into("Q", short, SIZE_LIMIT_AT, PAGE)
            fcntl.ioctl(device, LOOP_SET_STATUS64, short)
            try:
                with pytest.raises(OSError, match=os.strerror(errno.EIO)):
                    os.fdatasync(self._files["db"])
            finally:
                fcntl.ioctl(device, LOOP_SET_STATUS64, usual)
        return self.script.fsync("db", data_only=True, error=errno.EIO)

    def kernel_writes_back(self, *pages, name="db"):
        for page in pages:
            span = ctypes.c_long(page * PAGE), ctypes.c_long(PAGE)
            assert LIBC.sync_file_range(self._files[name], *span, WRITE_AND_WAIT) == 0

    def kernel_commits(self):
        other = os.open(self._folder.parent, os.O_RDONLY)
        os.fsync(other)
        os.close(other)


def nothing_kept(both):
    return both.script.without(both.write(0, b"a"), both.write(END, b"b"), both.create("new"))


def everything_kept(both):
    both.write(0, b"a")
    both.write(END, b"b")
    both.create("new")
    both.kernel_writes_back(0, PAGES)
    both.kernel_commits()
    return both.script.without()


def an_append_cut_at_a_page(both):
    append = both.write(END, b"a" * 2 * PAGE)
    both.kernel_writes_back(PAGES)
    both.kernel_commits()
    return both.script.without(append, part=(END + PAGE, END + 2 * PAGE))


def an_overwrite_without_its_first_page(both):
    overwrite = both.write(PAGE - 100, b"a" * 200)
    both.kernel_writes_back(1)
    return both.script.without(overwrite, part=(PAGE - 100, PAGE))


def a_lost_overwrite_before_a_kept_one(both):
    lost = both.write(PAGE, b"a")
    both.write(0, b"b")
    both.write(PAGE + 1, b"in the page of the lost one")
    both.kernel_writes_back(0)
    return both.script.without(lost)


def a_lost_overwrite_before_a_kept_append(both):
    lost = both.write(0, b"a")
    both.write(END, b"b")
    both.kernel_writes_back(PAGES)
    both.kernel_commits()
    return both.script.without(lost)


def a_lost_append_between_kept_writes(both):
    both.write(END, b"a")
    both.kernel_writes_back(PAGES)
    both.kernel_commits()
    lost = both.write(END + 1, b"b")
    both.write(END, b"c")
    both.kernel_writes_back(PAGES)
    return both.script.without(lost)


def lost_growth_before_a_kept_overwrite(both):
    lost = both.truncate(2 * END)
    both.write(END, b"in a new block")
    both.write(0, b"a")
    both.kernel_writes_back(0, PAGES)
    return both.script.without(lost)


def a_lost_truncate_before_a_kept_overwrite(both):
    lost = both.truncate(PAGE)
    both.write(0, b"a")
    both.kernel_writes_back(0)
    return both.script.without(lost)


def kept_growth_with_a_lost_write_into_it(both):
    both.truncate(2 * END)
    lost = both.write(END, b"a")
    both.write(END + PAGE, b"b")
    both.kernel_writes_back(PAGES + 1)
    both.kernel_commits()
    return both.script.without(lost)


def a_kept_name_with_lost_data(both):
    both.create("temporary")
    lost = both.write(0, b"a", "temporary")
    both.rename("temporary", "new")
    both.kernel_commits()
    return both.script.without(lost)


def a_lost_rename_before_a_kept_overwrite(both):
    lost = both.rename("db", "new")
    both.create("later")
    both.write(0, b"a", "new")
    both.kernel_writes_back(0, name="new")
    return both.script.without(lost)


def a_failed_sync_before_one_that_succeeds(both):
    both.write(0, b"a")
    both.write(PAGE, b"b")
    both.failing_fdatasync()
    both.write(PAGE + 1, b"stores its page again")
    both.fdatasync()
    return both.script.without()


CASES = [
    nothing_kept,
    everything_kept,
    an_append_cut_at_a_page,
    an_overwrite_without_its_first_page,
    a_lost_overwrite_before_a_kept_one,
    a_lost_overwrite_before_a_kept_append,
    a_lost_append_between_kept_writes,
    lost_growth_before_a_kept_overwrite,
    a_lost_truncate_before_a_kept_overwrite,
    kept_growth_with_a_lost_write_into_it,
    a_kept_name_with_lost_data,
    a_lost_rename_before_a_kept_overwrite,
    a_failed_sync_before_one_that_succeeds,
]


@pytest.fixture
def disk(require, tmp_path):
    require("ext4", "is what the images are compared with")
    with LoopDisk(tmp_path / "mount", "ext4") as started:
        yield started


@pytest.mark.parametrize("case", CASES)
def test_ext4_can_leave_the_image(disk, case):
    """It has the same names and the same bytes."""
    for attempt in range(ATTEMPTS):
        subprocess.run(["mount", "-o", "remount,commit=3600", disk.mount], check=True)
        folder = disk.mount / str(attempt)
        with ExitStack() as closing:
            image = case(Both(folder, closing))
            disk.cut()
        disk.power_loss()
        if (left := {file.name: file.read_bytes() for file in folder.iterdir()}) == image:
            break

    assert left == image
