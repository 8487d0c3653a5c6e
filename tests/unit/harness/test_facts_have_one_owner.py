"""All checkers of this project can be used in one test."""

from __future__ import annotations

from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.checker import Checker, Run
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.reference.durability.acknowledged import Durability
from reprise.harness.checkers.reference.raft.invariants import RaftChecker
from reprise.harness.checkers.reference.raft.liveness import Liveness
from reprise.harness.checkers.reference.raft.replica_agreement import Agreement
from reprise.harness.checkers.reference.registry.checker import RegistryModel
from reprise.harness.checkers.reference.restart_loop import RestartLoop
from reprise.harness.checkers.run.availability import Availability
from reprise.harness.checkers.run.crash_facts import CrashFacts
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.verdict import judge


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
