"""Transactions on real processes, with a node killed meanwhile: the same workloads and checkers as
in simulation.
"""

import pytest

from reprise.cluster.trace import RoleChanged
from reprise.commands.campaign.reference.real_nodes import execute
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.long("reference")
@pytest.mark.parametrize(
    ("workload", "fact"), [("append", "acked_sync_writes"), ("session", "session_accesses")]
)
def test_transactions_and_sessions_survive_kills_of_processes(tmp_path, workload, fact):
    """Clients that retry get their answers over sockets too, and the run is valid."""
    scenario = Scenario(
        workload=workload,
        world="local",
        nodes=3,
        time_limit_s=5.0,
        rate=30.0,
        seed=5,
        nemesis=["kill"],
    )
    folder = Store(tmp_path).create(workload, "20260101T000000.000Z")
    results = execute(scenario, folder).results
    assert results.valid is True, results.evidence
    assert results.facts[fact] > 0


@pytest.mark.long("reference")
def test_random_faults_begin_only_after_the_first_election(tmp_path):
    """The election takes longer than the load and the start of the nodes together."""
    scenario = Scenario(
        workload="register",
        world="local",
        nodes=3,
        time_limit_s=1.0,
        nemesis=["pause"],
        options={"election_timeout_ms": 2000},
    )
    folder = Store(tmp_path).create("register", "20260101T000000.000Z")

    run = execute(scenario, folder)

    roles = [event for event in run.trace if isinstance(event, RoleChanged)]
    elected_ns = min(event.at_ns for event in roles if event.role == "leader")
    assert elected_ns < min(
        operation.time_ns for operation in run.history if operation.f == "pause"
    )
