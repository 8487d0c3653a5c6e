"""A majority must serve, in unbroken time in which it is healthy and is offered writes."""

import pytest
from store_runs import NODES, SECOND, call, fault, refusals, run_of, start, stop

from reprise.harness.checkers.run.majority import MajorityServes

CHECKER = MajorityServes(NODES, 30 * SECOND, 2 * SECOND, is_promised=True)
N3_ALONE = "n1>n3 n3>n1 n2>n3 n3>n2"
TRACES = {
    "one node is down": ([stop(1)], False),
    "it is paused": ([fault(1, "pause")], False),
    "it is cut off": ([fault(1, "cut", N3_ALONE)], False),
    "a slow disk was healed": (
        [fault(0, "disk-slow", "n1"), fault(1, "disk-heal", "n1"), stop(1)],
        False,
    ),
    "its disk stalls": ([fault(1, "disk-slow")], False),
    "its disk is full": ([fault(1, "disk-full")], False),
    "its disk stalls, and it hears nobody": (
        [fault(1, "disk-slow"), fault(1, "cut", "n1>n3 n2>n3")],
        True,
    ),
    "it is heard but does not hear": ([fault(1, "cut", "n1>n3 n2>n3")], True),
    "the others are apart": ([stop(1), fault(1, "cut", "n1>n2 n2>n1")], True),
    "two are down": ([stop(1), stop(1, "n2")], True),
    "a restart breaks the time": ([stop(1), stop(20, "n2"), start(20, "n2")], True),
    "another has a slow disk": ([stop(1), fault(1, "disk-slow", "n1")], True),
    "another has damaged files": (
        [fault(0, "disk-flip", "n1"), fault(1, "disk-heal", "n1"), stop(1)],
        True,
    ),
    "another service is down": ([stop(1), stop(1, "etcd-1")], True),
}


@pytest.mark.parametrize("case", TRACES)
def test_an_outage_counts_only_while_a_majority_has_no_fault(case):
    """Writes fail for 38 s in each case."""
    trace, valid = TRACES[case]

    assert CHECKER.check(run_of(refusals(2, 40), trace)).valid is valid


@pytest.mark.parametrize(
    "history",
    [
        refusals(2, 25),
        refusals(2, 40, ["n1", "n3"]),
        [*refusals(2, 20), *call(20, "write", ["a", 1]), *refusals(21, 40)],
        [*refusals(2, 5), *call(5, "write", ["a", 1], "fail", takes_s=15), *refusals(20, 40)],
        [*refusals(2, 5), *refusals(35, 40)],
    ],
    ids=["short", "n2 may lead", "one succeeds", "writes are held", "nobody writes"],
)
def test_an_outage_counts_only_while_each_node_is_offered_writes(history):
    """None of these shows that the cluster took no write for 30 s."""
    assert CHECKER.check(run_of(history, [stop(1)])).valid is True


@pytest.mark.parametrize(("is_stated", "valid"), [(True, False), (False, "unknown")])
def test_an_outage_that_ends_after_the_limit_is_no_pass(is_stated, valid):
    """A slow machine may need longer than a limit that the system has not stated."""
    checker = MajorityServes(NODES, 30 * SECOND, 2 * SECOND, is_promised=True, is_stated=is_stated)
    held = call(40, "write", ["a", 1], "fail", takes_s=9)

    verdict = checker.check(run_of([*refusals(2, 40), *held, *call(50, "add", 1)], [stop(1)]))

    assert (verdict.valid, len(verdict.facts["outages_of_majorities"])) == (valid, 1)


def test_a_leader_with_a_slow_disk_may_be_the_only_node_that_takes_writes():
    """Its followers refuse all clients."""
    served = call(20, "write", ["a", 1], node="n3")
    history = [*refusals(2, 20), *served, *refusals(20, 40)]

    assert CHECKER.check(run_of(history, [fault(1, "disk-slow")])).valid is True


@pytest.mark.parametrize(("f", "valid"), [("put", "unknown"), ("acquire", True), ("get", True)])
def test_failures_of_a_users_operations_leave_the_promise_open(f, valid):
    """A lock may be held for long, and reads are not what a majority has promised."""
    assert CHECKER.check(run_of(refusals(2, 40, f=f), [stop(1)])).valid == valid
