"""Revisions, sums of a counter, what nodes hold, and the circumstances of a finding."""

from __future__ import annotations

import random
from typing import Any

import msgspec
import pytest

from reprise.cluster.trace import Event, Fault, Logged, Stopped, WorkLost
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.objects.counter_bounds import CounterBounds
from reprise.harness.checkers.objects.counter_sums import CounterSums
from reprise.harness.checkers.objects.revisions import Revisions
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.circumstances import WithCircumstances
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.checkers.run.node_agreement import NodeAgreement, differences
from reprise.harness.checkers.signature import cause_in
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.verdict import judge
from reprise.workloads.system_promises import with_further_rules

NODES = ("n1", "n2", "n3")


def run_of(events: list[Operation], *trace: Event) -> Run:
    """Event number n happens at 10 n ns."""
    history = [
        msgspec.structs.replace(event, index=n, time_ns=10 * n) for n, event in enumerate(events)
    ]
    return Run(nodes=NODES, history=history, trace=trace, options={}, final_state={})


def done(process: int, f: str, value: Any = None, revision: int = 0) -> list[Operation]:
    """An invocation and its success."""
    ended = Operation(
        process=process, type="ok", f=f, value=value, node=NODES[process], revision=revision
    )
    return [Operation(process=process, f=f, value=None if f == "read" else value), ended]


@pytest.mark.parametrize(
    ("f", "revision", "overlaps", "what"),
    [
        ("write", 6, False, ""),
        ("write", 4, True, ""),
        ("revision", 5, False, ""),
        ("write", 5, True, "revision 5 was given twice"),
        ("write", 4, False, "the revision went back from 5 to 4"),
        ("revision", 4, False, "the revision went back from 5 to 4"),
    ],
)
def test_revisions_are_unique_and_rise_in_real_time(
    f: str, revision: int, overlaps: bool, what: str
) -> None:
    """Only operations that overlap may end in another order."""
    first, (invoked, ended) = done(0, "write", revision=5), done(1, f, revision=revision)
    verdict = Revisions().check(
        run_of([invoked, *first, ended] if overlaps else [*first, invoked, ended])
    )
    assert (verdict.valid, [finding["what"] for finding in verdict.evidence]) == (
        not what,
        [what] * bool(what),
    )


def counter_run(
    seed: int, *, wrong_at: int = -1, times: int = 2, unknown: float = 0.03, ones: bool = False
) -> Run:
    """Five clients of a counter. Half of the unknown increments count, some of them much later."""
    draw, events, total = random.Random(seed), [], 0
    processes, pending, late = [*range(5)], {}, []
    for number in range(1, 900):
        if late and draw.random() < 0.05:
            total += late.pop()
        thread = draw.randrange(5)
        one = pending.pop(thread, None)
        if one is None:
            f, value = (
                ("read", None) if draw.random() < 0.4 else ("add", 10_007 + 6185**number % 10_007)
            )
            events.append(one := Operation(process=processes[thread], f=f, value=value))
            pending[thread] = one
        elif one.type != "invoke":
            events.append(one)
            processes[thread] += 5 * (one.type == "info")
        elif one.f == "read":
            pending[thread] = one.completed("ok", total)
        elif draw.random() < unknown:
            late += [one.value] * draw.randrange(2)
            pending[thread] = one.completed("info")
        else:
            counts, wrong_at = (times, -1) if 0 <= wrong_at <= number else (1, wrong_at)
            total += 1 if ones else one.value * counts
            pending[thread] = one.completed("ok")
    return run_of(events)


@pytest.mark.slow
@pytest.mark.parametrize("unknown", [0, 0.1, 0.9])
def test_a_correct_counter_passes_however_many_outcomes_are_unknown(unknown: float) -> None:
    """No search gives up."""
    assert all(CounterSums().check(counter_run(seed, unknown=unknown)) for seed in range(10))


@pytest.mark.slow
def test_an_increment_that_counts_twice_does_not_hide_behind_unknown_ones() -> None:
    """The bounds alone see none of these."""
    runs = [counter_run(seed, wrong_at=700, unknown=0.15) for seed in range(10)]
    hidden = [run for run in runs if CounterBounds().check(run)]
    assert len(hidden) >= 5
    assert [CounterSums().check(run).valid for run in hidden] == [False] * len(hidden)


@pytest.mark.parametrize(("times", "message"), [(0, "too low"), (2, "too high")])
def test_a_wrong_sum_has_the_cause_of_a_broken_bound(times: int, message: str) -> None:
    """Otherwise a night calls a known bug new when more outcomes happen to be unknown."""
    runs = [counter_run(seed, wrong_at=700, times=times, unknown=seed / 200) for seed in range(10)]
    found = [CounterSums().check(run).evidence[0] for run in runs]
    assert {finding["invariant"] for finding in found} == {"bounds", "sums"}
    assert {cause_in(finding).words for finding in found} == {f"counter: bounds ({message})"}


def test_a_counter_that_goes_back_is_found() -> None:
    """Each read alone is explained by the unknown increment."""
    add = Operation(process=2, f="add", value=7)
    events = [add, add.completed("info"), *done(0, "read", 7), *done(1, "read", 0)]
    assert (
        CounterSums().check(run_of(events)).evidence[0]["what"]
        == "the counter went back from 7 to 0"
    )


def test_a_client_that_ignores_the_amount_accuses_no_database() -> None:
    """The finding says what to change."""
    verdict = CounterSums().check(counter_run(0, unknown=0, ones=True))
    assert verdict.valid == "unknown"
    assert "must add its amount" in verdict.evidence[0]["what"]


@pytest.mark.parametrize(
    ("states", "silent", "valid", "words"),
    [
        ([[1, 2], [1, 2], [1, 2]], {}, True, ""),
        ([[1, 2], [2, 1], [1, 2]], {}, "unknown", "the nodes hold the same elements in another"),
        (
            [[1, 2], [1, 2, 2], [1, 2]],
            {},
            False,
            "n2 differs from n1, n3 in the end, in 1 of 2 keys: '2' is 2 on n2",
        ),
        (
            ["x" * 500 + end for end in "aab"],
            {},
            False,
            "n3 differs from n1, n2 in the end, in 1 of 1 keys: 'state' is ..."
            + "x" * 50
            + "b' on n3",
        ),
        (
            [start + "x" * 500 for start in "aab"],
            {},
            False,
            "n3 differs from n1, n2 in the end, in 1 of 1 keys: 'state' is 'b"
            + "x" * 98
            + "... on n3",
        ),
        (["a", "b"], {}, False, "the nodes differ"),
        (["a", "a"], {"n3": "late"}, "unknown", "n3 does not tell what it holds: late"),
    ],
)
def test_only_a_node_that_is_outvoted_is_named(
    states: list[Any], silent: Any, valid: Any, words: str
) -> None:
    """The order of a list may not count, and a node that does not answer has not agreed."""
    value = {**differences(dict(zip(NODES, states, strict=False))), "silent": silent}
    verdict = NodeAgreement().check(run_of(done(0, "compare", value)))
    assert verdict.valid == valid
    assert "".join(finding["what"] for finding in verdict.evidence).startswith(words)


def power_loss(at_ns: int, *nodes: str) -> list[Event]:
    """The nodes lose changes of the file `log`."""
    stops = [
        Stopped(at_ns=at_ns, node=node, incarnation=1, cause="power", exit_code=9) for node in nodes
    ]
    return stops + [
        WorkLost(at_ns=at_ns, node=node, incarnation=1, files=(("log", 0, 9),), names=())
        for node in nodes
    ]


def fault(at_ns: int, action: str, target: str = "") -> Event:
    """A fault of the network."""
    return Fault(at_ns=at_ns, node="", incarnation=0, action=action, target=target)


def stop(at_ns: int, cause: str) -> list[Event]:
    """n1 is asked to stop, and ends by `cause`."""
    return [
        Fault(at_ns=at_ns, node="n1", incarnation=0, action="clean-stop", target="n1"),
        Stopped(at_ns=at_ns + 1, node="n1", incarnation=1, cause=cause, exit_code=0),
    ]


@pytest.mark.parametrize(
    ("trace", "faults", "unsynced"),
    [
        (power_loss(35, "n1", "n2"), ", with a power loss of n1, n2 in between", ["log"]),
        (power_loss(35, "n1"), ", with a power loss of n1 in between", []),
        (power_loss(15, "n1", "n2"), "", []),
        (power_loss(55, "n1", "n2"), "", []),
        (stop(35, "stop"), ", with a clean stop of n1 in between", []),
        (stop(35, "kill"), ", with a kill of n1 in between", []),
        ([fault(1, "cut", "n1>n2"), fault(45, "heal")], ", with a partition in between", []),
        ([fault(1, "cut", "n1>n2"), fault(15, "heal")], "", []),
    ],
)
def test_a_loss_names_only_what_can_explain_it(
    trace: list[Event], faults: str, unsynced: list[str]
) -> None:
    """That is what lies between the last read with the element and the first without."""
    events = [*done(0, "add", 7), *done(1, "read", [7]), *done(2, "read", []), *done(0, "read", [])]
    [found] = WithCircumstances(SetFull()).check(run_of(events, *trace)).evidence
    assert (found["circumstances"], found["unsynced"]) == (
        f"read at n2, then read at n3{faults}",
        unsynced,
    )


@pytest.mark.parametrize(
    "events",
    [
        [*done(0, "add", 7), *done(1, "read", []), *done(2, "read", [7])],
        [
            Operation(process=0, f="add", value=7),
            Operation(process=0, type="fail", f="add", value=7, node="n1"),
            *done(1, "read", [7]),
        ],
    ],
    ids=["it comes back", "it should not be there"],
)
def test_unsynced_files_do_not_explain_an_element_that_is_there(events: list[Operation]) -> None:
    """All nodes lost changes between the two operations."""
    run = run_of(events, *power_loss(15, *NODES))
    [found] = WithCircumstances(SetFull()).check(run).evidence
    assert found["unsynced"] == []


@pytest.mark.parametrize(("node", "unsynced"), [("n1", ["log"]), ("n2", None)])
def test_unsynced_files_can_explain_the_failure_of_their_own_node(node: str, unsynced: Any) -> None:
    """A node may not cope with what a power loss has left of its files."""
    logged = Logged(at_ns=50, node=node, incarnation=2, line="panic: torn record")
    [found] = (
        WithCircumstances(LoggedErrors()).check(run_of([], *power_loss(15, "n1"), logged)).evidence
    )
    assert found.get("unsynced") == unsynced


def test_the_circumstances_name_the_read_that_is_wrong() -> None:
    """The counterexample goes on after it, with a read at n3 that is right."""

    class Stale:
        name = "linearizable"

        def check(self, run: Run) -> Verdict:
            found = {"what": "n1 answered with 5", "contradicts": 1, "operations": [1, 3, 5]}
            return Verdict(valid=False, evidence=[found])

    events = [*done(1, "write", 6), *done(0, "read", 5), *done(2, "read", 6)]
    [found] = WithCircumstances(Stale()).check(run_of(events, *power_loss(35, *NODES))).evidence
    assert (found["circumstances"], found["unsynced"]) == ("write at n2, then read at n1", [])


@pytest.mark.parametrize(
    ("fields", "unsynced"),
    [
        ({}, ["log"]),
        ({"time_ns": 50}, ["log"]),
        ({"time_ns": 5}, None),
        ({"unsynced": ["heap"]}, ["heap"]),
    ],
)
def test_any_finding_names_the_files_of_earlier_power_losses(fields: Any, unsynced: Any) -> None:
    """A user's checker knows nothing of disks, and may give no time."""

    class Mine:
        name = "mine"

        def check(self, run: Run) -> Verdict:
            return Verdict(valid=False, evidence=[{"what": "a job never ran", **fields}])

    judgement = judge([Mine()], run_of([], *power_loss(15, "n1")), stimuli={}, harness_facts={})
    assert judgement.verdicts["mine"].evidence[0].get("unsynced") == unsynced


@pytest.mark.parametrize(("last", "valid"), [(None, "unknown"), ([], False), ([7], True)])
def test_only_a_read_after_the_faults_shows_a_loss_if_reads_may_be_stale(
    last: Any, valid: Any
) -> None:
    """The read before the end of the faults lacks the element."""
    events = [*done(0, "add", 7), *done(1, "read", [])]
    events += [Operation(process=NEMESIS, type="info", f=CATCH_UP)] * 2
    events += [] if last is None else done(1, "read", last)
    checker = with_further_rules("set", "durable", SetFull(linearizable=False))
    assert checker.check(run_of(events)).valid == valid
