"""Faults in a cluster of one, where the leader has no followers."""

import pytest

from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.scenario import Scenario
from reprise.workloads.catalogue import ON_REFERENCE


@pytest.mark.slow
@pytest.mark.parametrize("workload", sorted(ON_REFERENCE))
@pytest.mark.parametrize("seed", [3, 4])
def test_every_fault_works_without_a_follower(workload, seed):
    """Every fault finds a node to hit, or does nothing."""
    done = simulate(Scenario(workload=workload, seed=seed, nodes=1, time_limit_s=6.0))

    assert [text for _, text in done.results.notes if "nemesis" in text] == []
    assert done.results.facts["harness_errors"] == 0
    assert done.results.valid is not False
