"""A planned fault with several rounds is done only in part unless each round has its effect."""

import pytest

from reprise.cluster.raft_events import BecameLeader, EntriesAppended, NodeStarted
from reprise.cluster.trace import Fault, Reported, Stopped
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.abandoned_terms import tails_in
from reprise.harness.checkers.run.episode_effects import EpisodeFacts
from reprise.harness.checkers.run.episode_facts import PLANNED_DONE, PLANNED_IN_PART
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.nemesis.episodes.listed_faults import effect_of

OLD_LEADER = "crash of an old leader after the event acknowledged"
SECOND_CRASH = "second crash after the event acknowledged"
INSTALLS = "interrupted installs after the event started"
SNAPSHOTS = "interrupted snapshots after the event applied"
WHERE = {"node": "n1", "incarnation": 0}


def printed(*bodies, at_ns=5):
    return [Reported(body=body, at_ns=at_ns, **WHERE) for body in bodies]


def appended(term, first, last, **more):
    return EntriesAppended(entry_term=term, first=first, index=last, **more)


def is_in_part(fault, steps, counts, events=()):
    """Return what an episode that has come to its end, and has had some crash, counts as."""
    entry = {"entry": f"system: {fault}"}
    done = {**entry, "steps": steps, "counts": counts, "nodes": ["n1"], "struck": {"n1": "there"}}
    history = [
        Operation(process=NEMESIS, type="info", f="episode", time_ns=at_ns, value=value)
        for at_ns, value in ((1, entry), (9, done))
    ]
    trace = [Fault(action="cut", target="n1>n2", at_ns=2, **WHERE)]
    trace += [Stopped(cause=how, exit_code=-9, at_ns=3, **WHERE) for how in ("kill", "power")]
    run = Run(
        nodes=("n1",), history=history, trace=trace, options={}, final_state={}, raft_events=events
    )
    facts = EpisodeFacts(effect_of).check(run).facts
    assert [*facts[PLANNED_DONE]] == [entry["entry"]]  # so no search waits for it again
    return PLANNED_IN_PART in facts


@pytest.mark.parametrize(("crashes", "in_part"), [(1, True), (2, False)])
def test_each_crash_must_strike(crashes, in_part):
    """One is not enough."""
    steps = ["await-crash 3000", "await-crash 15000"]

    assert is_in_part(SECOND_CRASH, steps, {"crash points": crashes}) is in_part


@pytest.mark.parametrize(("errors", "in_part"), [(0, True), (1, False)])
def test_the_disk_of_a_failed_install_must_return_an_error(errors, in_part):
    """The crashes before it do not stand for that."""
    counts = {"crash points": 1, "disk errors": errors}

    assert is_in_part(INSTALLS, ["await-crash 9", "await-error 9"], counts) is in_part


@pytest.mark.parametrize(("worked", "in_part"), [(0, True), (1, False)])
def test_a_snapshot_that_works_without_its_crash_has_no_such_step(worked, in_part):
    """One that has failed may have it."""
    steps = ["maintain follower snapshot", "await-crash 0"] * 2
    counts = {"crash points": 1, "maintenance snapshot": worked}

    assert is_in_part(SNAPSHOTS, steps, counts) is in_part


def test_an_old_leader_must_have_had_a_tail():
    """One of an earlier episode does not count."""
    steps, counts = ["release", "await-crash 3000"], {"crash points": 1}
    tail = appended(1, 1, 7), appended(2, 6, 6)

    assert not is_in_part(OLD_LEADER, steps, counts, printed(*tail))
    assert is_in_part(OLD_LEADER, steps, counts, printed(*tail, at_ns=0))
    assert is_in_part(OLD_LEADER, steps, counts, printed(appended(1, 1, 5), appended(2, 6, 6)))
    assert is_in_part(OLD_LEADER, steps * 2, {"crash points": 2}, printed(*tail))


def test_a_tail_shows_in_any_order_and_without_appends_but_only_within_a_group():
    """A start and an election tell where logs end."""
    elected = BecameLeader(term=2, last_index=5, last_term=1)

    assert tails_in(printed(elected, NodeStarted(last_index=7, last_term=1))) == 1
    assert tails_in(printed(elected, NodeStarted(last_index=5, last_term=1))) == 0
    assert tails_in(printed(elected, appended(1, 1, 7, group=2))) == 0
