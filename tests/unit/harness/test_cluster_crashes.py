"""Crashes of a node in a running cluster: which are explored, which one is suspected, and what
counts as a finding.
"""

from __future__ import annotations

from typing import Any

import pytest

from cluster.ledger import LedgerRecord
from cluster.trace import Fault
from cluster.worlds.disks.mounted.crash_gate import CrashGate
from commands.campaign.explore.cluster_crashes import (
    _Exploration,
    cluster_crashes,
    crashes_in,
    explore_cluster,
    suspect,
    verdict_of,
)
from harness.checkers.checker import Run
from harness.checkers.run.rejoin import Rejoin
from harness.history.operation import NEMESIS, Operation
from harness.scenario import Scenario

SECOND_NS = 1_000_000_000


def ledger(*operations: str) -> list[LedgerRecord]:
    """Records of operations such as ``fsync wal/1``."""
    words = [operation.split() for operation in operations]
    return [LedgerRecord(number, *pair) for number, pair in enumerate(words, 1)]


def test_rare_operations_come_first_and_each_kind_once_before_any_twice() -> None:
    """A limit on the number of crashes then leaves out what differs least from what was tried."""
    records = ledger("create wal/2", "write wal/1", "fsync wal/1", "write wal/2", "rename db")

    found = cluster_crashes({"leader": records, "follower": records[:2]}, power=True)

    assert [f"{one.target} {one.crash.operation} {one.crash.number}" for one in found] == [
        *("leader fsync 1", "leader rename 1", "follower write 1", "leader write 1"),
        "leader write 2",
    ]
    assert all(one.crash.power for one in found)


@pytest.mark.parametrize(
    ("path", "alike", "other"),
    [
        (
            "a/wal/0000000000000000-0000000000000000.wal",
            "a/wal/0000000000000001-00000000000a1f3c.wal",
            "a/snap/db",
        ),
        ("pg/base/5/16384", "pg/base/1/2619", "pg/pg_wal/000000010000000000000001"),
        ("rabbit@n1/quorum/2F_QX0K8RTT41/00000001.wal", "rabbit@n3/quorum/X/7.wal", "x/1.segment"),
        ("log", "log", "old/log"),
        ("a[1]", "a[2]", "a1"),
    ],
)
def test_files_with_other_numbers_are_of_the_same_kind(path: str, alike: str, other: str) -> None:
    """The armed crash strikes at them, in whichever order another run writes them."""
    [found] = cluster_crashes({"n1": ledger(f"write {path}")}, power=False)

    def struck_at(name: str) -> bool:
        gate = CrashGate(lambda _strike: None)
        gate.arm(found.crash)
        return gate.meet("write", name) is not None

    assert struck_at(path)
    assert struck_at(alike)
    assert not struck_at(other)


@pytest.mark.parametrize(
    ("renames_after_s", "recorded_s", "waits_s", "no_rename_in_s"),
    [(1, [2], [2], 0), (20, [2, 30], [30], 0), (60, [2, 30], [], 30)],
)
def test_a_record_without_a_rename_is_followed_by_a_longer_one(
    monkeypatch, renames_after_s, recorded_s, waits_s, no_rename_in_s
) -> None:
    """A crash waits as long for its rename; and if there is none, the result says so."""
    records, faults = [], []

    def record(_exploration, seconds):
        records.append(seconds)
        return {"n1": ledger("fsync log", *["rename db"] * (seconds > renames_after_s))}, 0.0

    def crash_all(exploration, waiting, load_s):
        faults.extend(exploration._with_crashes(waiting, load_s).faults)
        return len(waiting)

    monkeypatch.setattr(_Exploration, "_record", record)
    monkeypatch.setattr(_Exploration, "_crash", crash_all)
    limits = {"crashes_max": None, "budget_s": 3600, "progress": lambda *_: None}

    found = explore_cluster(
        Scenario(workload="set"), None, "", restart=False, power=False, **limits
    )

    at_renames = [one.value for one in faults if one.value["operation"] == "rename"]
    assert records == recorded_s
    assert [one["wait_ns"] / SECOND_NS for one in at_renames] == waits_s
    assert found.no_rename_in_s == no_rename_in_s


def crash(end_s: int, **value: Any) -> list[Operation]:
    """Invocation and completion of a crash of n1."""
    done = {"nodes": ["n1"], "struck": {"n1": "fsync of wal"}, "not_ready": {}, **value}
    event = {"process": NEMESIS, "f": "disk-crash", "type": "info"}
    return [
        Operation(**event, time_ns=(end_s - 1) * SECOND_NS),  # type: ignore[arg-type]
        Operation(**event, time_ns=end_s * SECOND_NS, value=done),  # type: ignore[arg-type]
    ]


def test_the_first_crash_after_a_lost_element_is_suspected() -> None:
    """An element that was added at 3.5 s was lost by the crash that ended at 4 s, or by a later
    one.
    """
    added = Operation(f="add", value=7, time_ns=7 * SECOND_NS // 2)
    history = [*crash(2), added, *crash(4), *crash(6), *crash(7, nodes=[])]

    assert len(crashes_in(history)) == 3
    assert suspect({"operations": [2, 5], "time_ns": 9 * SECOND_NS}, history) == 1
    assert suspect({"time_ns": 2 * SECOND_NS}, history) == 0
    assert suspect({"time_ns": 9 * SECOND_NS}, history) == 2


def test_crashes_that_had_no_turn_do_not_make_a_run_unknown() -> None:
    """Other reasons do: without acknowledged elements nothing was tested."""
    late = {"exact-faults": {"valid": "unknown"}, "set": {"valid": True}}

    assert verdict_of(late) is True
    assert verdict_of({**late, "stimuli": {"valid": "unknown"}}) == "unknown"
    assert verdict_of({**late, "rejoin": {"valid": False}}) is False


def rejoined(*history: Operation, trace: Any = ()) -> list[str]:
    """What the checker finds in a run of three nodes."""
    nodes = ("n1", "n2", "n3")
    run = Run(nodes=nodes, history=[*history], trace=trace, options={}, final_state={})
    verdict = Rejoin(15 * SECOND_NS).check(run)
    assert verdict.valid is (not verdict.evidence)
    return [found["what"] for found in verdict.evidence]


def test_a_node_that_stays_down_is_reported_once_with_the_crash() -> None:
    """Also if it is still down at the end of the run."""
    last = [Operation(process=NEMESIS, f="catch-up", type="info", value=None)] * 2
    last[1] = last[0].completed("info", {"behind": {"n1": "refused"}})
    failed = crash(4, not_ready={"n1": "refused"}, power=True)
    words = "n1 does not serve again within 15 s after"

    assert rejoined(*crash(2), *failed, *last) == [
        f"{words} a power loss before the fsync of wal: refused"
    ]
    assert rejoined(*crash(2), *last) == [f"{words} the last fault: refused"]
    broken = Fault(node="n1", incarnation=1, action="disk-eio", target="n1")
    assert rejoined(*last, trace=[broken]) == []


def test_the_others_must_serve_while_a_node_is_down() -> None:
    """They are a majority."""
    assert rejoined(*crash(2, others_served=True)) == []
    assert rejoined(*crash(2, others_served=False)) == [
        "no other node served while n1 was down after a kill before the fsync of wal"
    ]


def test_a_finding_does_not_call_a_crash_after_a_step_one_before_it() -> None:
    """The completion of an episode does not say which it was."""
    [late], [unsaid] = (
        rejoined(*crash(2, not_ready={"n1": "refused"}, **how))
        for how in ({"after": True}, {"steps": []})
    )

    assert "after a kill that followed the fsync of wal" in late
    assert "after a crash at the fsync of wal" in unsaid
