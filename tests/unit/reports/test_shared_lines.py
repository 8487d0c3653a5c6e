"""A guarantee that both the events and the client of a store speak of has one line."""

import pytest

from reprise.commands.campaign.systems.replication import NotTested
from reprise.harness.checkers.raft.logged_rules import KEPT_RULES, LoggedRules
from reprise.harness.checkers.raft.logged_states import LoggedStates
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS, NodeAgreement
from reprise.harness.checkers.run.synced_writes import SURVIVED, SyncedWrites
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.run_result import Summary
from reprise.reports.guarantees import guarantees
from reprise.reports.job_lines import job_guarantees

EVENTS = {"raft_checks": 9, "raft_events": 8}
STATES = {**EVENTS, "states_compared": 5, "restarts_compared": 2, "entries_replayed": 7}
ASKED = {"comparisons": 3, "replays_compared": 1}
WITH_CLIENT = (NodeAgreement, SyncedWrites, LoggedRules, LoggedStates)
NOT_ASKED = NotTested(dict.fromkeys((AGREED, REPLAYS), "local_state"))
WITHOUT_CLIENT = (SyncedWrites, NOT_ASKED, LoggedRules, LoggedStates)


def run_with(checkers, facts, failed="", **found):
    results = {each.name: {"valid": True, "traits": as_stored(each.traits)} for each in checkers}
    if failed:
        results[failed] |= {"valid": False, "evidence": [{"invariant": "I6", **found}]}
    is_valid = not failed or found.get("is_accepted", False)
    return Summary.from_json({"valid": is_valid, "facts": facts, "checkers": results})


def lines_of(run):
    return [f"{line.mark} {line.words}: {line.evidence}" for line in job_guarantees([run], ["it"])]


def test_a_line_has_the_evidence_of_the_events_and_then_that_of_the_client():
    """The rules of Raft follow the two lines about replicas."""
    assert lines_of(run_with(WITH_CLIENT, STATES | ASKED)) == [
        f"✓ {AGREED}: 5 states at equal indexes; local_state: 3 comparisons",
        f"✓ {REPLAYS}: 7 entries replayed in 2 restarts; local_state: 1 restart after a crash",
        f"✓ {KEPT_RULES}: 9 checks of 8 events",
        f"– {SURVIVED}: ",
    ]


@pytest.mark.parametrize(
    ("checkers", "facts", "expected"),
    [
        (WITHOUT_CLIENT, STATES, f"✓ {REPLAYS}: 7 entries replayed in 2 restarts"),
        (WITHOUT_CLIENT, STATES | {"entries_replayed": 0}, f"– {REPLAYS}: "),
        (WITHOUT_CLIENT, EVENTS, f"– {REPLAYS} (needs local_state): "),
        (WITH_CLIENT, EVENTS | ASKED, f"✓ {REPLAYS}: 1 restart after a crash"),
        (
            WITH_CLIENT,
            STATES | ASKED | {"entries_replayed": 0},
            f"✓ {REPLAYS}: 1 restart after a crash",
        ),
        (
            WITH_CLIENT,
            STATES | {"replays_without_hint": 1},
            f"✓ {REPLAYS}: 7 entries replayed in 2 restarts",
        ),
    ],
)
def test_either_earns_the_tick_and_states_in_events_need_nothing_else(checkers, facts, expected):
    """The line is the second, with or without a client that reads the nodes."""
    lines = lines_of(run_with(checkers, facts))

    assert lines[1] == expected
    assert len(lines) == 4


@pytest.mark.parametrize(
    ("checkers", "failed", "guarantee", "marks"),
    [
        (WITH_CLIENT, "nodes", AGREED, "✗?✓–"),
        (WITH_CLIENT, "raft states", AGREED, "✗?✓–"),
        (WITHOUT_CLIENT, "raft states", REPLAYS, "✗✗✓–"),
        (WITH_CLIENT, "raft", SURVIVED, "✓✓✗✗"),
    ],
)
def test_either_breaks_the_one_line(checkers, failed, guarantee, marks):
    """A replica that a replay has changed does not agree either."""
    lines = lines_of(run_with(checkers, STATES | ASKED, failed, guarantee=guarantee))

    assert "".join(line[0] for line in lines) == marks
    assert not any("needs" in line for line in lines)


@pytest.mark.parametrize("failed", ["nodes", "raft states"])
def test_an_accepted_difference_takes_the_tick_of_the_other_checker_too(failed):
    """So does one that a night knows of."""
    accepted = run_with(WITH_CLIENT, STATES | ASKED, failed, is_accepted=True)
    passed = run_with(WITH_CLIENT, STATES | ASKED)

    for lines in (guarantees([accepted]), guarantees([passed], [Cause(failed, "I6")])):
        assert {AGREED, REPLAYS}.isdisjoint(line.words for line in lines)
