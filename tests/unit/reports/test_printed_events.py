"""The report of a store that prints events of Raft: timeline, story, logs and frames."""

import msgspec
import pytest
from msgspec.structs import replace
from store_runs import NODES, SECOND, call, fault, start, stop

from reprise.cluster.raft_events import KINDS, RaftEvent, UnreadLine
from reprise.cluster.trace import Reported, WorkLost
from reprise.cluster.worlds.log_times import LogTimes
from reprise.cluster.worlds.system.node import role_of, started
from reprise.harness.checkers.raft.violations import with_quotes
from reprise.harness.run_result import RunResult
from reprise.reports.element.in_logs import last_lines
from reprise.reports.element.short_form import short_story
from reprise.reports.findings import FindingContext, cards
from reprise.reports.key_steps import key_steps
from reprise.reports.merged_logs import merged_logs
from reprise.reports.node_log import NodeLog
from reprise.reports.page import ReportData, render
from reprise.reports.replica_lanes import lanes
from reprise.reports.reported_replicas import GROUPS_MAX
from reprise.reports.results.frames import events_frame
from reprise.reports.wording import event_phrase

STARTS = [replace(started(node, 1), at_ns=0) for node in NODES]


def printed(at_s, kind, node="n3", incarnation=1, **fields):
    body = msgspec.convert({"raft": kind, **fields}, RaftEvent)
    return Reported(at_ns=round(at_s * SECOND), node=node, incarnation=incarnation, body=body)


def crash(at_s, cause="power"):
    return replace(stop(at_s, cause=cause), incarnation=1)


def lane_of(*events):
    [lane] = [lane for lane in lanes([*STARTS, *events], NODES, 9 * SECOND) if lane.node == "n3"]
    return lane


def states(lane):
    return [(span.start_us // 10**6, span.state, span.term) for span in lane.spans]


SENTENCES = {
    "started": ({"term": 2, "vote": None}, "found on its disk: term 2, no vote"),
    "voted": ({"term": 2, "candidate": 1}, "voted for 1 in term 2"),
    "leader": (
        {"term": 2, "by": [1, 2], "voters": [1, 2, 3]},
        "became leader of term 2 with the votes of 1, 2 (2 of 3)",
    ),
    "appended": (
        {"index": 9, "first": 8, "entry_term": 2},
        "appended entries 8 to 9 of term 2 to its log",
    ),
    "acknowledged": ({"term": 2, "index": 9}, "acknowledged the log up to entry 9, in term 2"),
    "committed": ({"index": 9, "group": "a"}, "committed the log up to entry 9 (group a)"),
    "applied": ({"index": 9, "state": "{x}"}, "applied entry 9, and has state {x}"),
    "snapshot": ({"index": 1000}, "saved a snapshot at entry 1,000"),
    "installed": ({}, "installed a snapshot"),
    "read": ({"index": 9}, "answered a read from its state after entry 9"),
}


@pytest.mark.parametrize("kind", KINDS)
def test_each_kind_has_a_sentence_without_the_fields_that_are_left_out(kind):
    """A new kind needs one too."""
    fields, sentence = SENTENCES[kind]

    assert event_phrase(printed(1, kind, **fields)) == sentence


def test_the_lane_has_roles_and_terms_from_the_events():
    """The store calls n3 "c", which its vote as the winner tells. Asking it adds nothing."""
    lane = lane_of(
        printed(1, "voted", term=1, candidate="c"),
        printed(2, "acknowledged", term=1, index=1),
        printed(3, "voted", term=2, candidate="c"),
        printed(4, "leader", term=2),
        replace(role_of("n3", 1, "leader"), at_ns=5 * SECOND),
        printed(5, "acknowledged", term=2, index=2),
        printed(6, "voted", term=3, candidate="a"),
    )

    assert states(lane)[1:] == [
        (1, "candidate", 1),
        (2, "follower", 1),
        (3, "candidate", 2),
        (4, "leader", 2),
        (6, "follower", 3),
    ]


def test_three_kinds_give_the_applied_index_and_marks_but_no_roles():
    """A line that comes after the exit does not bring the node back."""
    lane = lane_of(
        printed(1, "applied", index=5),
        printed(2, "snapshot", index=5),
        crash(3),
        printed(4, "applied", index=6),
        start(5),
        printed(6, "started", incarnation=2, applied=5),
        printed(7, "installed", incarnation=2, index=9),
    )

    assert states(lane) == [(0, "running", 0), (3, "down", 0), (5, "running", 0)]
    assert lane.applied[1::2] == [5, -1, 5, 9]
    assert [mark.sign for mark in lane.marks] == ["start", "snapshot", "stop", "start", "install"]


def test_each_group_has_its_lane_and_of_many_that_of_a_finding_is_kept():
    """An exit ends all groups of its node."""
    events = [printed(1, "applied", index=1, group=f"g{number}") for number in range(20)]

    found = lanes([*STARTS, *events, crash(2)], NODES, 9 * SECOND, wanted_groups=["g19"])

    own = [lane for lane in found if lane.node == "n3"]
    assert (len(own), own[-1].group) == (GROUPS_MAX, "g19")
    assert {lane.spans[-1].state for lane in own} == {"down"}


ACKNOWLEDGED = printed(2, "acknowledged", term=1, index=8)
RESTARTED = printed(5, "started", incarnation=2, last_index=7)
LOST = WorkLost(at_ns=3 * SECOND, node="n3", incarnation=1, files=(("log", 0, 9),), names=())
QUOTING = {
    "checker": "raft",
    "what": with_quotes("n3 lacks entry 8", RESTARTED, ACKNOWLEDGED),
    "node": "n3",
    "time_ns": RESTARTED.at_ns,
}
TAKEN = (
    "acknowledged the log up to entry 8, in term 1, before the fsync: the power loss took entry 8"
)


def trace_with(*between):
    earlier = [printed(1, "leader", "n1", term=1), printed(1, "acknowledged", term=1, index=7)]
    return [*STARTS, *earlier, ACKNOWLEDGED, *between, start(4), RESTARTED]


def test_the_story_has_the_quoted_events_and_marks_the_wrong_one():
    """The terminal and the page of a night show them too."""
    trace = trace_with(crash(3), LOST)

    [card] = cards([QUOTING], FindingContext(history=[], trace=trace, system=True))

    assert [(line.text, line.here) for line in card.lines if line.sign == "reported"] == [
        ("became leader of term 1", False),
        (TAKEN, False),
        ("found on its disk: a log that ends at 7", True),
    ]
    assert "before the fsync" in short_story(card)[1]
    results = RunResult.from_json({"valid": False, "system": "store", "nodes": [*NODES]})
    steps = key_steps(QUOTING, ReportData(results=results, trace=trace))
    assert steps.states["n1"][-1] == "leader"


@pytest.mark.parametrize(
    ("between", "expected"),
    [
        ([crash(3), LOST], [", before the fsync: the power loss took entry 8"]),
        ([crash(3, "kill")], [", but then restarted without entry 8"]),
        ([crash(3), LOST, fault(3, "disk-truncate")], []),
        ([printed(2.5, "appended", index=7, entry_term=2), crash(3), LOST], []),
    ],
)
def test_the_story_of_a_lost_write_has_the_acknowledgement_that_a_crash_took(between, expected):
    """Damaged files and a later leader may take an entry that was synced."""
    history = [*call(2, "write", ["a", 2]), *call(6, "read", ["a", 1])]
    found = {"checker": "linearizable", "what": "stale", "operations": [1, 3]}

    [card] = cards(
        [found], FindingContext(history=history, trace=trace_with(*between), system=True)
    )

    texts = [line.text for line in card.lines if line.text.startswith("acknowledged")]
    assert [text.removeprefix(event_phrase(ACKNOWLEDGED)) for text in texts] == expected


def test_event_lines_do_not_drown_the_lines_for_people(tmp_path):
    """Each keeps its time, and can be found."""
    events = b'{"raft":"applied","index":1}\n' * 5000
    writes = [events, b"first\n", events, events + b"second\nthird\n", events]
    offsets = [sum(map(len, writes[:at])) for at in range(len(writes))]
    size = (tmp_path / "log").write_bytes(b"".join(writes))
    times = LogTimes(size, offsets, [at * SECOND for at in range(len(writes))])

    log = NodeLog("n3", tmp_path / "log", times, has_events=True)

    rows = [(row.at_us // 10**6, row.text) for row in merged_logs([log], [], [], {}).merged]
    assert rows == [(0, "the run begins"), (1, "first"), (3, "second"), (3, "third")]
    assert [step.text for step in last_lines(log, 2 * SECOND, "said")] == ["said: first"]
    assert log.find(["second", "third"]) == {"second": 6, "third": 13}


def test_ten_times_as_many_events_do_not_make_the_page_larger():
    """Applies and snapshots are thinned."""

    def page_size(count):
        kinds = ("applied", "applied", "snapshot")
        bodies = (KINDS[kinds[at % 3]](index=100_000 + at) for at in range(count))
        events = [
            Reported(at_ns=SECOND + at * 1000, node="n3", incarnation=1, body=body)
            for at, body in enumerate(bodies)
        ]
        results = RunResult.from_json({"valid": True, "system": "store"})
        return len(render(ReportData(results=results, trace=[*STARTS, *events])))

    assert page_size(100_000) < 1.1 * page_size(10_000)


def test_the_frame_of_events_has_a_column_for_each_printed_field():
    """A hash may not fit into 64 bits, and a group may be a number or a text."""
    frame = events_frame(
        [
            *STARTS,
            printed(1, "applied", index=5, state=2**63),
            printed(2, "applied", index=6, state="ab", group="g"),
            replace(ACKNOWLEDGED, body=UnreadLine(line="{")),
        ]
    )

    applied = frame.query("raft == 'applied'")[["index", "state", "raft_group"]]
    assert applied.to_numpy().tolist() == [[5, str(2**63), "0"], [6, "ab", "g"]]
    assert (frame["raft"].iloc[-1], frame["line"].iloc[-1]) == ("unread", "{")
