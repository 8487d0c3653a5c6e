"""What a power loss takes of a first start: what the program never synced in its last 30 s."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks.mounted.first_files import WriteContext
from tests.unit.worlds.host.test_name_rules import content, put, volume_in

both_models = pytest.mark.parametrize("ext4", [True, False])


class Start:
    """A disk in a first start. The test sets its clock, and says who writes."""

    def __init__(self, folder: Path, *, ext4: bool = True) -> None:
        self.volume, self.now_s, self.is_hook = volume_in(folder, ext4=ext4), 100, False
        self.volume.begin_first_start(
            WriteContext(lambda: self.now_s * 10**9, lambda: self.is_hook)
        )

    def put(self, name: str, *, by_hook: bool = False, sync: bool = False) -> None:
        self.is_hook = by_hook
        put(self.volume, name, b"1", sync=sync)
        self.is_hook = False

    def write(self, name: str, offset: int, flags: int = os.O_RDWR) -> None:
        handle = self.volume.open(name, os.O_RDWR)
        self.volume.write(name, handle, b"2", offset, flags)
        self.volume.release(handle)

    def left(self, *, is_trusted: bool = False) -> dict[str, bytes]:
        self.volume.end_first_start(is_trusted=is_trusted)
        return content(self.volume)


def test_a_file_that_was_never_synced_is_lost_and_named(tmp_path):
    """The sync of another file has stored its name."""
    start = Start(tmp_path)
    start.put("key")
    start.put("log", sync=True)

    assert start.left() == {"key": b"", "log": b"1"}
    assert start.volume.first_files == ["key"]


@both_models
def test_a_trusted_file_stays_and_is_named_once(tmp_path, ext4):
    """A later power loss has no such files."""
    start = Start(tmp_path, ext4=ext4)
    start.put("key")

    assert (start.left(is_trusted=True), start.volume.first_files) == ({"key": b"1"}, ["key"])
    assert (content(start.volume), start.volume.first_files) == ({"key": b"1"}, [])


@both_models
@pytest.mark.parametrize(("age_s", "left"), [(29, {}), (30, {"old": b"1"})])
def test_what_is_30_s_old_at_the_end_of_the_start_stays(tmp_path, ext4, age_s, left):
    """Linux has written it back, with its name. The commit of ext4 takes newer names along."""
    start = Start(tmp_path, ext4=ext4)
    start.put("old")
    start.now_s += age_s
    start.put("new")

    assert start.left() == left | ({"new": b""} if left and ext4 else {})
    assert start.volume.first_files == sorted({"old", "new"} - left.keys())


def test_a_file_loses_only_what_came_after_its_writeback(tmp_path):
    """As in Linux, its oldest change decides when all of it is written back."""
    start = Start(tmp_path)
    start.put("log")
    for offset in (1, 2):
        start.now_s += 20
        start.write("log", offset)

    assert start.left() == {"log": b"12"}


def test_a_sync_makes_the_next_write_young(tmp_path):
    """The age of a file says nothing."""
    start = Start(tmp_path)
    start.put("log", sync=True)
    start.now_s += 29
    start.write("log", 1)
    start.now_s += 29

    assert start.left() == {"log": b"1"}


@pytest.mark.parametrize(("length_s", "left"), [(29, b"1"), (30, b"2")])
def test_a_write_to_mapped_memory_may_be_as_old_as_the_start(tmp_path, length_s, left):
    """The disk sees it only at the end."""
    start = Start(tmp_path)
    start.put("map", sync=True)
    start.now_s += length_s
    start.write("map", 0, flags=0)

    assert start.left() == {"map": left}


@both_models
def test_the_file_of_a_hook_stays_with_its_name(tmp_path, ext4):
    """It protects no file that the program writes."""
    start = Start(tmp_path, ext4=ext4)
    start.put("settings", by_hook=True)
    start.put("key")

    assert start.left() == {"settings": b"1"}
    assert start.volume.first_files == ["key"]


@both_models
def test_a_hook_stores_only_the_names_that_its_file_needs(tmp_path, ext4):
    """These are its folder, and the program's own file if it writes to that."""
    start = Start(tmp_path, ext4=ext4)
    start.put("marker")
    start.put("shared")
    for folder in ("unused", "in"):
        start.volume.make_directory(folder, 0o700, None)
    start.put("in/key")
    start.put("in/settings", by_hook=True)
    start.is_hook = True
    start.write("shared", 1)
    start.volume.end_first_start(is_trusted=False)
    start.volume.power_loss(None)

    left = [name for folder in ("", "in") for name, *_ in start.volume.names(folder)]
    assert sorted(left) == ["in", "settings", "shared"]


def test_what_the_program_adds_to_the_file_of_a_hook_can_be_lost(tmp_path):
    """The hook has made only its first byte."""
    start = Start(tmp_path)
    start.put("log", by_hook=True)
    start.write("log", 1)

    assert start.left() == {"log": b"1"}


def test_the_ledger_has_nothing_that_a_hook_or_the_harness_does(tmp_path):
    """Crash points are learned from it, and a wipe is no operation of the program."""
    start = Start(tmp_path)
    start.put("journal")
    before = start.volume.recorder.since(0)
    start.put("note", by_hook=True)
    start.is_hook = True
    start.volume.unlink("journal")

    assert before
    assert start.volume.recorder.since(0) == before


@pytest.mark.parametrize("is_trusted", [True, False])
def test_a_file_that_is_synced_or_removed_after_the_start_is_not_named(tmp_path, is_trusted):
    """The start may end between a write and its sync."""
    start = Start(tmp_path)
    start.put("log")
    start.put("temporary")
    start.volume.end_first_start(is_trusted=is_trusted)
    start.volume.unlink("temporary")
    start.volume.fsync_directory("")
    start.volume.fsync("log", start.volume.open("log", os.O_RDWR))

    assert (content(start.volume), start.volume.first_files) == ({"log": b"1"}, [])


def test_posix_loses_the_name_of_a_synced_file(tmp_path):
    """Its folder was never synced."""
    start = Start(tmp_path, ext4=False)
    start.put("key", sync=True)

    assert (start.left(), start.volume.first_files) == ({}, ["key"])


def test_no_draw_keeps_a_file_that_is_tested(tmp_path):
    """These draws would keep all that was not synced."""
    start = Start(tmp_path)
    start.put("key")
    start.volume.end_first_start(is_trusted=False)

    start.volume.power_loss(lambda below: below - 1)

    assert content(start.volume) == {}
