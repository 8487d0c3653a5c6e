"""For each main line of a store's verdict: an honest run, and the most broken stores that no
checker of clients would notice. Only the honest run gets the tick.
"""

import pytest
from store_runs import (
    NODES,
    SECOND,
    appended,
    call,
    compared,
    episode,
    fault,
    refusals,
    run_of,
    start,
    stop,
)

from reprise.commands.campaign.judge.fact_sums import sum_facts
from reprise.harness.checkers.run.majority import MajorityServes
from reprise.harness.checkers.run.node_agreement import NodeAgreement
from reprise.harness.checkers.run.rollbacks import Rollbacks
from reprise.harness.checkers.run.synced_writes import SyncedWrites
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.run_result import RunResult
from reprise.reports.guarantees import guarantees

LIMIT = 30 * SECOND
ORDERS = (["x=1", "x=2"], ["x=1", "x=2"], ["x=2", "x=1"])


def wrote(at_s, value=1, node="n1"):
    return call(at_s, "write", ["a", value], node=node)


def replicas(*states):
    return NodeAgreement(), run_of([episode(compared(1, states))])


def replay(load, **seen):
    return NodeAgreement(), run_of([*load, episode(compared(3, **seen))], [stop(2)])


def rollback(message, words, exit_code=1, history=()):
    trace = [fault(1, "disk-old"), start(2), stop(29, "n3", "error", words, exit_code)]
    return Rollbacks("refuse", message, LIMIT), run_of(history, trace)


def power_loss(*history):
    return SyncedWrites(NODES), run_of(history, [stop(2, node, "power") for node in NODES])


def majority(history, *later, is_promised=True, restarts=True):
    trace = [stop(1), stop(2, "n2"), start(3, "n2"), *later] if restarts else [stop(1)]
    return MajorityServes(NODES, LIMIT, SECOND, is_promised=is_promised), run_of(history, trace)


TABLE = {
    "has equal replicas": (replicas(*ORDERS[:2]), "✓ replicas agreed"),
    "applies in another order": (replicas(*ORDERS), "! the nodes hold the same elements in"),
    "does so where order counts": (replicas(*({"log": order} for order in ORDERS)), "✗ n3 differs"),
    "keeps null for a deleted key": (replicas({"b": 1}, {"b": 1, "a": None}), "✗ the nodes differ"),
    "replays once": (replay(appended(1), without_install=["n3"]), "✓ replays changed nothing"),
    "applies overwrites twice": (
        replay(wrote(1), without_install=["n3"]),
        "– replays changed nothing (needs append or counter)",
    ),
    "applies twice, and a snapshot mends that": (
        replay(appended(1), without_install=[]),
        "– replays changed nothing (needs a restart without an install)",
    ),
    "does so unseen": (replay(appended(1)), "– replays changed nothing (needs snapshot_received)"),
    "refuses by an abort": (rollback("stale", "stale epoch", -6), "✓ rollbacks halted the node"),
    "has a SIGSEGV on an old disk": (rollback("", "", -11), "✗ n3 must refuse its old disk, but"),
    "has it under a shell": (rollback("", "starting", 139), "✗ n3 must refuse its old disk, but"),
    "ends for another reason": (
        rollback("", "Address already in use"),
        '? rollbacks halted the node: it ended with "Address already in use"',
    ),
    "serves for 27 s, and then refuses": (
        rollback("stale", "stale epoch", history=wrote(9, node="n3")),
        "! n3 must refuse an older copy of its disk, but first acknowledged 1 write",
    ),
    "syncs": (power_loss(*wrote(1), *call(3, "read", ["a", 1])), "✓ synced writes survived: 1 "),
    "loses all, which is overwritten before a read": (
        power_loss(*wrote(1), *wrote(3, 2), *call(4, "read", ["a", 2])),
        "– synced writes survived",
    ),
    "needs only a majority": (majority(wrote(4)), "✓ a majority served"),
    "waits for all peers": (majority(refusals(4, 40)), "✗ after a restart no write succeeded"),
    "waits, but answers a scan": (
        majority([*refusals(4, 20), *call(20, "scan", None), *refusals(20, 40)]),
        "✗ after a restart no write succeeded",
    ),
    "waits only the second time, under a user's load": (
        majority([*wrote(4), *refusals(9, 45, f="put")], stop(5, "n2"), start(6, "n2"), start(50)),
        "! no write succeeded for 35 s",
    ),
    "would, but never restarts": (majority(wrote(4), restarts=False), "– a majority served"),
    "gives that wait up too late": (
        majority([*refusals(4, 40), *wrote(40)]),
        "! no write succeeded for 35 s",
    ),
    "waits, and promises nothing": (
        majority(refusals(4, 20), is_promised=False),
        "? a majority served: no write succeeded for 15 s",
    ),
}


@pytest.mark.parametrize("store", TABLE)
def test_only_a_run_that_could_have_shown_the_cheat_gets_a_tick(store):
    """The facts are summed as in a search. "!" is the reason of an unknown verdict."""
    (checker, run), expected = TABLE[store]
    verdict, facts = checker.check(run), {}
    sum_facts(facts, verdict.facts)
    checkers = {checker.name: {"valid": verdict.valid, "traits": as_stored(checker.traits)}}

    found = guarantees(
        [RunResult.from_json({"valid": verdict.valid, "facts": facts, "checkers": checkers})]
    )

    lines = [f"{line.mark} {line.words}: {line.evidence}" for line in found]
    mark = "✗" if verdict.valid is False else "!"
    lines += [f"{mark} {finding['what']}" for finding in verdict.evidence]
    assert verdict.valid != "unknown" or verdict.evidence[0]["blocks_pass"]
    assert any(line.startswith(expected) for line in lines), lines
