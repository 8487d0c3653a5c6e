"""Events of Raft are found in a store's output, whatever a logger or a kill has done to them."""

import re

import pytest

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesApplied,
    EntriesCommitted,
    NodeStarted,
    SnapshotInstalled,
    SnapshotSaved,
    UnreadLine,
    VoteGiven,
)
from reprise.cluster.raft_lines import events_in, without_events
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.systems.attributes import check_values

APPLIED = b'{"raft":"applied","index":5,"first":5}'
FIFTH = EntriesApplied(index=5, first=5)


def found(lines, described=""):
    """Return the events without their offsets."""
    return [event for _, event in events_in(lines, LogMap(described))]


@pytest.mark.parametrize(
    "line",
    [
        APPLIED,
        APPLIED + b"\r",
        b"12:00:01 INFO " + APPLIED + b" done",
        b"\x1b[32mspan{node=1}: " + APPLIED + b"\x1b[0m",
        b'{"first": 5, "index": 5, "level": {"name": "info"}, "raft": "applied"}',
        b'INFO node{id="n1"}: ' + APPLIED,
        b'{"raft":"applied","index":"5","first":"Some(5)"}',
        b'{"level":"INFO","events":[' + APPLIED + b"]}",
        rb'{"log":"{\"msg\":\"{\\\"raft\\\":\\\"applied\\\",\\\"index\\\":5,\\\"first\\\":5}\"}"}',
        rb'{"log":"\u001b[3mraft\u001b[0m=applied index=5 first=5\n"}',
        b"INFO [raft=applied, index=5, first=5] done",
        b"Jan 10 10:00:00.000 INFO applied an entry, first: 5, index: 5, raft: applied",
        b"index=5 cached first=5 raft=applied",
        b'INFO store: event=Event { raft: "applied", index: 5, first: Some(5) }',
    ],
)
def test_text_around_an_event_and_further_fields_are_ignored(line):
    """Any logger may print it."""
    assert found(line) == [FIFTH]


def test_each_event_comes_with_the_end_of_its_line():
    """That offset tells its time."""
    assert [*events_in(b"hello\n" + APPLIED + b"\nbye")] == [(6 + len(APPLIED), FIFTH)]


@pytest.mark.parametrize("line", [APPLIED, b'{"first":5,"index":5,"raft":"applied"}'])
def test_other_output_in_the_middle_of_an_event_never_loses_it_silently(line):
    """Otherwise the next apply would seem to have left one out."""
    for cut in range(len(line) + 1):
        events = found(line[:cut] + b"a warning\n" + line[cut:])

        assert events, cut
        assert all(not event.error for event in events if isinstance(event, UnreadLine))


def test_a_start_is_read_behind_the_line_that_a_kill_has_cut():
    """The next process goes on in the same line."""
    for cut in range(len(APPLIED)):
        assert found(APPLIED[:cut] + b'{"raft":"started"}') == [NodeStarted()]


def test_an_event_behind_a_cut_one_tells_that_one_is_missing():
    """Two threads may print at once."""
    unread, event = found(APPLIED[:12] + APPLIED)

    assert (unread.error, event) == ("", FIFTH)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (b'{"raft":"applied"}', "missing required field `index`"),
        (b'{"raft":"applied","index":"five"}', "Expected `int`, got `str`"),
        (b'{"raft":"applied","index":-1}', "Expected `int` >= 0"),
        (b'{"raft":"applied","index":5,"first":6}', "`first` must be"),
        (b'{"raft":"appended","index":9000000000,"first":1,"entry_term":1}', "`first` must be"),
        (b'{"raft":"aplied","index":5}', "did you mean `applied`?"),
        (b'{"raft":"unread","index":5}', "`unread` is no kind of event"),
        (b"index=4 raft=applied index=5", "two values for `index`"),
        (b'{"Raft":"applied","Index":5}', "its form is unknown"),
        (b"INFO map[index:5 raft:applied]", "its form is unknown"),
        (b'{:raft=>"applied", :index=>5}', "its form is unknown"),
    ],
)
def test_a_malformed_event_is_kept_with_its_mistake(line, error):
    """The lint shows it."""
    [unread] = found(line)

    assert error in unread.error


@pytest.mark.parametrize(
    "line",
    [
        b"[INFO]  agent.server.raft: snapshot complete up to: index=300",
        b"INFO:raft:applied index 5",
        b"INFO store::raft: committed, index: 5",
        b"DEBUG raft::read: index=5",
        b"listening raft=10.0.0.1:7000 term=3",
        b'{"logger":"raft","msg":"applied","index":5}',
    ],
)
def test_a_line_that_only_speaks_of_raft_is_no_event(line):
    """A logger or a module may have that name."""
    assert found(line) == []


@pytest.mark.parametrize("piece", [b"{", b'{"a":', b"a=[", b"a='", b"a=<"])
def test_a_line_with_endless_brackets_is_no_event(piece):
    """It ends neither in an error nor in a long search."""
    assert all(isinstance(each, UnreadLine) for each in found(piece * 2000 + b" raft=applied"))


def test_a_missing_vote_is_not_the_same_as_no_vote():
    """Only the second says that the node has not voted."""
    silent, without = found(b'{"raft":"started"}\n{"raft":"started","vote":null}')

    assert (silent.vote is None, without.vote is None) == (False, True)


def test_events_are_left_out_of_the_output_that_explains_an_exit():
    """An error that has landed in the line of an event stays."""
    output = f'fatal: no disk\n{APPLIED.decode()}\n{{"raft":"applied"panic: gone\n{{"raft":"n1"}}'

    assert without_events(output) == 'fatal: no disk\n{"raft":"applied"panic: gone\n{"raft":"n1"}'


ETCD = b"""\
INFO: newRaft 6f [peers: [6f,2b], term: 2, commit: 79, applied: 0, lastindex: 80, lastterm: 2]
INFO: 6f [logterm: 2, index: 80] sent MsgPreVote request to 2b at term 2
INFO: 6f [logterm: 2, index: 80, vote: 0] cast MsgPreVote for 2b [logterm: 2, index: 81] at term 2
INFO: 6f [logterm: 2, index: 80, vote: 0] cast MsgVote for 2b [logterm: 2, index: 81] at term 3
{"level":"info","msg":"6f [logterm: 3, index: 90] sent MsgVote request to 2b at term 4"}
{"level":"info","logger":"raft","msg":"6f became leader at term 4"}
{"level":"info","msg":"saved snapshot","snapshot-index":95}
INFO: 6f [commit: 200] restored snapshot [index: 200, term: 5]"""


def test_the_map_of_etcd_reads_votes_but_no_pre_votes():
    """Its log is text or JSON, by its release."""
    own, offered = {"last_index": 80, "last_term": 2}, {"candidate_index": 81, "candidate_term": 2}

    assert found(ETCD, "etcd") == [
        NodeStarted(term=2, **own),
        EntriesCommitted(index=79, term=2),
        VoteGiven(term=3, candidate="2b", **own, **offered, synced=False),
        VoteGiven(term=4, candidate="6f", last_index=90, last_term=3, synced=False),
        BecameLeader(term=4),
        SnapshotSaved(index=95),
        EntriesCommitted(index=200, entry_term=5),
        SnapshotInstalled(index=200),
    ]


HASHICORP = b"""\
[INFO]  agent.server.raft: initial configuration: index=1 servers=[]
[INFO]  agent.server.raft: entering candidate state: node="Node at a:1 [Candidate]" term=2
[INFO]  agent.server.raft: election won: tally=2
{"@level":"info","@message":"election won","@module":"raft","tally":2,"term":7}
[INFO]  agent.server.raft: snapshot complete up to: index=300
[INFO]  agent.server.raft: Installed remote snapshot"""


def test_the_map_of_hashicorp_finds_the_term_of_a_leader_in_old_releases_too():
    """These name it only when the election begins."""
    assert found(HASHICORP, "hashicorp") == [
        NodeStarted(),
        BecameLeader(term=2),
        BecameLeader(term=7),
        SnapshotSaved(index=300),
        SnapshotInstalled(),
    ]


def test_a_map_sees_no_colours_and_goes_before_the_fields_of_a_line():
    """It may add what the line does not say."""
    described = {"voted": {"line": r"term=(?P<term>\d+) for=(?P<candidate>\w+)", "synced": False}}
    line = b"raft=voted \x1b[3mterm\x1b[0m\x1b[2m=\x1b[0m0 for=n2"

    assert found(line, described) == [VoteGiven(term=0, candidate="n2", synced=False)]


@pytest.mark.parametrize(
    ("pattern", "anchored"),
    [
        (r".*a", r"^.*a"),
        (r"(?i)(.+?)a|b|.*c", r"(?i)^(.+?)a|b|^.*c"),
        (r"a(b|.*c)[|].*\|.*", r"a(b|.*c)[|].*\|.*"),
    ],
)
def test_leading_dots_of_a_pattern_are_tried_once_for_a_line(pattern, anchored):
    """Otherwise the time grows with the square of the line's length."""
    [compiled] = LogMap({"started": pattern})._patterns

    assert compiled.line.pattern == anchored


def test_a_mapped_line_may_look_like_the_rest_of_an_event():
    """Such a rest ends with a brace that it has not opened."""
    log_map = LogMap({"leader": r"won term (?P<term>\d+)"})

    [(_, event)] = events_in(b'"n1" won term 3 }', log_map)

    assert event == BecameLeader(term=3)


def test_a_mapped_line_whose_field_is_no_number_is_malformed():
    """It is not dropped silently."""
    [unread] = found(b"leading term two", {"leader": r"leading term (?P<term>\w+)"})

    assert unread.error.startswith("raft_events: Expected `int`")


@pytest.mark.parametrize(
    ("described", "error"),
    [
        ("openraft", "'openraft' is unknown; allowed: etcd, hashicorp, or a table"),
        (["etcd"], "the name of a library"),
        ({"elected": "x"}, "'elected' is no kind of event"),
        ({"leader": "won"}, "leader needs the field term"),
        ({"leader": r"(?P<trem>\d+)"}, "leader has no field 'trem'"),
        ({"leader": "("}, "is no regular expression"),
        ({"leader": {"term": 1}}, "a table that has one as `line`"),
        ({"leader": {"line": "won", "term": "high"}}, "leader: term is wrong"),
        ({"term": "term is up"}, "term needs the field term"),
    ],
)
def test_a_wrong_map_is_refused_with_its_mistake(described, error):
    """That happens when the system is loaded."""
    with pytest.raises(ValueError, match=f"^raft_events: .*{re.escape(error)}"):
        check_values({"raft_events": described})
