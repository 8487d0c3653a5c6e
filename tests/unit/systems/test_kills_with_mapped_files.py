"""When the state of a kill is known although files are written through memory."""

import os
import pickle

import pytest
from msgspec.structs import replace

from reprise.cluster.worlds.disks.crash_images.complete_times import complete_times, latest_within
from reprise.cluster.worlds.disks.mounted.held_changes import BEGINNING, HeldChanges
from reprise.cluster.worlds.disks.recorded_operations import FileOperation, FileRecording
from tests.unit.systems.test_cluster_states import MS, exploration, life_with, tried
from tests.unit.worlds.test_recorded_volume import Disk

KILL_AT_LOG = "system leader: kill at write of log while serving"
UNLINK, SET_ATTRIBUTES, OPEN, READ, WRITE, FSYNC = 10, 4, 14, 15, 16, 20


def recording_of(*changes):
    operations = [
        FileOperation(kind, file, at_ns=at * MS, mapped=True) for kind, file, at in changes
    ]
    return FileRecording(operations=operations, start=0, data="", stacks=[])


def known_ms(recordings, rounds_ms, among):
    times = complete_times(recordings, [(first * MS, end * MS) for first, end in rounds_ms])
    return [at for at in among if latest_within(times, (at * MS, at * MS)) is not None]


def test_a_state_is_known_from_the_last_page_of_any_disk_to_a_round_that_brings_none():
    """The rounds at 9 and 19 bring a page, each to another disk."""
    disks = [recording_of(("write", 2, 10)), recording_of(("write", 2, 20))]

    known = known_ms(disks, [(2, 3), (9, 11), (12, 13), (14, 15), (19, 21), (22, 23)], range(25))

    assert known == [0, 1, 2, 10, 11, 12, 13, 14, 20, 21, 22]


def test_without_a_write_through_memory_every_state_is_known():
    """A truncate hides nothing in such a file."""
    assert known_ms([recording_of(("truncate", 2, 5))], [], range(9)) == [*range(9)]


def test_a_round_counts_for_nothing_while_a_truncate_may_keep_pages_back():
    """The page at 520 shows that the kernel has let them go."""
    disk = recording_of(("write", 2, 10), ("truncate", 2, 500), ("write", 2, 520))
    rounds = [(at, at + 1) for at in (300, 490, 510, 530)]

    assert known_ms([disk], rounds, [300, 490, 510, 530]) == [300, 530]


def mapped_life(rounds_ms):
    """The logs get a page at 5 ms, and every 50 ms from then on."""
    return replace(life_with(mapped=True), rounds=[(at * MS, at * MS + 1) for at in rounds_ms])


def kills_of(life):
    turns = exploration(power=False).states
    turns.survey.take(pickle.loads(pickle.dumps(life)))
    return [order.state.crash for order in tried(turns.survey)], turns


def test_a_kill_moves_to_a_known_time_between_the_same_changes():
    """One that came just before a page would lack what the program had written to it."""
    life = mapped_life(range(40, 4000, 50))

    kills, turns = kills_of(life)

    assert not life.mapped_file()
    assert len({kill.kind for kill in kills}) > 3
    assert all(5 * MS <= kill.at_ns % (50 * MS) <= 40 * MS for kill in kills)
    assert turns.tries(KILL_AT_LOG)


def test_a_kind_without_a_known_time_is_left_to_real_kills():
    """The gap names the file and the attribute."""
    kills, turns = kills_of(mapped_life(range(40, 3000, 50)))

    assert kills
    assert max(kill.at_ns for kill in kills) < 3000 * MS
    assert turns.survey.gaps == [
        (
            "some kinds of crash state have no kill: log is written through memory "
            "(if it holds no data, name it in files_without_data)"
        )
    ]
    assert not turns.tries(KILL_AT_LOG)


def test_the_gap_names_a_second_mapped_file_too():
    """The busiest one need not be at fault."""
    life = mapped_life([])
    operations = life.disks["n2"].recording.operations
    operations[:] = [
        replace(operation, mapped=operation.kind == "write") for operation in operations
    ]

    assert life.why_no_kill().startswith("log and snap* are written through memory (name those")


def test_a_file_without_data_is_named_by_a_pattern_for_its_name_or_path(tmp_path):
    """Its pages are recorded as plain writes, and no change waits for them."""
    disk, pages = Disk(tmp_path), []
    disk.volume.make_directory("in", 0o750, None)
    stream = (tmp_path / "stream").open("wb")
    disk.volume.record(stream, ["lock.mdb", "in/*-shm"], lambda: pages.append(1))
    for path in ("in/lock.mdb", "in/db-shm", "db-shm", "in/clock.mdb"):
        disk.write(path, b"page", flags=0)

    assert [operation.path for operation in disk.replayed().operations if operation.mapped] == [
        "db-shm",
        "in/clock.mdb",
    ]
    assert len(pages) == 2


def test_only_the_truncate_of_a_file_that_may_be_mapped_can_hide_pages(tmp_path):
    """A start that empties its lock file hides none."""
    disk = Disk(tmp_path)
    disk.record()
    disk.write("lock", b"page", flags=0)
    handle = disk.volume.open("lock", os.O_RDWR | os.O_TRUNC)
    disk.volume.truncate("lock", 10)
    disk.volume.read(handle, 10, 0)
    disk.volume.truncate("lock", 20)

    truncates = [
        operation for operation in disk.replayed().operations if operation.kind == "truncate"
    ]

    assert [(change.offset, change.mapped) for change in truncates] == [
        (0, False),
        (10, False),
        (20, True),
    ]


@pytest.fixture
def changes():
    pipes = [*os.pipe(), *os.pipe()]
    held = HeldChanges()
    held.begin(f"/proc/self/fd/{pipes[1]}", f"/proc/self/fd/{pipes[2]}")
    yield held
    for pipe in pipes:
        os.close(pipe)


def request(operation, inode=5, flags=0, length=0, *, is_page=False):
    return BEGINNING.pack(operation, inode, flags, 0, length, is_page)


def test_only_changes_are_held_and_only_on_a_disk_with_mapped_files(changes):
    """A held page would keep the round from ending."""
    assert not changes.should_hold(request(UNLINK))
    changes.note_page()

    held = [request(UNLINK), request(OPEN, flags=os.O_TRUNC), request(SET_ATTRIBUTES, flags=8)]
    served = [*map(request, (OPEN, READ, FSYNC, SET_ATTRIBUTES)), request(WRITE, is_page=True)]
    assert all(map(changes.should_hold, held))
    assert not any(map(changes.should_hold, served))


def test_a_write_to_several_pages_of_a_mapped_file_is_not_held(changes):
    """A round would record a part of it, which no kill leaves."""
    changes.should_hold(request(WRITE, is_page=True))
    changes.note_page()

    assert not changes.should_hold(request(WRITE, length=5000))
    assert changes.should_hold(request(WRITE, inode=6, length=5000))
