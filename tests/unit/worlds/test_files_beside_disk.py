"""The files that a node changes outside of its disk and its folder."""

import os

import pytest

from reprise.cluster.worlds.disks.beside_disk import FilesBesideDisk


@pytest.mark.parametrize(("name", "is_named"), [("count", True), ("heartbeat", False)])
def test_a_few_bytes_that_are_overwritten_in_place_may_be_data(tmp_path, name, is_named):
    """An index of the records on the disk need not be larger."""
    (folder := tmp_path / "node").mkdir()
    (folder / "data").symlink_to("/proc")  # any other file system
    with (tmp_path / name).open("wb", buffering=0) as file:
        file.write(b"0")
        beside = FilesBesideDisk(folder, (), lambda: [os.getpid()])
        os.pwrite(file.fileno(), b"7", 0)

        assert (str(tmp_path / name) in beside.changed_outside_folder()) is is_named
