"""The paths in the stream of a mounted disk, for an open file whose name was removed."""

import os

from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.recorded_volume import RecordedVolume
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.stream import read_stream


def test_a_write_has_a_path_as_long_as_its_file_has_any_name(tmp_path):
    """Another hard link stands in for the name that was opened."""
    volume = RecordedVolume(Backing(tmp_path), LedgerRecorder(), Device())
    volume.record((tmp_path / "stream").open("wb"))
    volume.make_directory("in", 0o700, None)
    handle = volume.create("in/a", os.O_RDWR, 0o600, None)
    volume.link("in/a", "b")
    volume.unlink("in/a", "/last")
    volume.remove_directory("in")
    volume.write("/last", handle, b"1", 0)
    volume.rename("b", "c")
    volume.write("/last", handle, b"2", 0)
    volume.unlink("c")
    volume.write("/last", handle, b"3", 0)
    volume.release(handle)
    volume.end_recording()

    with (tmp_path / "stream").open("rb") as file:
        operations = read_stream(file).recording.operations

    assert [operation.path for operation in operations if operation.kind == "write"] == [
        "b",
        "c",
        "",
    ]
