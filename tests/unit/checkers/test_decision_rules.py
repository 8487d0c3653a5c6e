"""Rules of single decisions: votes, elections, commits, reads and the order of applying."""

import pytest
from checker_traces import TraceBuilder

from reprise.cluster.trace import (
    Committed,
    Installed,
    ReadAnswered,
    ReadAsked,
    ReadConfirmed,
    Reconfigured,
    SnapshotTaken,
    Started,
    VoteDecided,
)
from reprise.harness.checkers.reference.raft.invariants import RaftInvariants

LOGS = {"last_index": 5, "last_term": 1, "candidate_index": 5, "candidate_term": 1}


def broken(builder):
    """Return the rules that the trace breaks."""
    invariants = RaftInvariants()
    for event in builder.events:
        invariants.observe(event)
    return [found["invariant"] for found in invariants.violations]


def vote(builder, voter, candidate, term, **fields):
    about = {"pre": False, "granted": True, "reason": "", "voted_for": "", **LOGS, **fields}
    builder.emit(VoteDecided, voter, candidate=candidate, term=term, **about)


def voters(builder, node, *names, outgoing=(), index=0):
    builder.emit(
        Reconfigured,
        node,
        index=index,
        voters=names,
        outgoing=outgoing,
        learners=(),
        applied=False,
    )


def test_two_votes_of_one_node_in_a_term_break_a_rule():
    """It does not matter whether both candidates win, or whether the node restarted between."""
    builder = TraceBuilder()
    vote(builder, "n3", "n1", 2)
    vote(builder, "n3", "n1", 2)
    vote(builder, "n3", "n2", 3)
    vote(builder, "n3", "n2", 4, pre=True)
    vote(builder, "n3", "n1", 4, granted=False)
    assert broken(builder) == []

    vote(builder, "n3", "n2", 2)
    assert broken(builder) == ["one vote per term"]


def test_a_vote_for_an_older_log_breaks_a_rule():
    """The voter has entries that the candidate lacks."""
    builder = TraceBuilder()
    vote(builder, "n3", "n1", 2, candidate_index=4)

    assert broken(builder) == ["vote for a newer log"]


def test_a_leader_needs_the_votes_of_a_quorum():
    """Its own vote counts; in a joint configuration both majorities must agree."""
    builder = TraceBuilder()
    voters(builder, "n1", "n1", "n2", "n3")
    vote(builder, "n2", "n1", 2)
    builder.lead("n1", 2)
    assert broken(builder) == []

    voters(builder, "n1", "n1", "n2", "n3", outgoing=("n1", "n4", "n5"), index=3)
    vote(builder, "n2", "n1", 3)
    builder.lead("n1", 3)
    assert broken(builder)[0] == "election by quorum"


@pytest.mark.parametrize(
    ("term", "acknowledged", "rules"),
    [
        (1, ("n1", "n2"), []),
        (1, ("n1",), ["commit by quorum"]),
        (2, ("n1", "n2"), ["commit of an earlier term"]),
    ],
)
def test_a_leader_commits_what_a_quorum_acknowledged_in_its_term(term, acknowledged, rules):
    """Others may have the entry by luck, and an entry of an earlier term may still be replaced."""
    builder = TraceBuilder()
    voters(builder, "n1", "n1", "n2", "n3")
    index = len(builder.log) + 1
    for node in builder.nodes:
        builder.append(node, (index, 1, b"x"))
    builder.emit(Committed, "n1", index=index, term=1, counted_term=term, acknowledged=acknowledged)

    assert broken(builder) == rules


def read(builder, node, request, applied):
    about = {"keys": ("x",), "index": 0, "role": "follower", "term": 1}
    builder.emit(ReadAnswered, node, request=request, applied=applied, **about)


def test_a_read_shows_what_was_committed_when_it_was_asked_for():
    """What is committed later may be missing."""
    builder = TraceBuilder()
    builder.emit(ReadAsked, "n2", request=1)
    builder.put()
    read(builder, "n2", 1, applied=1)
    assert broken(builder) == []

    builder.emit(ReadAsked, "n2", request=2)
    read(builder, "n2", 2, applied=1)
    assert broken(builder) == ["stale read"]


def test_a_new_leader_confirms_no_read_before_its_first_commit():
    """It may not know yet what its predecessor committed."""
    builder = TraceBuilder()
    fields = {"requester": "n2", "request": 1, "index": 1, "commit": 1}
    builder.emit(ReadConfirmed, "n1", **fields, term=1)
    assert broken(builder) == []

    builder.emit(ReadConfirmed, "n1", **fields, term=2)
    assert broken(builder) == ["read before the first commit"]


def test_an_entry_is_applied_once_and_in_order():
    """Also after a restart and after a received snapshot."""
    builder = TraceBuilder()
    builder.put()
    builder.put()
    builder.emit(Installed, "n3", index=10, state_hash=0)
    assert broken(builder) == []

    builder.emit(
        Started,
        "n2",
        have=3,
        snapshot_index=0,
        restored=False,
        last_index=3,
        commit=3,
        row_horizon=0,
        torn_bytes=0,
    )
    builder.apply("n2", 3)
    assert broken(builder) == ["apply order"]


def test_a_snapshot_does_not_set_the_applied_index_back():
    """Entry 3 was applied while the snapshot at 2 was written."""
    builder = TraceBuilder()
    builder.put()
    builder.put()
    fields = {"index": 2, "size_bytes": 1, "state_hash": 0}
    builder.emit(SnapshotTaken, "n1", **fields, durable_applied=3)
    builder.emit(SnapshotTaken, "n1", **fields)
    assert broken(builder) == []

    builder.emit(SnapshotTaken, "n1", **fields, durable_applied=2)
    assert broken(builder) == ["apply order"]
