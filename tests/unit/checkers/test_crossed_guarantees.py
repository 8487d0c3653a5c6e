"""A finding about a store crosses the guarantee that its fault points to, and no other."""

import pytest
from msgspec.structs import replace
from store_runs import NODES, SAME, SECOND, call, compared, episode, fault, run_of, stop

from reprise.cluster.trace import WorkLost
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.run.lost_with_power import with_lost_writes
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS, NodeAgreement
from reprise.harness.checkers.run.synced_writes import SURVIVED
from reprise.harness.checkers.traits import Traits


def power(at_s, node="n3"):
    """A power loss that takes the end of a log."""
    lost = WorkLost(at_ns=at_s * SECOND, node=node, incarnation=2, files=(("log", 0, 9),), names=())
    return [stop(at_s, node, "power"), lost]


def guarantee_of(history, trace, rule, operations=(1, 3), promise="data", **fields):
    history = [replace(event, index=index) for index, event in enumerate(history)]
    found = finding("it", rule, "wrong", operations=[*operations], **fields)
    verdict = Verdict(valid=False, evidence=[found])
    judged = with_lost_writes(verdict, Traits(promise=promise), run_of(history, trace))
    return judged.evidence[0].get("guarantee", "")


SET = [*call(2, "add", 7), *call(5, "read", [])]
REGISTER = [*call(2, "write", ["a", 2]), *call(5, "read", ["a", 1])]
LISTS = [*call(2, "txn", [["append", 1, 7]]), *call(5, "txn", [["r", 1, []]])]
COUNTER = [*call(2, "add", 1), *call(5, "read", 0)]
LOSSES = {
    "set": (SET, "acknowledged-survives", {"message": "lost", "element": 7}),
    "register": (REGISTER, "linearizability", {}),
    "append": (LISTS, "G-single-realtime", {}),
    "counter": (COUNTER, "bounds", {"message": "too low", "operations": [3]}),
    "queue": (call(2, "enqueue", 7), "lost", {"operations": [1]}),
    "identifiers": ([*call(2, "generate", 7), *call(5, "generate", 7)], "duplicated", {}),
}
BLACKOUT = [stop(3, node, "power") for node in NODES]
FAULTS = {
    "a power loss that took something": (power(3), SURVIVED),
    "the same in a partition": ([fault(1, "cut"), *power(3)], SURVIVED),
    "a power loss of all, which left the disks whole": (BLACKOUT, SURVIVED),
    "the same in a partition, which may be the cause": ([fault(1, "cut"), *BLACKOUT], ""),
    "that of one node, which left its disk whole": (BLACKOUT[:1], ""),
    "a kill of all": ([stop(3, node) for node in NODES], ""),
    "a power loss and damaged files": ([*power(3), fault(4, "disk-truncate")], ""),
    "no fault": ([], ""),
}


@pytest.mark.parametrize("faults", FAULTS)
@pytest.mark.parametrize("workload", LOSSES)
def test_a_lost_write_crosses_synced_writes_only_after_a_power_loss(workload, faults):
    """The anomaly has another name in each workload."""
    (history, rule, fields), (trace, expected) = LOSSES[workload], FAULTS[faults]

    assert guarantee_of(history, trace, rule, **fields) == expected


@pytest.mark.parametrize("at_s", [1, 6])
def test_a_power_loss_before_the_write_or_after_the_read_explains_nothing(at_s):
    """It must lie between them."""
    assert guarantee_of(REGISTER, power(at_s), "linearizability") == ""


@pytest.mark.parametrize(
    ("workload", "later", "expected"),
    [
        ("register", call(6, "read", ["a", 2]), ""),
        ("register", [*call(6, "write", ["a", 2]), *call(7, "read", ["a", 2])], SURVIVED),
        ("append", call(6, "txn", [["r", 1, [7]]]), ""),
        ("counter", call(6, "read", 1), ""),
    ],
)
def test_a_write_that_comes_back_by_itself_was_not_lost(workload, later, expected):
    """The read after the restart was only stale."""
    history, rule, fields = LOSSES[workload]

    assert guarantee_of([*history, *later], power(3), rule, **fields) == expected


@pytest.mark.parametrize(
    ("rule", "message"),
    [("duplicate-elements", ""), ("acknowledged-survives", "duplicated"), ("bounds", "too high")],
)
def test_too_much_data_after_a_power_loss_is_no_lost_write(rule, message):
    """An entry was applied twice."""
    assert guarantee_of(LISTS, power(3), rule, message=message) == ""


@pytest.mark.parametrize(
    ("trace", "expected"),
    [(power(3), SURVIVED), ([*power(2), stop(3)], ""), (power(3, "n1"), ""), ([], "")],
)
def test_an_entry_that_a_node_lacks_crosses_synced_writes_after_its_power_loss(trace, expected):
    """Otherwise it breaks only a rule of Raft."""
    fields = {"node": "n3", "time_ns": 4 * SECOND, "guarantee": SURVIVED}

    assert guarantee_of([], trace, "persistence", (), "nodes", **fields) == expected


STUCK = {"moving": [], "following": ["n1", "n2"], "complaints": {}}


@pytest.mark.parametrize(
    ("trace", "seen", "expected"),
    [
        ([stop(2)], {"without_install": ["n3"]}, REPLAYS),
        ([stop(2)], {"without_install": []}, AGREED),
        ([stop(2)], {}, AGREED),
        ([stop(2)], {"without_install": ["n3"], "afterwards": STUCK}, AGREED),
        ([stop(2), fault(2, "cut")], {"without_install": ["n3"]}, AGREED),
        ([stop(2, "n1")], {"without_install": ["n1"]}, AGREED),
    ],
)
def test_a_replica_that_has_only_replayed_and_differs_crosses_replays(trace, seen, expected):
    """An install, another fault, or a node that is merely behind leave the cause open."""
    history = [episode(compared(1), compared(3, (SAME, SAME, {"a": 2}), **seen))]

    [found] = NodeAgreement().check(run_of(history, trace)).evidence

    assert found["guarantee"] == expected
