"""The examples of compose files: valid with safe settings, and a control that fails."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "examples/compose"
CONTROLS = {
    "etcd/compose.yaml": {"DATA": "/scratch"},
    "redis-sentinel/system.py": {"SYNC": "no"},
    "antithesis/compose.yaml": {"SYNC": "no"},
}


@pytest.fixture
def reprise(tmp_path, require):
    require("compose", "resolves the files")
    subprocess.run([EXAMPLES / "base-images.sh"], check=True)

    def output(*words, exit_code: int = 0, **variables: str) -> str:
        done = subprocess.run(
            [ROOT / "reprise", *words],
            cwd=tmp_path,
            env=os.environ | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        printed = done.stdout + done.stderr
        assert done.returncode == exit_code, printed
        return printed

    return output


@pytest.mark.parametrize("world", ["local", "sim", "docker"])
@pytest.mark.parametrize("example", CONTROLS)
def test_an_example_is_valid_and_its_control_is_not(reprise, example, world):
    """In simulation the failure replays byte for byte."""
    workload = "test-commands" if "antithesis" in example else "set"
    words = ["run", workload, "--system", EXAMPLES / example, "--world", world]

    safe = reprise(*words)
    if "sentinel" in example:  # a few random faults may all spare the disks of its two servers
        words = ["run", "--scenario", EXAMPLES / "redis-sentinel/power-loss.toml", "--world", world]
        assert reprise(*words).startswith("VALID")
    control = reprise(*words, exit_code=1, **CONTROLS[example])

    assert safe.startswith("VALID"), safe
    assert control.startswith("INVALID"), control
    if world == "sim":
        assert "byte for byte" in reprise("replay", re.findall(r"replay (\S+)", control)[0])


@pytest.mark.parametrize("world", ["local", "sim", "docker"])
def test_the_stack_is_valid_unless_its_job_is_not_idempotent(reprise, world):
    """Its client is a file in Python, and its worker exits whenever a store is away."""
    subprocess.run([EXAMPLES / "base-images.sh", "stack"], check=True)
    words = ["run", "--scenario", EXAMPLES / "stack/crashes.toml", "--world", world]

    safe, control = reprise(*words), reprise(*words, exit_code=1, IDEMPOTENT="no")

    assert safe.startswith("VALID"), safe
    assert control.startswith("INVALID"), control
    assert "no-job-takes-effect-twice" in control
    if world == "sim":
        assert "byte for byte" in reprise("replay", re.findall(r"replay (\S+)", control)[0])


def test_a_search_of_a_compose_file_finds_the_control(reprise, tmp_path):
    """This is the command of docs/compose.md."""
    shutil.copytree(EXAMPLES / "etcd", tmp_path, dirs_exist_ok=True)

    said = reprise(
        "search", "--system", "./compose.yaml", "--jobs", "1", exit_code=1, DATA="/scratch"
    )

    assert said.startswith("INVALID"), said
