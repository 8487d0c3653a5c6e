"""A wait for a start that runs out names the option that makes it longer."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

REPRISE = Path(__file__).parents[2] / "reprise"


@pytest.mark.long("runs")
@pytest.mark.parametrize("subject", ["registry --nodes 1", "set --system redis-sentinel"])
def test_a_start_that_takes_too_long_names_the_option(
    subject: str, tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """The reference cluster and systems have the same option."""
    require("namespaces", "isolates the nodes")
    require("fuse", "mounts their disks")
    require("redis", "is the system")
    command = [REPRISE, "run", *subject.split(), "--world=local", "-o", "ready_timeout_s=0.01"]

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == 255
    assert "after 0.01 s" in done.stderr
    assert "give -o ready_timeout_s=0.02" in done.stderr
