"""The example in Rust builds with nothing but cargo, and keeps its promises."""

import subprocess
from pathlib import Path

import pytest

import reprise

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
