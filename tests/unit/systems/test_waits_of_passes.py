"""A pass names each wait that it has sat out, and states that wait leave room for others."""

from types import SimpleNamespace

import msgspec
import pytest

from reprise.commands.campaign.judge.run_record import CONTROL, CRASH_STATE, RunRecord
from reprise.commands.campaign.search.waiting_states import WaitingStates
from reprise.harness.checkers.run.expired_waits import WAITED_OUT, expired_waits
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.cluster_states import StateCounts
from reprise.harness.run_result import Summary
from reprise.reports.tested import gap_phrases

SECOND = 10**9
REFUSED = "the recovery timeout of 30 s for read at a node that only answered refused"


def call(begin_s, end_s, f, outcome="ok", node="n2"):
    process, first = (NEMESIS, "info") if outcome == "fault" else (1, "invoke")
    error = "refused: not the leader" if outcome == "fail" else ""
    ended = {"type": "info" if outcome == "fault" else outcome, "node": node, "error": error}
    return [
        Operation(time_ns=begin_s * SECOND, process=process, f=f, type=first),
        Operation(time_ns=end_s * SECOND, process=process, f=f, **ended),
    ]


def refused(*times_s):
    return [event for time_s in times_s for event in call(time_s, time_s, "read", "fail")]


HEALED = call(0, 1, "catch-up", "fault")


@pytest.mark.parametrize(
    ("history", "waits"),
    [
        ([*HEALED, *refused(1, 20, 31, 32)], [REFUSED]),
        ([*HEALED, *refused(1, 20), *call(21, 21, "read"), *refused(22, 40)], []),
        ([*refused(1, 40), *call(41, 42, "catch-up", "fault"), *refused(43)], []),
        ([*HEALED, *call(1, 61, "read", "fail")], ["final_timeout_s (60 s) for read"]),
        (call(0, 30, "catch-up", "fault"), ["the recovery timeout of 30 s for a node"]),
        (call(0, 29, "catch-up", "fault"), []),
    ],
    ids=["refused", "answered", "under load", "no answer", "never ready", "ready in time"],
)
def test_only_a_wait_that_lasts_to_its_limit_is_named(history, waits):
    """Failures under load are no wait."""
    assert expired_waits(history, 30 * SECOND, 60 * SECOND) == waits


def test_a_search_names_the_waits_of_its_seeds_and_states_among_its_gaps():
    """They have cost it other goals."""
    counts = msgspec.to_builtins(StateCounts(waited_out={REFUSED: 4}))

    gaps = gap_phrases(Summary(facts={WAITED_OUT: {REFUSED: 1}}, crash_states=counts))

    assert gaps == [
        f"1 passing run waited out {REFUSED}",
        f"4 passing crash states waited out {REFUSED}",
    ]


def state(kind=CRASH_STATE, cost=1.0):
    return SimpleNamespace(state=SimpleNamespace(kind=kind, cost=cost))


def after_passes_of(*times_s):
    states = WaitingStates()
    for time_s in times_s:
        states.learn(state(), RunRecord(0, True, "", {}, 0.0), time_s, "works")
    return states


@pytest.mark.parametrize(
    ("order", "ran_s", "others", "standing"),
    [
        (state(), 15, 0, "works"),
        (state(), 16, 0, "waits"),
        (state(cost=3.0), 16, 0, "works"),
        (state(), 16, 3, "must end"),
        (state(CONTROL), 16, 3, "waits"),
    ],
)
def test_the_first_states_that_wait_keep_their_timeout(order, ran_s, others, standing):
    """One slow pass does not change what is usual."""
    assert after_passes_of(2, 2, 50).standing(order, ran_s, others) == standing


@pytest.mark.parametrize(("valid", "standing"), [(True, "waits"), (False, "must end")])
def test_no_state_is_cut_off_once_a_long_wait_has_ended_well(valid, standing):
    """The store is only slow, and those states would never be judged."""
    states = after_passes_of(2, 2, 2)

    states.learn(state(), RunRecord(0, valid, "", {}, 0.0), 40, "waits")

    assert states.standing(state(), 20, 3) == standing
