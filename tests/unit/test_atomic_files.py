"""A file is replaced whole, and is on the disk afterwards."""

import errno
import os
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from reprise.cluster.atomic_files import append_whole, replacing, write_atomically
from reprise.harness.run_result import RunResult
from reprise.harness.store import Store


def test_the_content_is_synced_before_the_rename_and_the_folder_after_it(tmp_path, monkeypatch):
    """Otherwise a power loss could leave an empty file under the name, or the old one."""
    file, syncs = tmp_path / "results.json", []
    file.write_bytes(b"old")

    def note(descriptor):
        synced = Path(f"/proc/self/fd/{descriptor}")
        syncs.append(("folder" if synced.is_dir() else synced.read_bytes(), file.read_bytes()))

    monkeypatch.setattr(os, "fsync", note)
    write_atomically(file, b"new")

    assert syncs == [(b"new", b"old"), ("folder", b"new")]


def test_an_error_leaves_the_old_file_and_no_other(tmp_path):
    """Readers never see the draft."""
    file = tmp_path / "results.json"
    file.write_bytes(b"old")

    with pytest.raises(TypeError), replacing(file) as draft:
        draft.write_bytes("no bytes")

    assert {path: path.read_bytes() for path in tmp_path.iterdir()} == {file: b"old"}


def test_the_draft_of_a_killed_writer_goes_with_the_next_write(tmp_path):
    """That of a writer which still runs stays, and so does a user's file with a similar name."""
    ended = subprocess.Popen(["true"])
    ended.wait()
    kept = {f".run[1].json.{os.getppid()}.part", ".run[1].json.mine.part"}
    for name in (*kept, f".run[1].json.{ended.pid}.part"):
        (tmp_path / name).touch()

    write_atomically(tmp_path / "run[1].json", b"new")

    assert {path.name for path in tmp_path.iterdir()} == {"run[1].json", *kept}


def test_only_a_file_system_that_cannot_sync_at_all_is_excused(tmp_path, monkeypatch):
    """An error of the disk is raised."""
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(errno.EINVAL, "")))
    write_atomically(tmp_path / "file", b"first")

    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(errno.EIO, "broken")))
    with pytest.raises(OSError, match="broken"):
        write_atomically(tmp_path / "file", b"second")
    assert (tmp_path / "file").read_bytes() == b"first"


def test_a_line_that_cannot_be_synced_is_taken_back(tmp_path, monkeypatch):
    """The next line would otherwise be joined to a part of it."""
    file = tmp_path / "journal"
    file.write_bytes(b"one\n")
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(errno.ENOSPC, "full")))

    with pytest.raises(OSError, match="full"):
        append_whole(file, b"two\n")
    assert file.read_bytes() == b"one\n"


@pytest.mark.parametrize(("valid", "is_synced"), [(True, False), (False, True), ("unknown", True)])
def test_only_a_provisional_run_that_passes_needs_no_sync(tmp_path, monkeypatch, valid, is_synced):
    """A search has thousands of these. Of any other, the logs and folders are synced too."""
    synced = set()
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.add(os.fstat(descriptor).st_ino))
    run = Store(tmp_path / "store").create("set", "now")
    run.is_provisional = True
    run.write_scenario("")
    (run.node("n1") / "node.log").touch()

    run.write_results(RunResult(valid=valid))

    needed = {path.stat().st_ino for path in [tmp_path, *tmp_path.rglob("*")]}
    assert synced >= needed if is_synced else not synced
