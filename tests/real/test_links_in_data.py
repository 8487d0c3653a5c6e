"""Links in the data of a node are recorded, copied and stored as links, and never followed."""

from __future__ import annotations

import os
import signal
import stat
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks.crash_images.image_files import (
    differences,
    read_image,
    write_image,
)
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.directory_tree import DirectoryTree
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.disks.mounted.stream import read_stream
from reprise.cluster.worlds.linux.sparse_files import dig_holes, pack
from reprise.cluster.worlds.log_cutting import cut_logs
from reprise.cluster.worlds.reference.processes import ledgers

pytestmark = [pytest.mark.real, pytest.mark.slow]


def make_links(data: Path, outside: Path) -> dict[str, str]:
    """Make a folder with a file, and links of every kind; return where those lead."""
    (data / "folder").mkdir()
    (data / "folder/file").write_text("text")
    links = {
        "absolute": f"{data}/folder",
        "absolute-file": f"{data}/folder/file",
        "relative": "folder",
        "folder/up": "..",
        "dangling": f"{data}/nothing",
        "loop": f"{data}/loop",
        "outside": str(outside),
        "outside.log": f"{outside}/file",
    }
    for name, target in links.items():
        (data / name).symlink_to(target)
    return links


@pytest.fixture
def trap(tmp_path: Path, require) -> Iterator[Path]:
    """Yield a folder at which every call waits, until its disk is given up and the test fails."""
    require("fuse", "mounts the disks")
    with PowerDisk(tmp_path / "trap-source", tmp_path / "trap") as disk:
        disk._process.send_signal(signal.SIGSTOP)
        yield disk.mount
        disk._process.send_signal(signal.SIGCONT)
        assert disk.failure is None


def test_a_disk_records_links_and_loses_its_power(tmp_path, trap):
    """With an absolute link into the disk, its daemon waited for itself."""
    with tempfile.TemporaryFile() as stream:
        with PowerDisk(tmp_path / "source", tmp_path / "data") as disk:
            links = make_links(disk.mount, trap)
            disk.record(stream)
            (disk.mount / "absolute/new").write_text("more")
            (disk.mount / "absolute").rename(disk.mount / "renamed")
            links["renamed"] = links.pop("absolute")
            disk.settle()
            disk.limit(1 << 20)
            (disk.mount / "outside").unlink()
            (disk.mount / "outside").symlink_to(trap)
            disk.power_loss()
        streamed = read_stream(stream)
        replayed = ReplayedDisk(streamed.recording, streamed.read, ext4=True)
        image = image_of(replayed, CrashState(len(replayed.operations)))

        assert image.links == links
        assert sorted(image.files) == ["folder/file", "folder/new"]
        assert differences(image, str(tmp_path / "source/files"), []) == []


def test_data_with_links_is_listed_copied_and_stored(tmp_path, trap):
    """The links come back as they were."""
    (data := tmp_path / "run/nodes/n1/data").mkdir(parents=True)
    links = make_links(data, trap)
    tree = DirectoryTree(data, tmp_path / "kept")

    assert tree.files() == {"folder/file": 4}
    assert sorted(ledgers.image_of(data)) == ["folder/", "folder/file"]
    tree.keep("")
    tree.restore("")
    pack(data, tmp_path / "packed.tar.gz")
    dig_holes(data)
    cut_logs(tmp_path / "run")
    (tmp_path / "copy").mkdir()
    write_image(read_image(str(data)), str(tmp_path / "copy"))
    assert {name: str((tmp_path / "copy" / name).readlink()) for name in links} == links


@pytest.mark.parametrize("kept", ["folder", "folder/file"])
def test_a_folder_that_became_a_link_is_restored_in_its_place(tmp_path, kept):
    """What the link leads to is neither emptied nor overwritten."""
    data, outside = tmp_path / "data", tmp_path / "outside"
    for folder in (data / "folder", outside):
        folder.mkdir(parents=True)
        (folder / "file").write_text(folder.name)
    tree = DirectoryTree(data, tmp_path / "kept")
    tree.keep(kept)
    (data / "folder").rename(data / "old")
    (data / "folder").symlink_to(outside)

    tree.restore(kept)

    assert (outside / "file").read_text() == "outside"
    assert (data / "folder/file").read_text() == "folder"


def test_an_old_disk_has_its_hard_links_sockets_and_pipes(tmp_path):
    """A store may check its links at each start."""
    data = tmp_path / "data"
    (data / "checkpoint").mkdir(parents=True)
    (data / "snapshot").write_text("state")
    (data / "checkpoint/snapshot").hardlink_to(data / "snapshot")
    os.mkfifo(data / "pipe")
    os.mknod(data / "admin.sock", stat.S_IFSOCK | 0o600)
    tree = DirectoryTree(data, tmp_path / "kept")

    tree.keep("")
    tree.restore("")

    assert (data / "checkpoint/snapshot").samefile(data / "snapshot")
    assert (data / "snapshot").read_text() == "state"
    assert (data / "pipe").is_fifo()
    assert (data / "admin.sock").is_socket()
