"""Which changes in the folder of a node make the disk control long."""

import pytest

from reprise.cluster.worlds.disks.beside_disk import FilesBesideDisk


@pytest.mark.parametrize(
    ("name", "size", "has_changed"),
    [("table", 100, True), ("settings", 100, False), ("pid", 5, False), ("data/log", 100, False)],
)
def test_only_a_file_that_may_hold_records_counts(tmp_path, name, size, has_changed):
    """A hook writes the settings, and the log is on the disk."""
    (tmp_path / "data").mkdir()
    files = FilesBesideDisk(tmp_path, {tmp_path / "settings"}, list)

    (tmp_path / name).write_bytes(bytes(size))

    assert files.have_changed() is has_changed
