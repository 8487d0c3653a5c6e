"""What the core reports for the trace: votes, removed entries, lost matches and read indexes."""

from raft_peers import acknowledged, entries, lead, make, restored, work

from reprise.cluster.reference.bugs.commit_bugs import CommitsOwnTail
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import Append, AppendReply, HardState, VoteRequest
from reprise.cluster.trace import MatchLost, ReadConfirmed, Truncated, VoteDecided


def decided(raft, event):
    return [fields for ready in work(raft) for kind, fields in ready.decisions if kind is event]


def voter(vote="", kind=Raft):
    disk = restored(HardState(3, vote, 0), entries=entries(1, 5, term=3))
    return make("n2", disk=disk, kind=kind)


def asked(raft, term, index, last_term, *, pre=False, now_ns=0):
    raft.step(VoteRequest("n1", "n2", term, pre, index, last_term), now_ns)
    (vote,) = decided(raft, VoteDecided)
    return vote["granted"], vote["reason"], vote["voted_for"]


def test_a_vote_is_reported_with_the_reason_of_a_refusal():
    """Each rule that refuses a vote has its own reason."""
    assert asked(voter(), 3, 5, 3) == (True, "", "")
    assert asked(voter("n3"), 3, 5, 3) == (False, "voted", "n3")
    assert asked(voter("n3"), 4, 4, 3) == (False, "log", "")
    assert asked(voter(), 2, 9, 2) == (False, "earlier_term", "")


def test_a_vote_that_is_ignored_for_a_living_leader_is_reported():
    """There is no reply, so only the trace tells why the candidate waits."""
    raft = voter()
    raft.step(Append("n3", "n2", 3, 5, 3, 0, ()), 0)
    work(raft)

    assert asked(raft, 4, 9, 3, pre=True) == (False, "hears_leader", "")


def test_removed_entries_are_reported_with_their_sender():
    """A leader of a later term replaces entries 4 and 5."""
    raft = voter()

    raft.step(Append("n1", "n2", 4, 3, 3, 0, entries(4, 4, term=4)), 0)

    assert decided(raft, Truncated) == [
        {"first": 4, "last": 5, "old_term": 3, "new_term": 4, "sender": "n1"}
    ]
    raft.step(Append("n1", "n2", 4, 4, 4, 0, entries(5, 5, term=4)), 0)
    assert decided(raft, Truncated) == []


def test_a_follower_commits_no_further_than_an_append_has_matched():
    """Its entries 4 and 5 may be of an old leader; the seeded bug R-D2 commits them."""
    right, wrong = voter(), voter(kind=CommitsOwnTail)

    for raft in (right, wrong):
        raft.step(Append("n1", "n2", 4, 2, 3, 5, entries(3, 3, term=3)), 0)

    assert (right.commit, wrong.commit) == (3, 5)


def test_entries_removed_without_a_conflict_show_equal_terms():
    """A late append that truncates is a known mistake; its event differs from a rightful one."""

    class Truncating(Raft):
        __slots__ = ()

        def _take_entries(self, taken, sender):
            self.log.cut(taken[0].index)
            self.log.extend(taken)

    raft = voter()
    raft.__class__ = Truncating

    raft.step(Append("n1", "n2", 3, 1, 3, 0, entries(2, 3, term=3)), 0)

    assert decided(raft, Truncated) == [
        {"first": 2, "last": 5, "old_term": 3, "new_term": 3, "sender": "n1"}
    ]


def test_a_follower_that_lost_acknowledged_entries_is_reported():
    """The leader probes after what was acknowledged, and the follower does not have it."""
    leader = lead()
    acknowledged(leader)
    progress = leader._progress["n2"]
    progress.probe()
    leader.propose(b"y", 0)
    work(leader)

    leader.step(AppendReply("n2", "n1", 1, False, progress.match, 1, 1), 0)

    assert decided(leader, MatchLost) == [{"follower": "n2", "before": 2, "index": 1}]


def test_a_confirmed_read_is_reported_with_the_commit_index():
    """The report can tell whether the leader knew the newest commit."""
    alone = make("n1", ("n1",))
    alone.campaign(0)
    work(alone)
    alone.read(7, 0)

    assert decided(alone, ReadConfirmed) == [
        {"requester": "n1", "request": 7, "index": 1, "term": 1, "commit": 1}
    ]
