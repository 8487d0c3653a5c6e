"""A healed cluster that takes no write is invalid, whatever its workload does at the end."""

from __future__ import annotations

import msgspec
import pytest

from reprise.cluster.reference.bugs.catalogue import get
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.errors import NotNow
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate, simulate_plan
from reprise.commands.campaign.search.mode import MIXED, fresh_attempt
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.commands.campaign.subjects.reference.subject import USUAL
from reprise.harness.scenario import Scenario

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("workload", "groups"), [("register", 1), ("set", 1), ("append", 1), ("registry", 2)]
)
def test_a_group_that_only_reads_after_a_while_is_invalid(workload, groups):
    """Its final reads succeed, and so do the writes of another group."""

    class StopsWriting(Replica):
        def propose(self, request, payload, now_ns):
            if self.group == groups - 1 and self.raft.last_index > 4:
                raise NotNow("never again")
            super().propose(request, payload, now_ns)

    scenario = Scenario(
        workload=workload, nodes=3, groups=groups, rate=40.0, time_limit_s=2.0, nemesis=["none"]
    )
    tape = Tape(0)
    plan = msgspec.structs.replace(
        make_plan(scenario, tape), parts=Components(replica=StopsWriting)
    )

    verdict = simulate_plan(plan, tape).results.checkers["availability"]

    assert verdict.valid is False
    assert verdict.evidence[0]["what"].endswith("leads and answers: never again")
    assert verdict.evidence[0]["group"] == groups - 1


def test_a_cutover_that_was_refused_is_not_waited_for():
    """The leader refuses it during a transfer of leadership, which fails."""
    options = {"profile": "storm", "interval_s": 0.1, "calm_s": 0.7, "loss_percent": 20}
    size = {"nodes": 3, "concurrency": 5, "rate": 40.0, "time_limit_s": 3.0, "seed": 146}
    correct = Scenario(workload="lifecycle", nemesis=["membership"], options=options, **size)
    planted = msgspec.structs.replace(correct, bug="E-3")

    assert simulate(correct).results.valid is True
    assert simulate(planted).results.checkers["availability"].valid is False


def test_a_cutover_that_lost_its_place_in_the_log_is_not_waited_for():
    """A node whose cutover was replaced leads again, with a log that is shorter than it was."""

    class HadACutover(Replica):
        def __init__(self, **given):
            super().__init__(**given)
            self._cutover_at = 1000

    bug = get("E-3")
    tape = Tape(0)
    plan = make_plan(scenario_of(bug, bug.scenario, 0), tape)
    plan = msgspec.structs.replace(plan, parts=Components(replica=HadACutover))

    assert simulate_plan(plan, tape).results.valid is True


def test_a_seed_with_an_old_copy_of_data_keys_can_earn_a_pass():
    """Its faults leave the workload what it needs, which is every member for a cutover."""
    usual = Scenario(workload="lifecycle", options={"profile": "old copies"}, **USUAL["sim"])

    for scenario in (fresh_attempt(usual, seed, MIXED).scenario for seed in range(3)):
        assert "stale" in {fault.f for fault in scenario.faults}
        results = simulate(scenario).results
        assert results.valid is True, results.evidence
