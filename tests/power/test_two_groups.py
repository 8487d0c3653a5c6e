"""Two Raft groups in every node: clients use both, and what happens in one says nothing of the
other.
"""

from __future__ import annotations

import pytest

from reprise.cluster.reference.bugs.catalogue import get
from reprise.cluster.reference.machine.entries import OPCODE_KV, opcode_of
from reprise.cluster.trace import Halted
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.harness.checkers.reference.raft.committed_log import committed_logs
from reprise.harness.scenario import Scenario


@pytest.mark.slow
@pytest.mark.parametrize(
    "workload", ["append", "cas-register", "lifecycle", "register", "registry", "set", "wr"]
)
def test_clients_use_both_groups(workload: str) -> None:
    """Under the default faults a run is valid, and each group has committed entries of clients."""
    scenario = Scenario(workload=workload, seed=1, groups=2, time_limit_s=3.0)
    done = simulate(scenario)

    assert done.results.valid is True, done.results.evidence[:2]
    logs = committed_logs(done.trace)
    assert sorted(logs) == [0, 1]
    for log in logs.values():
        assert OPCODE_KV in {opcode_of(data) for _, data in log.committed_data()}


@pytest.mark.slow
def test_members_join_and_leave_both_groups() -> None:
    """With data keys too, where a joiner needs those of group 0 for the snapshots of group 1."""
    options = {"snapshot_threshold": 8, "log_entries_kept": 0, "interval_s": 0.5}
    scenario = Scenario(
        workload="lifecycle",
        seed=3,
        groups=2,
        time_limit_s=4.0,
        nemesis=["membership"],
        options=options,
    )
    done = simulate(scenario)

    assert done.results.valid is True, done.results.evidence[:2]
    assert done.results.facts["joins_by_snapshot"] >= 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "poison"),
    [("registry", "rollback"), ("registry", "collision-equal"), ("lifecycle", "rollback")],
)
def test_a_halt_in_one_group_spares_the_other(workload: str, poison: str) -> None:
    """Poison in group 0 ends every process; after a restart clients write to group 1 again."""
    options = {"poison": poison} | ({"halt_strike": "none"} if workload == "registry" else {})
    scenario = Scenario(workload=workload, seed=5, groups=2, time_limit_s=3.0, options=options)
    done = simulate(scenario)

    assert done.results.valid is True, done.results.evidence[:2]
    assert done.results.facts["halted_exits"] >= 5
    assert {event.group for event in done.trace if type(event) is Halted} == {0}
    assert done.history[-1].f == "write-beside"
    assert done.history[-1].type == "ok"


@pytest.mark.slow
def test_a_finding_names_its_group() -> None:
    """Entry 40 exists in both logs."""
    bug = get("P13")
    assert bug.scenario is not None
    results = simulate(scenario_of(bug, bug.scenario, 0)).results

    found = results.checkers["data keys"].evidence[0]
    assert found["group"] == 1
    assert found["what"].startswith("group 1: ")
