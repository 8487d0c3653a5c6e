"""Disks that return too little or write to the wrong place: the node refuses, and nothing
is lost.
"""

from __future__ import annotations

import pytest

from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.scenario import At, ExactFault, Scenario


@pytest.mark.slow
def test_a_node_refuses_a_disk_that_returns_too_little_and_starts_later() -> None:
    """Its log must not be taken for a shorter one."""
    scenario = Scenario(
        workload="set", time_limit_s=6.0, nemesis=["short-reads"], options={"interval_s": 0.3}
    )

    results = simulate(scenario).results

    assert results.valid is True
    assert results.facts["errors_forced"] > 0


@pytest.mark.slow
def test_a_misdirected_write_is_found_at_the_next_start() -> None:
    """The checksum of the log shows it; the others go on."""
    faults = [
        ExactFault(f=f, targets=["n2"], value=value, when=At(time_s=time_s))
        for time_s, f, value in (
            (2.0, "misdirect", {"path": "g0/wal", "count": 100}),
            (3.0, "kill", {}),
            (3.2, "start", {}),
        )
    ]

    results = simulate(Scenario(workload="set", time_limit_s=6.0, faults=faults)).results

    assert results.valid is True
    assert results.facts["faults"]["disk-misdirect"] == 1
    assert results.facts["errors_forced"] > 0
