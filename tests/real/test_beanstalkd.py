"""The example of beanstalkd works. ``benchmarks/beanstalkd_bug.py`` searches for its bug."""

from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("systems")]

EXAMPLE = Path(__file__).parents[2] / "examples/applications/beanstalkd"


@pytest.mark.parametrize("is_wiped", [False, True])
def test_the_model_holds_unless_the_server_loses_its_binlog(tmp_path, require, is_wiped):
    """The run without that fault is the control."""
    require("beanstalkd", "is tested")
    faults = [
        {"f": fault, "targets": ["n1"], "when": {"kind": "at", "time_s": time_s}}
        for fault, time_s in (("kill", 1.0), ("wipe", 1.1), ("start", 1.2))
    ]

    result = reprise.run(
        str(EXAMPLE / "delayed.py"),
        system=str(EXAMPLE / "system.py"),
        world="sim",
        nemesis=["none"],
        faults=faults if is_wiped else [],
        time_limit_s=3,
        store=tmp_path,
    )

    assert result.valid is (not is_wiped)
    assert {finding["invariant"] for finding in result.findings} == (
        {"model"} if is_wiped else set()
    )
