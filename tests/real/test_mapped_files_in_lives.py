"""A rebuilt kill has what programs had written to their mappings by then, on all disks."""

import json
import subprocess
import sys
import tempfile
from bisect import bisect_right
from contextlib import ExitStack

import pytest

from reprise.cluster.worlds.disks.crash_images.complete_times import complete_times
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.disks.mounted.stream import read_stream
from reprise.cluster.worlds.disks.mounted.writeback import Writeback
from reprise.nemesis.episodes.recording_stages import UNDER_LOAD
from tests.real.test_crash_states_of_clusters import ROOT, states_of, subclass

pytestmark = [pytest.mark.real, pytest.mark.slow]

COUNTERS = """
import json, mmap, os, sys, threading, time

def count(folder, stores):
    file = os.open(f"{folder}/counter", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 8192)
    memory = mmap.mmap(file, 8192)
    for number in range(1, 200):
        began = time.monotonic_ns()
        memory[0] = memory[4096] = number
        stores.append((began, time.monotonic_ns()))
        if number % 50 == 0:
            os.ftruncate(file, 8192 + number)
        elif number % 7 == 0:
            memory.flush()
        elif number % 3 == 0:
            os.mkdir(f"{folder}/{number}")
        time.sleep(number % 5 / 1000)

stores = {folder: [] for folder in sys.argv[1:]}
threads = [threading.Thread(target=count, args=one) for one in stores.items()]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(json.dumps([*stores.values()]))
"""
COUNTS_TOO_EARLY = """
import mmap, os, sys
sys.path.insert(0, {example!r})
from process import halt
from server import Server, run

class CountsTooEarly(Server):
    def recover_log(self):
        file = os.open("length", os.O_RDWR | os.O_CREAT)
        os.ftruncate(file, 8)
        self.length = mmap.mmap(file, 8)
        length = int.from_bytes(self.length[:], "big")
        super().recover_log()
        if length > self.last:
            halt("the log is shorter than its header says")

    def append(self, entries):
        if {is_early}:
            self.length[:] = (self.last + len(entries)).to_bytes(8, "big")
        super().append(entries)
        self.length[:] = self.last.to_bytes(8, "big")

    def rewrite_log(self):
        self.length[:] = bytes(8)
        super().rewrite_log()

run(CountsTooEarly, sys.argv[1:-1])
"""


def recorded_counters(folder):
    """Return the streams of two disks, the rounds, and when each number was written to each."""
    with ExitStack() as files:
        streams = [files.enter_context(tempfile.TemporaryFile()) for _ in "ab"]
        with ExitStack() as mounts:
            disks = [mounts.enter_context(PowerDisk(folder / x, folder / f"{x}-up")) for x in "ab"]
            mounts.callback((writeback := Writeback()).end)
            for disk, stream in zip(disks, streams, strict=True):
                writeback.record(disk, stream)
            writeback.begin()
            words = [sys.executable, "-c", COUNTERS, *(disk.mount for disk in disks)]
            stores = json.loads(subprocess.check_output(words, timeout=120))
        return [*map(read_stream, streams)], writeback.rounds, stores


def test_at_each_complete_time_all_disks_have_what_the_memory_had(tmp_path, require):
    """The program notes the time before and after each of its writes."""
    require("fuse", "mounts the disks")
    streams, rounds, stores = recorded_counters(tmp_path)
    times = complete_times([stream.recording for stream in streams], rounds)

    for stream, own in zip(streams, stores, strict=True):
        disk, seen = ReplayedDisk(stream.recording, stream.read, ext4=True), set()
        for at_ns in (at_ns for span in times for at_ns in span if at_ns > own[0][0]):
            point = bisect_right(disk.operations, at_ns, key=lambda operation: operation.at_ns)
            content = image_of(disk, CrashState(point)).files["counter"][2]
            data = b"".join(
                piece or bytes(end - at) for at, end, piece in content.pieces((0, 8192))
            )
            begun, done = (sum(store[side] <= at_ns for store in own) for side in (0, 1))
            assert done <= data[4096] <= data[0] <= begun
            seen.add(data[0])
        # Without held changes, only each 50 ms would give one.
        assert len(seen) > 20


@pytest.mark.long("bugs")
@pytest.mark.parametrize("is_early", [True, False])
def test_a_kill_shows_a_mapped_header_that_is_written_before_its_entry(tmp_path, is_early):
    """A loss of all that is unsynced would take that header too. The right order passes."""
    server = tmp_path / "early.py"
    example = str(ROOT / "examples/raft_store")
    server.write_text(COUNTS_TOO_EARLY.format(example=example, is_early=is_early))

    result = states_of(
        UNDER_LOAD, tmp_path / "store", system=subclass(tmp_path, f"server = {str(server)!r}")
    )

    assert result.data["valid"] is not is_early
    assert ["shorter than its header" in cause for cause in result.causes] == [True] * is_early
    assert not is_early or result.data["crash_state"]["loss"] == "kill"
