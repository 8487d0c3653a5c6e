"""Crashes of a node in a running cluster: which are explored, and what counts as a finding."""

from __future__ import annotations

from math import inf
from typing import Any

import pytest

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.disks.mounted.crash_gate import CrashGate
from reprise.cluster.worlds.world import DiskCrash
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.sources.file_crashes import FileCrashes
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.episode_facts import SITES_SEEN
from reprise.harness.checkers.run.rejoin import Rejoin
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import Scenario
from reprise.nemesis.episodes.crash_site_watch import file_sites

SECOND_NS = 1_000_000_000


def ledger(*operations: str) -> list[LedgerRecord]:
    """Records of operations such as ``fsync wal/1``."""
    words = [operation.split() for operation in operations]
    return [LedgerRecord(number, *pair) for number, pair in enumerate(words, 1)]


def test_files_that_are_only_overwritten_are_marked_so():
    """A full disk takes such writes, so the list of faults aims none at them."""
    records = [*ledger("write db"), LedgerRecord(2, "write", "wal", in_place=True)]

    places = {(place.operation, place.files) for place in file_sites(records, "serving")}

    assert places == {("write", "db"), ("write", "wal"), ("overwrite", "wal")}


def explorer(**how: Any) -> FileCrashes:
    scenario = Scenario(workload="set", system="etcd", world="local", nodes=3)
    return FileCrashes(scenario, 3600, **{"restart": False, "power": False, "most": None, **how})


def watched(search: FileCrashes, **seen: list[LedgerRecord]) -> list[str]:
    """Let the next run see these operations of each role, and return its steps."""
    attempt = search.next_attempt(inf)
    places = {
        f"system {role}": {str(site): count for site, count in file_sites(done, "serving").items()}
        for role, done in seen.items()
    }
    record = RunRecord(0, True, "", {SITES_SEEN: places}, 0.0)
    search.learn(AttemptResult(attempt, record, []))
    return attempt.scenario.faults[0].value["steps"]


def planned(search: FileCrashes) -> list[Any]:
    claims = iter(lambda: search.claim(inf), None)
    return [search.next_attempt(inf).scenario.faults[0] for _ in claims]


def test_rare_operations_come_first_and_each_kind_once_before_any_twice() -> None:
    """A limit on the number of crashes then leaves out what differs least from what was tried."""
    records = ledger("create wal/2", "write wal/1", "fsync wal/1", "write wal/2", "rename db")
    search = explorer(power=True)

    watched(search, leader=records, follower=records[:2] * 2)

    found = planned(search)
    assert [
        f"{fault.targets[0]} {fault.value['operation']} {fault.value['number']}" for fault in found
    ] == [
        *("leader rename 1", "follower write 1", "leader fsync 1", "leader write 1"),
        "leader write 2",
    ]
    assert all(fault.value["power"] and fault.value["rejoin"] for fault in found)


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
    [place] = file_sites(ledger(f"write {path}"), "serving")

    def struck_at(name: str) -> bool:
        gate = CrashGate(lambda _held: None)
        gate.arm(DiskCrash("write", place.files))
        return gate.meet("write", name) is not None

    assert struck_at(path)
    assert struck_at(alike)
    assert not struck_at(other)


@pytest.mark.parametrize(("renames", "waits_s"), [(["rename db"], [30, 2]), ([], [2])])
def test_a_run_without_a_rename_is_followed_by_a_longer_one(renames, waits_s) -> None:
    """A crash waits as long for its rename."""
    search = explorer()

    assert watched(search, leader=ledger("fsync log")) == ["sleep 2000"]
    assert watched(search, leader=ledger("fsync log", "fsync log", *renames)) == ["sleep 30000"]

    assert [fault.value["wait_ns"] / SECOND_NS for fault in planned(search)] == waits_s


@pytest.mark.parametrize(("struck", "valid"), [(0, "unknown"), (1, True)])
def test_crashes_that_were_not_reached_again_are_no_pass_alone(struck, valid) -> None:
    """Beside one that has struck they do no harm."""
    runs = [RunRecord(0, True, "", {"disk_crashes": count}, 0.0) for count in (0, struck)]

    assert judge(explorer().add_goals(Goals(), Tally(runs)), runs).valid == valid


def crash(end_s: int, **value: Any) -> list[Operation]:
    """Invocation and completion of a crash of n1."""
    done = {"nodes": ["n1"], "struck": {"n1": "fsync of wal"}, "not_ready": {}, **value}
    event = {"process": NEMESIS, "f": "disk-crash", "type": "info"}
    return [
        Operation(**event, time_ns=(end_s - 1) * SECOND_NS),  # type: ignore[arg-type]
        Operation(**event, time_ns=end_s * SECOND_NS, value=done),  # type: ignore[arg-type]
    ]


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
