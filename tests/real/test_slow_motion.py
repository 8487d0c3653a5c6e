"""The reference cluster gets the right verdict when a slow machine slows its run down."""

from pathlib import Path

import msgspec
import pytest
from real_examples import run_scenario

from reprise.harness.scenario import Scenario
from reprise.reports.services import limit_phrases

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("bugs")]

LOST_NODE = [
    {"f": f, "targets": ["n2"], "value": value, "when": {"kind": "at", "time_s": 4.0}}
    for f, value in (("kill", {}), ("bitflip", {"path": "g0/wal", "count": 30, "seed": 1}))
]


@pytest.mark.timeout(600)
@pytest.mark.parametrize("bug", ["", "R-D7"])
def test_a_stall_is_still_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, bug: str) -> None:
    """With the bug, one lost node blocks all commits."""
    monkeypatch.setattr("reprise.commands.campaign.reference.real_worlds.slowdown", lambda: 3)
    fields = {"workload": "set", "nodes": 3, "time_limit_s": 5.0, "faults": LOST_NODE, "bug": bug}
    finished, _ = run_scenario(msgspec.convert(fields, Scenario), tmp_path)

    results = finished.results
    assert results.valid is results.checkers["availability"].valid is (not bug), results.evidence
    assert "took 3 real seconds" in limit_phrases(results)[0]
