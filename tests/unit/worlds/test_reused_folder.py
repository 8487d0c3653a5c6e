"""Tests the folder that holds one crash state after another, and the store that lends it out."""

import mmap
import os
import pickle
import shutil
import stat
import tempfile
from contextlib import closing, suppress
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks import shared_store
from reprise.cluster.worlds.disks.crash_images.image_files import write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.old_bytes import WINDOW_BYTES
from reprise.cluster.worlds.disks.crash_images.old_files import old_files_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.crash_images.reused_folder import ReusedFolder
from reprise.cluster.worlds.disks.extended_attributes import extended_of
from reprise.cluster.worlds.disks.recorded_operations import ROOT, FileRecording
from reprise.cluster.worlds.disks.recording import files as recorded_files
from reprise.cluster.worlds.disks.shared_store import SharedStore
from reprise.cluster.worlds.file_tree import entries_below
from reprise.cluster.worlds.linux import change_watch
from reprise.cluster.worlds.linux.repair_journal import repair

LARGE = 3 * WINDOW_BYTES


class Recorded:
    """A run on old files, which writes to `db` and makes the file `new`."""

    def __init__(self, top):
        (first := top / "first" / "tables" / "deep").mkdir(parents=True)
        first = first.parents[1]
        for name in ("old", "other", "tables/a", "tables/deep/b"):
            (first / name).write_text(name)
        (first / "link").symlink_to("old")
        for name in ("db", "large"):
            (first / name).write_bytes(b"x" * LARGE)
        with (
            (top / "bytes").open("wb") as data,
            closing(recorded_files.RecordedFiles(str(first), data)) as files,
        ):
            files.scan()
            start = len(files.operations)
            files.add("write", files.at(str(first / "db")), b"changed", offset=WINDOW_BYTES)
            (first / "new").touch()
            files.named(str(first / "new"), (ROOT, "new"))
        self._data, self.read_bytes = (top / "bytes").read_bytes(), 0
        recording = FileRecording(operations=files.operations, start=start, data="", stacks=[])
        old = old_files_of(recording, self._read)
        shared = ReplayedDisk(recording, self._read, ext4=True, old=old)
        plain = ReplayedDisk(recording, self._read, ext4=True)
        self.before, self.after = (
            image_of(shared, CrashState(point)).copy() for point in (start, start + 2)
        )
        (top / "expected").mkdir()
        write_image(image_of(plain, CrashState(start + 2)), str(top / "expected"))
        self.expected = tree(top / "expected")

    def _read(self, size, at):
        self.read_bytes += size
        return self._data[at : at + size]


def tree(folder):
    """All that a program can see of `folder`, but for times and inodes."""
    found = {}
    for path, status in [(folder, folder.lstat()), *entries_below(folder)]:
        is_file, is_link = stat.S_ISREG(status.st_mode), path.is_symlink()
        content = path.read_bytes() if is_file else is_link and path.readlink()
        about = status.st_mode, status.st_nlink, () if is_link else extended_of(str(path))
        found[str(path.relative_to(folder))] = (*about, content)
    return found


def write_through_mapping(data):
    before = (data / "large").stat()
    with (data / "large").open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[-1:] = b"!"
    os.utime(data / "large", ns=(before.st_atime_ns, before.st_mtime_ns))


def only_map(data):
    with (data / "db").open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[:1] = b"!"


def write_through_link(data):
    os.link(data / "tables/a", data.with_name("outside"))
    data.with_name("outside").write_text("changed")


def put_link_in_place_of_folder(data):
    shutil.rmtree(data / "tables")
    (data / "tables").symlink_to(data.with_name("users"))


def put_link_in_place_of_root(data):
    data.rename(data.with_name("moved"))
    data.symlink_to(data.with_name("users"))


def put_link_in_place_of_file(data):
    (data / "old").unlink()
    os.link(data.with_name("users") / "a", data / "old")


def give_attributes(data):
    for name in ("", "old", "tables/deep"):
        with suppress(OSError):  # this file system has none
            os.setxattr(data / name, "user.note", b"new")
        (data / name).chmod(0o710)


HARM = {
    "nothing": lambda _: None,
    "overwrite": lambda data: (data / "tables/deep/b").write_text("TABLES/DEEP/B"),
    "truncate": lambda data: os.truncate(data / "db", 5),
    "grow": lambda data: os.truncate(data / "old", LARGE),
    "map": only_map,
    "map and hide the time": write_through_mapping,
    "rename": lambda data: (data / "old").rename(data / "other"),
    "rename a folder": lambda data: (data / "tables").rename(data / "renamed"),
    "delete": lambda data: [(data / name).unlink() for name in ("link", "db", "tables/a")],
    "delete all": lambda data: [shutil.rmtree(data), data.mkdir(), (data / "strange").touch()],
    "create": lambda data: (data / "tables/deep/more/further").mkdir(parents=True),
    "pipe": lambda data: [(data / "old").unlink(), os.mkfifo(data / "old")],
    "hard link": write_through_link,
    "link as folder": put_link_in_place_of_folder,
    "link as root": put_link_in_place_of_root,
    "link as file": put_link_in_place_of_file,
    "attributes": give_attributes,
}


@pytest.fixture
def recorded(tmp_path):
    return Recorded(tmp_path)


@pytest.fixture
def store(tmp_path, monkeypatch):
    (tmp_path / "journals").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(shared_store, "changes_directory", lambda: tmp_path / "journals")
    store = SharedStore.new(os.getpid())
    yield store
    store.remove()


@pytest.mark.parametrize("watches", [0, 4, 1000])
@pytest.mark.parametrize("harm", HARM)
def test_what_one_state_does_to_old_files_reaches_nothing_else(
    tmp_path, monkeypatch, recorded, harm, watches
):
    """The next state is like a new copy and the user's files stay, also if watches are scarce."""
    monkeypatch.setattr(change_watch, "watches_max", lambda: watches)
    (users := tmp_path / "users").mkdir()
    (users / "a").write_text("the user's")
    users_before, data = tree(users), tmp_path / "data"
    with closing(ReusedFolder(str(data))) as folder:
        for _ in range(2):
            folder.lay_out(recorded.before)
            HARM[harm](data)
            folder.lay_out(recorded.after)

            assert tree(data) == recorded.expected
            assert tree(users) == users_before
            for name in ("outside", "moved"):
                shutil.rmtree(tmp_path / name, ignore_errors=True)
                (tmp_path / name).unlink(missing_ok=True)


def test_a_further_state_copies_only_the_window_that_differs(tmp_path, recorded):
    """Files that neither the recording nor the program has touched are not even read."""
    with closing(ReusedFolder(str(tmp_path / "data"))) as folder:
        folder.lay_out(recorded.before)
        recorded.read_bytes = 0
        folder.lay_out(recorded.after)

    assert 0 < recorded.read_bytes <= 2 * WINDOW_BYTES
    assert recorded.after.files.keys() == {"db", "new"}


def test_old_files_do_not_count_towards_the_limits_of_a_recording(tmp_path, monkeypatch):
    """Only what the run itself does is limited."""
    monkeypatch.setattr(recorded_files, "OPERATIONS_MAX", 2)
    monkeypatch.setattr(recorded_files, "DATA_BYTES_MAX", 7)

    assert Recorded(tmp_path).expected["large"][-1] == b"x" * LARGE


def lend(store, image, folder):
    folder.mkdir()
    return store.lent_disk(image, folder)


def test_a_disk_goes_from_one_state_to_the_next_but_never_to_two(tmp_path, recorded, store):
    """A state that runs meanwhile gets a copy of its own; a later one mends the used disk."""
    with lend(store, recorded.before, tmp_path / "one"):
        (tmp_path / "one/old").write_text("changed")
    recorded.read_bytes = 0
    with lend(store, recorded.after, tmp_path / "two"):
        assert recorded.read_bytes < LARGE
        assert tree(tmp_path / "two") == recorded.expected
        (tmp_path / "two/old").write_text("changed")
        with lend(store, recorded.after, tmp_path / "three"):
            assert tree(tmp_path / "three") == recorded.expected


def test_a_disk_is_not_lent_again_if_it_may_still_change(tmp_path, recorded, store):
    """Neither after an interrupt, nor while a hook has one of its files open."""
    with suppress(KeyboardInterrupt), lend(store, recorded.before, tmp_path / "interrupted"):
        raise KeyboardInterrupt
    with lend(store, recorded.before, tmp_path / "open"):
        file = (tmp_path / "open/old").open("r+b", buffering=0)
    with file, lend(store, recorded.after, tmp_path / "next"):
        file.write(b"late")

        assert tree(tmp_path / "next") == recorded.expected
    assert (tmp_path / "interrupted/old").exists()


def test_a_store_lasts_until_its_owner_drops_the_last_reference(store):
    """A copy that comes back from a worker does not end it early."""
    other = SharedStore.new(os.getpid())
    path, at = other.path, other.add(b"old")
    copy = pickle.loads(pickle.dumps(other))
    del other
    assert copy.read(3, at) == b"old"
    assert path.exists()

    del copy

    assert not path.exists()


def test_the_next_run_removes_only_the_store_of_a_killed_search(tmp_path, store):
    """The journal names the owner, and not the worker that has made the store."""
    no_process = int(Path("/proc/sys/kernel/pid_max").read_text())
    orphan = SharedStore.new(no_process)

    repair(tmp_path / "journals")

    assert not orphan.path.exists()
    assert store.path.exists()
