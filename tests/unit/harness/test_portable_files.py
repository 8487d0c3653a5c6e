"""What a run stores of its nodes can be uploaded."""

import os
import stat

import pytest

from reprise.cluster.worlds.linux.portable_files import CHANGES_FILE
from reprise.harness.store import RunFolder


@pytest.fixture
def data(tmp_path):
    folder = RunFolder(tmp_path / "run").node("n1") / "data"
    folder.mkdir()
    return folder


def settled(data, *, keep=True):
    RunFolder(data.parents[2]).settle_disks(keep=keep)
    return (data.parent / CHANGES_FILE).read_text().splitlines()


def test_no_file_is_lost_for_its_name(data):
    """Also not if its new name is taken or too long. A second pass changes nothing."""
    names = ["a:b", "a%3Ab", ":" * 200, ":" * 201, os.fsdecode(b'\xff"<>|*?\r\n')]
    for number, name in enumerate(names):
        (data / name).write_text(str(number))

    changes = settled(data)

    assert sorted(file.read_text() for file in data.iterdir()) == [*"01234"]
    assert (data / "%FF%22%3C%3E%7C%2A%3F%0D%0A").exists()
    assert "data/a%3Ab~2: its name was 'a:b'" in changes
    assert len(changes) == len(settled(data)) == 4


def test_only_links_to_own_files_stay_and_they_survive_a_move(data, tmp_path):
    """Nothing outside the run is changed."""
    (tmp_path / "not:ours").touch()
    (data / "12:00").mkdir()
    (data / "12:00" / "state").write_text("kept")
    own = {"a": "b", "b": "/elsewhere/nodes/n1/data/12:00/state", "c": "12:00/state"}
    own["short"] = "/tmp/reprise-0-nodes/6de78879/n1/data/c"
    astray = {"out": tmp_path, "up": "../../../..", "gone": "x", "loop": "loop", "around": "."}
    for name, target in (own | astray).items():
        (data / name).symlink_to(target)

    changes = settled(data)

    moved = data.rename(tmp_path / "moved")
    links = {file.name: file.read_text() for file in moved.iterdir() if file.is_symlink()}
    assert links == dict.fromkeys(own, "kept")
    assert sum("removed a link" in line for line in changes) == len(astray)
    assert (tmp_path / "not:ours").exists()


def test_sockets_go_and_closed_files_open_also_beside_the_disk_of_a_pass(data):
    """A node may write into its whole folder."""
    os.mknod(data.parent / "socket", stat.S_IFSOCK)
    os.mkfifo(data.parent / "pipe")
    (data.parent / "closed").touch(0)

    assert len(settled(data, keep=False)) == 3
    assert {file.name for file in data.parent.iterdir()} == {"closed", CHANGES_FILE}
    assert (data.parent / "closed").stat().st_mode & stat.S_IRUSR
