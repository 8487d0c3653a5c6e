"""Faults of a node that has ended by itself, and that the harness is about to start again."""

from __future__ import annotations

from pathlib import Path

import memory_system
import pytest

import reprise
from reprise.cluster.trace import Started
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.parametrize("fault", ["kill", "power-loss"])
def test_a_fault_keeps_it_down_so_that_its_files_can_be_damaged(tmp_path: Path, fault: str) -> None:
    """The node ends after a second, and would start again half a second later."""
    faults = [(1.2, fault, {}), (2.0, "keep", {"path": ""}), (2.2, "start", {})]

    result = reprise.run(
        "register",
        system=memory_system.__file__,
        world="sim",
        store=tmp_path,
        options={"life_s": 1},
        time_limit_s=2.5,
        rate=10,
        faults=[
            {"f": f, "targets": ["n1"], "value": value, "when": {"kind": "at", "time_s": time_s}}
            for time_s, f, value in faults
        ],
    )

    trace = RunFolder(result.folder).read_trace()
    starts = [event.at_ns for event in trace if isinstance(event, Started) and event.node == "n1"]
    assert starts[1] >= 2.2e9
