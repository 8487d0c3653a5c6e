"""A fault of the list counts as tried only with its own effect."""

import pytest

from reprise.cluster.trace import Fault, Stopped
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.episode_effects import EpisodeFacts
from reprise.harness.checkers.run.episode_facts import PLANNED_FIRED
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.nemesis.episodes.listed_faults import effect_of

NODES = ("n1", "n2", "n3")
REMOVAL = "remove n2, kill n2, add n2"
KILL_OF_ALL = "kill n1, kill n2, kill n3"


def has_struck(fault, steps, record, counts=()):
    """`steps` and the `record` of what took effect are lists with commas."""
    entry = {"entry": f"system: {fault}"}
    done = {"steps": steps.split(", "), "counts": dict.fromkeys(counts, 1), "nodes": [*NODES]}
    history = [
        Operation(process=NEMESIS, type="info", f="episode", time_ns=at_ns, value=value)
        for at_ns, value in ((0, entry), (100, entry | done))
    ]
    trace = []
    for at_ns, (action, node) in enumerate(map(str.split, filter(None, record.split(", "))), 1):
        where = {"node": node, "incarnation": at_ns, "at_ns": at_ns}
        crash = Stopped(cause="kill", exit_code=-9, **where)
        trace.append(crash if action == "kill" else Fault(action=action, target=node, **where))
    run = Run(nodes=NODES, history=history, trace=trace, options={}, final_state={})
    return PLANNED_FIRED in EpisodeFacts(effect_of).check(run).facts


@pytest.mark.parametrize(
    ("fault", "own_step", "own_effect"),
    [
        ("restart while a member is out", "kill others", "kill n1, kill n3"),
        ("silence and a restart after a change of members", "kill n1", "kill n1"),
        ("slow joiner", "slow-disk n2 200", "disk-slow n2"),
        ("election in a join", "kill leader", "kill n3"),
        ("kill of a joiner", "kill n2", "kill n2"),
        ("removal in a failover", "remove latest", "remove n1, add n1"),
        ("life of a new member", "remove n1", "remove n1, kill n1"),
    ],
)
def test_the_removal_of_a_member_alone_is_not_the_fault(fault, own_step, own_effect):
    """Neither the kill that ends a removal nor the last kill of all stands in for its step."""
    steps = f"remove n2, restore n2, {own_step}, await-calm, kill all"

    assert has_struck(fault, steps, f"{REMOVAL}, {own_effect}, {KILL_OF_ALL}")
    assert not has_struck(fault, steps, f"{REMOVAL}, {KILL_OF_ALL}")
    assert not has_struck(fault, steps, REMOVAL)


@pytest.mark.parametrize(
    ("steps", "counts", "is_tried"),
    [
        ("maintain all compact", ["maintenance compact"], True),
        ("maintain all compact", [], False),
        ("maintain all compact, maintain all defragment", ["maintenance compact"], False),
        ("await-maintenance", [], False),
    ],
)
def test_maintenance_needs_a_success_of_each_operation(steps, counts, is_tried):
    """An operation that no node has answered leaves no count at all."""
    assert has_struck("maintenance", steps, "", counts) is is_tried
