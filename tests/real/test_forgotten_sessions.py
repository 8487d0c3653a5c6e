"""The workload ``repeat`` finds forgotten sessions in a Raft store, and passes the correct one."""

from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = Path(__file__).parents[1] / "support/forgotten_sessions/system.py"
RESTART = ["kill all", "restore touched", "await-ready touched", "sleep 1500"]
NEW_LEADER = ["pause leader", "sleep 2000", "restore touched", "sleep 500"]


def run(store, defect, *episodes):
    faults = [
        {"f": "episode", "when": {"kind": "at", "time_s": 2.0}, "value": {"steps": steps}}
        for steps in episodes
    ]
    load = {"rate": 30.0, "concurrency": 3, "time_limit_s": 4.0, "seed": 1}
    options = {"defect": defect, "recovery_timeout_s": 5}
    return reprise.run(
        "repeat",
        system=str(SYSTEM),
        world="sim",
        faults=faults,
        options=options,
        store=store,
        **load,
    )


@pytest.mark.long("bugs")
@pytest.mark.parametrize("defect", ["InMemory", "NotInSnapshot", "AtLeader"])
def test_a_request_of_a_forgotten_session_takes_effect_twice(tmp_path, defect):
    """The clients see that by themselves, and the failure replays exactly."""
    result = run(tmp_path, defect, NEW_LEADER if defect == "AtLeader" else RESTART)

    assert "twice" in {
        found["invariant"] for found in result.data["checkers"]["repeat"]["evidence"]
    }
    assert main(["replay", str(result.folder), f"--store={tmp_path}"]) == Exit.VALID


@pytest.mark.long("runs")
def test_the_correct_store_passes_the_same_faults(tmp_path):
    """Some of its repeats have come after a restart."""
    result = run(tmp_path, "Server", RESTART, NEW_LEADER)

    assert result.valid is True
    assert result.data["facts"]["repeats_after_restarts"] > 0
