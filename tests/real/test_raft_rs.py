"""The example in Rust builds with nothing but cargo, and keeps its promises."""

import subprocess
from pathlib import Path

import pytest

import reprise
from benchmarks import raft_rs_mistakes

pytestmark = [pytest.mark.real, pytest.mark.slow]

EXAMPLE = Path(__file__).parents[2] / "examples/raft_rs"
ENTRIES = ["system follower: replay", "system follower: snapshot transfer"]


@pytest.mark.long("systems")
def test_the_store_in_rust_passes_a_replay_and_a_snapshot_transfer(tmp_path, require):
    """It is built from the locked versions, outside the checkout."""
    cargo = require("cargo", "builds the example, in version 1.100 or later")
    target = tmp_path / "target"
    build = [cargo, "build", "--release", "--locked", f"--target-dir={target}"]
    subprocess.run(build, cwd=EXAMPLE, check=True)

    result = reprise.run(
        "append",
        system=str(EXAMPLE / "system.py"),
        world="sim",
        nemesis=["episodes"],
        options={"binary": str(target / "release/raft-rs-store")},
        drawn={"kind": "everyday faults", "entries": ENTRIES, "writes_max": 20},
        rate=20.0,
        concurrency=3,
        time_limit_s=60.0,
        seed=1,
        store=tmp_path / "store",
    )

    assert result.valid is True
    assert len(result.data["facts"]["everyday_faults_done"]) == len(ENTRIES)


@pytest.fixture(scope="module")
def builds(tmp_path_factory):
    """The mistakes share the builds of their libraries."""
    return tmp_path_factory.mktemp("builds")


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    ("mistake", "fault"),
    [
        ("replay_keeps_replaced_tail", "crash of an old leader"),
        ("appends_behind_torn_tail", "second crash"),
    ],
)
def test_a_fault_at_the_log_shows_its_mistake_at_the_next_start(
    tmp_path, builds, require, mistake, fault
):
    """No client needs to notice it."""
    require("cargo", "builds the example, in version 1.100 or later")
    raft_rs_mistakes.build(mistake, builds)

    result = reprise.run(
        "append+register+set",
        system=str(EXAMPLE / "system.py"),
        world="sim",
        nemesis=["episodes"],
        options={"binary": str(raft_rs_mistakes.binary(mistake, "with-events", builds))},
        drawn={
            "kind": "everyday faults",
            "entries": [f"system: {fault} after the event acknowledged"],
            "writes_max": 20,
        },
        rate=40.0,
        concurrency=6,
        time_limit_s=60.0,
        seed=1,
        store=tmp_path,
    )

    rules = [found["invariant"] for found in result.data["checkers"]["raft"]["evidence"]]
    assert "persistence" in rules
