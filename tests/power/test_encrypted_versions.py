"""Data keys over a store with versions: each version written behind the cutover is encrypted."""

import pytest

from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.scenario import Scenario

VERSIONS = {"mvcc": True, "version_retention_ms": 500}


@pytest.mark.long("bugs", gate=["1"])
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_a_life_cycle_with_versions_is_valid(seed):
    """Cutovers, rotations, faults and the deletion of old versions at once."""
    results = simulate(Scenario(workload="lifecycle", seed=seed, options=VERSIONS)).results

    assert results.valid is True, results.evidence


@pytest.mark.long("bugs")
@pytest.mark.slow
def test_versions_in_cleartext_are_found():
    """E-1: after a restart, versions are stored as they are."""
    options = {**VERSIONS, "step_ms": 100, "read_percent": 50}
    for seed in range(10):
        scenario = Scenario(
            workload="lifecycle", seed=seed, bug="E-1", nemesis=["kill"], options=options
        )
        found = simulate(scenario).results.evidence
        if any(
            "version|" in finding["what"] for finding in found if finding.get("invariant") == "I15"
        ):
            return
    pytest.fail("no version in cleartext was found")
