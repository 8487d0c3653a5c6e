"""Whatever real ext4 leaves, the mounted disk and the crash images can leave.

A program runs on a loop device, commits the journal, and the power is cut at once. Nothing waits
for a writeback, so what is left is a race; each outcome must be one of the model's.
"""

from __future__ import annotations

import ctypes
import os
import tempfile
from collections import Counter
from itertools import chain, combinations, groupby, product
from pathlib import Path
from random import Random

import pytest
from scripted_disk import PAGE, Script, files_of

from reprise.cluster.worlds.disks.crash_images.crash_states import basic_states, further_states
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.loop_disk import LoopDisk
from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.volume import Volume

pytestmark = [pytest.mark.real, pytest.mark.slow]

LIBC = ctypes.CDLL(None)
BEGIN_WRITEBACK = 2
OLD = b"-" * (PAGE + 100)
"""The durable content of the file ``db`` at first."""
SEEDS_MAX = 20_000

PROGRAMS = {
    "write, rename": [("replace", 2 * PAGE)],
    "truncate, write, close": [("rewrite", 2 * PAGE)],
    "an append whose writeback has begun": [("append", PAGE), ("writeback", 0)],
    "growth within the last page": [("append", 40)],
    "growth beyond the last page": [("append", PAGE)],
    "two appends around a writeback": [("append", 40), ("writeback", 0), ("append", 40)],
}
"""Steps on ``db``, with the number of bytes that each writes."""


def drawn_program(seed: int) -> list[tuple[str, int]]:
    draws = Random(seed)
    kinds = ["append"] * 3 + ["replace", "rewrite", "writeback", "writeback", "fsync", "commit"]
    sizes = [40, PAGE - 100, PAGE, 2 * PAGE]
    return [(draws.choice(kinds), draws.choice(sizes)) for _ in range(draws.randint(2, 5))]


def calls_of(program):
    """Yield (call, name, offset, data). Each call opens and closes its file."""
    size = len(OLD)
    for number, (kind, count) in enumerate([*program, ("commit", 0)]):
        data = bytes([ord("a") + number]) * count
        if kind == "append":
            yield "write", "db", size, data
            size += count
        elif kind == "rewrite":
            yield "rewrite", "db", 0, data
            size = count
        elif kind == "replace":
            yield "create", "new", 0, data
            yield "rename", "new", 0, b""
            size = count
        else:
            yield kind, "db", 0, b""


def left_by_ext4(disk: LoopDisk, program) -> bytes:
    folder = Path(tempfile.mkdtemp(dir=disk.mount))
    for call, name, offset, data in [("fsync", "db", 0, OLD), *calls_of(program)]:
        if call == "commit":
            file = os.open(folder, os.O_RDONLY)
        else:
            empty = os.O_TRUNC if call == "rewrite" else 0
            file = os.open(folder / name, os.O_RDWR | os.O_CREAT | empty)
        if data:
            os.pwrite(file, data, offset)
        if call in ("fsync", "commit"):
            os.fsync(file)
        elif call == "writeback":  # as the kernel does at any time
            LIBC.sync_file_range(file, ctypes.c_long(0), ctypes.c_long(0), BEGIN_WRITEBACK)
        elif call == "rename":
            (folder / name).rename(folder / "db")
        os.close(file)
    disk.power_loss()
    assert [file.name for file in folder.iterdir()] == ["db"]
    return (folder / "db").read_bytes()


def left_by_volume(program, seed: int, *, zeros: bool = True) -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        backing = Backing(Path(folder))
        Path(backing.at("db")).write_bytes(OLD)
        volume = Volume(
            backing, LedgerRecorder(), Device(), any_sync_stores_names=True, zeros=zeros
        )
        for call, name, offset, data in calls_of(program):
            if call == "create":
                handle = volume.create(name, os.O_RDWR, 0o644, None)
            else:
                handle = volume.open(name, os.O_RDWR | (os.O_TRUNC if call == "rewrite" else 0))
            if data:
                volume.write(name, handle, data, offset)
            if call == "fsync":
                volume.fsync(name, handle)
            elif call == "commit":
                volume.fsync_directory("")
            elif call == "rename":
                volume.rename(name, "db")
            volume.release(handle)
        volume.power_loss(Random(seed).randrange)
        return Path(backing.at("db")).read_bytes()


def script_of(program) -> Script:
    script = Script(db=OLD)
    for call, name, offset, data in calls_of(program):
        if call == "create":
            script.create(name)
        elif call == "rewrite":
            script.truncate(name, 0)
        elif call == "rename":
            script.rename(name, "db")
        elif call in ("fsync", "commit"):
            script.fsync(name if call == "fsync" else "")
        if data:
            script.write(name, offset, data)
            script.add("close", name)
    return script


def explored(program, *, zeros: bool = True) -> set[bytes]:
    """What ``db`` holds in the states that an exploration tries at the end of `program`."""
    disk = script_of(program).disk(zeros=zeros)
    end = [len(disk.operations)]
    states = chain(basic_states(disk, end), further_states(disk, end))
    return {files_of(image_of(disk, state))["db"] for _, state in states}


def any_image(program):
    """Yield ``db`` of every state: an exploration tries only some with several losses."""
    disk = script_of(program).disk()
    disk.seek(end := len(disk.operations))
    unsynced = disk.unsynced()
    parts = [None, *((page * PAGE, 1 << 20) for page in range(1, 12))]
    for part, within_page, count in product(parts, (False, True), range(len(unsynced) + 1)):
        for lost, zeroed in product(combinations(unsynced, count), range(count + 1)):
            state = CrashState(end, lost, part, zeroed=lost[:zeroed], within_page=within_page)
            yield files_of(image_of(disk, state))["db"]


def in_words(content: bytes) -> str:
    return " + ".join(f"{len([*same])} x {chr(byte)!r}" for byte, same in groupby(content))


def not_in_the_model(program, left: bytes) -> list[str]:
    can_leave = {
        "images": left in explored(program) or left in any_image(program),
        "mounted disk": any(left_by_volume(program, seed) == left for seed in range(SEEDS_MAX)),
    }
    return [f"{name}: {program}: {in_words(left)}" for name, can in can_leave.items() if not can]


@pytest.fixture
def ext4(require, tmp_path):
    require("ext4", "is what the model is compared with")
    with LoopDisk(tmp_path / "mount", "ext4") as started:
        yield started


def test_the_model_can_leave_what_ext4_leaves(ext4, thorough):
    """Two cuts of each program; as a proof forty, and one of 300 drawn programs each."""
    cuts = [*PROGRAMS.values()] * (40 if thorough else 2)
    cuts += [drawn_program(seed) for seed in range(300 if thorough else 0)]
    seen = Counter((tuple(program), left_by_ext4(ext4, program)) for program in cuts)
    with_zeros = sum(count for (_, left), count in seen.items() if b"\0" in left)
    print(f"{len(cuts)} cuts, {len(seen)} outcomes, {with_zeros} cuts with zeros")  # noqa: T201

    assert [words for outcome in seen for words in not_in_the_model(*outcome)] == []
    assert with_zeros or not thorough, "ext4 has left no zeros, so the cuts prove little"


@pytest.mark.parametrize("zeros", [True, False])
@pytest.mark.parametrize("name", PROGRAMS)
def test_each_program_can_leave_zeros_unless_they_are_switched_off(name, zeros):
    """So the comparison fails for a model without them."""
    drawn = (left_by_volume(PROGRAMS[name], seed, zeros=zeros) for seed in range(40))

    assert any(b"\0" in left for left in drawn) == zeros
    assert any(b"\0" in left for left in explored(PROGRAMS[name], zeros=zeros)) == zeros
