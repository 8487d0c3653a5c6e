"""The events in the growing log of a node get their time and their process."""

from types import SimpleNamespace

import pytest

from reprise.cluster.raft_events import UNMATCHED_MAP, BecameLeader, EntriesApplied, UnreadLine
from reprise.cluster.worlds.log_times import BLOCK_BYTES, LogMarks
from reprise.cluster.worlds.system.node import Incarnation
from reprise.cluster.worlds.system.raft_logs import RaftLogs

START_NS = 1000


class Log:
    """The log of the node n1, and the world in which it is written."""

    def __init__(self):
        self.data, self.marks, self.blocks_read = b"", LogMarks(), 0
        self.slot = SimpleNamespace(
            name="n1",
            service=SimpleNamespace(raft_events=""),
            incarnations=[],
            running=False,
        )
        self.reader = RaftLogs(SimpleNamespace(slots={"n1": self.slot}, start_ns=START_NS), self)

    def launch(self, at_ns, ended_ns=-1):
        number = len(self.slot.incarnations) + 1
        self.slot.incarnations.append(
            Incarnation(number, len(self.data), ended_ns, began_ns=START_NS + at_ns)
        )

    def write(self, at_ns, data):
        self.marks.add(len(self.data), START_NS + at_ns)
        self.data += data

    def block(self, _node, start):
        self.blocks_read += 1
        start = start if start <= len(self.data) else 0
        return self.marks.block(start, self.data[start : start + BLOCK_BYTES])

    def read(self):
        self.reader.read()
        return [(event.at_ns, event.incarnation, event.body) for event in self.reader.events]


def leader(term):
    """Return the line of an event."""
    return b'{"raft":"leader","term":%d}\n' % term


@pytest.fixture
def log():
    """An empty one."""
    return Log()


def test_a_line_has_the_time_of_its_end_within_the_life_of_its_process(log):
    """The first start comes before the run, and a last line may be seen after the kill."""
    log.launch(-50, ended_ns=30)
    log.write(-40, leader(1) + leader(2)[:9])
    assert log.read() == [(1, 1, BecameLeader(term=1))]
    log.write(20, leader(2)[9:])
    log.write(35, leader(3))
    log.launch(40)
    log.write(50, leader(4) + leader(5)[:-1])

    assert [event[:2] for event in log.read()] == [(1, 1), (20, 1), (30, 1), (50, 2)]


def test_a_line_across_two_blocks_is_read(log):
    """A long log is read in parts."""
    log.launch(0)
    log.write(5, b"x" * (BLOCK_BYTES - 4) + b"\n" + leader(1))

    assert log.read() == [(5, 1, BecameLeader(term=1))]


def test_a_log_that_is_truncated_is_read_from_its_beginning_after_a_gap(log):
    """A script that redirects to /dev/stdout does that."""
    log.launch(0)
    log.write(5, leader(1) + leader(2))
    log.read()
    log.data = b""
    log.write(9, leader(3))

    assert [type(body) for _, _, body in log.read()[2:]] == [UnreadLine, BecameLeader]


def test_the_last_lines_of_a_recording_are_not_read_again_in_its_crash_state(log):
    """The state has them in its past, and in its log for the reader."""
    log.write(0, leader(1))
    log.launch(10)
    log.write(20, leader(2))

    assert log.read() == [(20, 1, BecameLeader(term=2))]


def test_a_program_that_has_another_use_for_the_field_has_no_events(log):
    """Its log is then left alone until the run is over."""
    log.launch(0)
    log.write(5, b'{"msg":"listening","raft":"10.0.0.1:7000"}\n')

    assert log.reader.so_far() == []
    blocks_read = log.blocks_read
    assert (log.reader.so_far(), log.blocks_read) == ([], blocks_read)


def test_a_number_that_a_kill_has_cut_is_not_joined_with_the_next_output(log):
    """Fields without braces do not show where they end."""
    log.launch(0)
    log.write(5, b"raft=applied index=11\nraft=applied index=1")
    log.launch(10)
    log.write(20, b"2027 INFO raft=leader term=2\n")

    assert [body for _, _, body in log.read()] == [
        EntriesApplied(index=11),
        UnreadLine(line="raft=applied index=1"),
        BecameLeader(term=2),
    ]


def test_the_lines_that_name_a_role_are_not_kept(log):
    """A report would show them as malformed events."""
    log.launch(0)
    log.write(5, b'{"raft":"follower","term":1}\n{"raft":"leader"}\n' + leader(1))

    assert log.read() == [(5, 1, BecameLeader(term=1))]


def test_a_map_that_has_matched_no_line_leaves_a_mark_once_the_run_is_over(log):
    """Until then, its line may still come."""
    log.slot.service.raft_events = {"leader": r"won term (?P<term>\d+)"}
    log.launch(0)
    log.write(5, b"won the term 1\n")
    assert (log.reader.so_far(), log.read()) == ([], [(1, 1, UNMATCHED_MAP)])
    log.write(9, b"won term 2\n")

    assert log.read() == [(9, 1, BecameLeader(term=2))]


def test_a_store_whose_only_events_are_malformed_is_told_so(log):
    """Otherwise it would seem to print none."""
    log.launch(0)
    log.write(5, b'{"raft":"applied","idx":1}\n')

    assert [type(body) for _, _, body in log.read()] == [UnreadLine]
