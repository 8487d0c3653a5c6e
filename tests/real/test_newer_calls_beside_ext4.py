"""Unnamed files, exchanges, copies within the kernel and fallocate, recorded and on real ext4.

Each case is recorded in memory, as in an exploration. It then runs on ext4, which loses power.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from concurrent.futures import ProcessPoolExecutor
from ctypes import c_long
from functools import partial
from multiprocessing import get_context
from pathlib import Path

import pytest
from scripted_disk import PAGE, files_of

from reprise.cluster.worlds.disks.crash_images.image_files import differences, opened_disk
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.loop_disk import LoopDisk
from reprise.cluster.worlds.linux.abi import AT_CWD, call
from reprise.commands.campaign.explore.program.workplace import Workplace

pytestmark = [pytest.mark.real, pytest.mark.slow]

ATTEMPTS = 5
"""Any program of the machine can call `sync`, and ext4 then keeps more."""
FOLLOW, EXCHANGE = 0x400, 2


def unnamed(data, *, synced=False):
    file = os.open(data, os.O_TMPFILE | os.O_WRONLY)
    os.write(file, b"new")
    if synced:
        os.fsync(file)
    call("linkat", AT_CWD, b"/proc/self/fd/%d" % file, AT_CWD, bytes(data / "new"), FOLLOW)
    return file


def exchange(data):
    file = os.open(data / "new", os.O_CREAT | os.O_WRONLY)
    os.write(file, b"new")
    call("renameat2", AT_CWD, bytes(data / "new"), AT_CWD, bytes(data / "db"), EXCHANGE)
    return file


def copy(data):
    file = os.open(data / "new", os.O_CREAT | os.O_WRONLY)
    assert os.copy_file_range(os.open(data / "db", os.O_RDONLY), file, 1 << 30, PAGE, 7) == 2 * PAGE
    return file


def splice(data):
    """The pipe is still empty when the call begins."""
    file = os.open(data / "db", os.O_WRONLY)
    with subprocess.Popen(["sh", "-c", "sleep 0.02; echo new"], stdout=subprocess.PIPE) as child:
        assert os.splice(child.stdout.fileno(), file, 100) == len("new\n")
    return file


def allocate(mode, pages, data):
    file = os.open(data / "db", os.O_WRONLY)
    call("fallocate", file, mode, c_long(PAGE), c_long(pages * PAGE))
    return file


CASES = {
    "unnamed": unnamed,
    "unnamed-and-synced": partial(unnamed, synced=True),
    "exchange": exchange,
    "copy": copy,
    "splice": splice,
    "allocate": partial(allocate, 0, 4),
    "keep-size": partial(allocate, 1, 4),
    "punch": partial(allocate, 3, 1),
    "zero": partial(allocate, 0x10, 4),
    "zero-and-keep-size": partial(allocate, 0x11, 4),
    "collapse": partial(allocate, 8, 1),
    "insert": partial(allocate, 0x20, 1),
}


def prepare(data):
    data.mkdir()
    with (data / "db").open("wb", buffering=0) as file:
        file.writelines(letter * PAGE for letter in (b"a", b"b", b"c"))
        os.fsync(file)


def load(case, synced, data):
    file = CASES[case](data)
    if synced != "nothing":
        os.fsync(file if synced == "file" else os.open(data, os.O_RDONLY))


def least_kept(step):
    with tempfile.TemporaryDirectory(dir="/dev/shm") as place:
        prepare(Path(place, "data"))
        recording, ending = Workplace(place).record(step, f"{place}/bytes", 600)
        assert ending.symptom is None
        with opened_disk(recording, ext4=True) as disk:
            end = len(disk.operations)
            assert differences(image_of(disk, CrashState(end)), f"{place}/data", []) == []
            return files_of(image_of(disk, CrashState(end, tuple(disk.unsynced()))))


def in_a_child(function, argument):
    with ProcessPoolExecutor(1, get_context("fork")) as child:
        return child.submit(function, argument).result()


@pytest.fixture
def loop(require, tmp_path):
    require("ext4", "is what the images are compared with")
    with LoopDisk(tmp_path / "mount", "ext4") as started:
        yield started


@pytest.mark.long("disks")
@pytest.mark.parametrize("case", CASES)
def test_ext4_keeps_what_the_recording_calls_durable(loop, case, thorough):
    """After a sync of the folder; if `thorough` also after one of the file, and after none."""
    for synced in ("nothing", "folder", "file") if thorough else ("folder",):
        step = partial(load, case, synced)
        image = in_a_child(least_kept, step)
        for attempt in range(ATTEMPTS):
            subprocess.run(["mount", "-o", "remount,commit=3600", loop.mount], check=True)
            prepare(folder := loop.mount / f"{synced}-{attempt}")
            in_a_child(step, folder)
            loop.cut()
            loop.power_loss()
            if (left := {file.name: file.read_bytes() for file in folder.iterdir()}) == image:
                break

        assert left == image, synced
