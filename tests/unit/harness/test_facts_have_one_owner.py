"""All checkers of this project can be used in one test."""

from __future__ import annotations

from harness.check.run_checker import Linearizability
from harness.checkers.checker import Checker, Run
from harness.checkers.objects.set_full import SetFull
from harness.checkers.reference.durability.acknowledged import Durability
from harness.checkers.reference.raft.invariants import RaftChecker
from harness.checkers.reference.raft.liveness import Liveness
from harness.checkers.reference.raft.replica_agreement import Agreement
from harness.checkers.reference.registry.checker import RegistryModel
from harness.checkers.reference.restart_loop import RestartLoop
from harness.checkers.run.availability import Availability
from harness.checkers.run.crash_facts import CrashFacts
from harness.checkers.run.stats import Stats
from harness.checkers.run.unexpected_exits import UnexpectedExits
from harness.verdict import judge


def test_no_two_checkers_report_the_same_fact() -> None:
    """All of them judge one run without a collision, and an empty run is no pass."""
    checkers: list[Checker] = [
        Agreement(),
        Availability(),
        CrashFacts(),
        Durability(),
        Linearizability(),
        Liveness(),
        RaftChecker(),
        RegistryModel(),
        RestartLoop(),
        SetFull(),
        Stats(),
        UnexpectedExits(),
    ]
    run = Run(nodes=("n1",), history=[], trace=[], options={}, final_state={})

    judged = judge(checkers, run, stimuli={}, harness_facts={"harness_errors": 0})

    assert judged.valid == "unknown"
    assert not [
        finding
        for verdict in judged.verdicts.values()
        for finding in verdict.evidence
        if "itself failed" in str(finding.get("what"))
    ]
