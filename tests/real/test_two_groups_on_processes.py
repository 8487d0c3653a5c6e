"""Two Raft groups on real processes: one halts for good, and the nodes serve the other."""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.commands.campaign.reference.real_nodes import execute
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.long("reference")
def test_nodes_serve_a_group_beside_one_that_halted(tmp_path: Path) -> None:
    """Each process ends at the poison entry in group 0, starts again without it, and takes
    a write.
    """
    folder = Store(tmp_path).create("registry", "20260101T000000.000Z")
    scenario = Scenario(
        workload="registry",
        world="local",
        nodes=3,
        groups=2,
        seed=3,
        time_limit_s=5,
        nemesis=["none"],
        options={"poison": "rollback", "halt_strike": "none"},
    )
    finished = execute(scenario, folder)

    assert finished.results.valid is True, finished.results.evidence
    assert finished.results.facts["halted_exits"] == 3
    assert (finished.history[-1].f, finished.history[-1].type) == ("write-beside", "ok")
