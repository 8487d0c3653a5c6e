"""Equal files are stored once, an edit reaches no other copy, and ``keep`` covers guards."""

import os
import time

import pytest

from reprise.commands.campaign.nightly.equal_files import share_equal_files
from reprise.commands.campaign.nightly.guard_folders import new_guard_folder, prune_guards
from reprise.harness.records.project import Project, write_project
from reprise.harness.records.run_copies import copy_run, include_run

FILES = {"server": b"\0binary", "server.py": b"text", "state.db": b"\0written"}


def stored(folder):
    (folder / "project").mkdir(parents=True)
    for name, content in FILES.items():
        (folder / "project" / name).write_bytes(content)
    for name in ("scenario.toml", "history.jsonl"):
        (folder / name).write_text("text")
    hashes = {name: name for name in FILES}
    write_project(folder, Project(root="/", main="server.py", files=hashes, written=["state.db"]))
    return folder


def shared(one, other):
    names = (file.relative_to(one) for file in one.rglob("*") if file.is_file())
    return {name.name for name in names if (one / name).samefile(other / name)}


def test_a_binary_is_stored_once_for_the_runs_and_once_for_the_memory(tmp_path):
    """It is read-only then. Texts stay apart, and so does what the program writes to."""
    names = (
        "set/1",
        "set/2",
        "guards/n/1/set/3/shrunk",
        "memory/n/runs/set/1",
        "memory/m/runs/a/1",
    )
    first, second, of_guard, kept, other_kept = (stored(tmp_path / name) for name in names)

    share_equal_files(tmp_path)

    assert shared(first, second) == shared(first, of_guard) == {"server"}
    assert (shared(kept, other_kept), shared(first, kept)) == ({"server"}, set())
    assert not (first / "project/server").stat().st_mode & 0o222


@pytest.mark.parametrize("difference", ["content", "readers"])
def test_a_copy_that_differs_from_its_record_stays_as_it_is(tmp_path, difference):
    """The user has replaced it, or has closed it to others."""
    first, second = stored(tmp_path / "set/1"), stored(tmp_path / "set/2")
    (first / "project/server").chmod(0o644)
    (second / "project/server").chmod(0o644 if difference == "content" else 0o600)
    if difference == "content":
        (second / "project/server").write_bytes(b"\0BINARY")

    share_equal_files(tmp_path)

    assert shared(first, second) == set()


def test_an_edit_of_a_run_reaches_neither_the_memory_nor_a_night(tmp_path):
    """A night links only what nobody edits."""
    run = stored(tmp_path / "set/1")

    copy_run(run, tmp_path / "memory")
    include_run(tmp_path / "night", run)

    assert shared(run, tmp_path / "memory") == set()
    assert shared(run, tmp_path / "night/runs/set/1") == {"history.jsonl", "server", "state.db"}


def test_the_copy_of_an_image_keeps_its_links_and_empty_folders(tmp_path):
    """Two names of one file stay one file, but another than the original."""
    (image := tmp_path / "run/cause-1/image").mkdir(parents=True)
    (image / "empty").mkdir()
    (image / "log").write_text("text")
    (image / "second").hardlink_to(image / "log")
    (image / "current").symlink_to("nowhere")

    copy_run(tmp_path / "run", tmp_path / "copy")

    copy = tmp_path / "copy/cause-1/image"
    assert (copy / "second").samefile(copy / "log")
    assert not (copy / "log").samefile(image / "log")
    assert ((copy / "empty").is_dir(), str((copy / "current").readlink())) == (True, "nowhere")


def test_keep_deletes_old_guards_unless_they_run_or_were_used(tmp_path):
    """A killed guard has no results. One that the user has given a name never gets old."""
    names = {"ended": "20260101T000000.000Z", "killed": "20260102T000000.000Z"}
    names |= {"used": "20260103T000000.000Z", "named": "mine", "young": "29990101T000000.000Z"}
    folders = {kind: stored(tmp_path / "guards/n" / name) for kind, name in names.items()}
    for kind in names.keys() - {"killed"}:
        (folders[kind] / "results.json").touch()
    (folders["used"] / "notes.txt").touch()
    os.utime(folders["used"] / "notes.txt", (time.time() + 1,) * 2)

    with new_guard_folder(tmp_path, "n") as running:
        deleted = prune_guards(tmp_path, "n", 1, time.time() + 60)

    left = {kind for kind, folder in folders.items() if folder.exists()}
    assert (deleted, left, running.exists()) == (2, {"used", "named", "young"}, True)
