"""What a verdict says about the mounted disk."""

from __future__ import annotations

import pytest

from commands.cli.output import print_summary


@pytest.mark.parametrize(
    ("valid", "losses", "named"), [(False, 1, True), (False, 0, False), (True, 1, False)]
)
def test_a_failure_after_a_power_loss_points_to_the_limits_of_the_disk(
    capsys: pytest.CaptureFixture[str], valid: bool, losses: int, named: bool
) -> None:
    """A correct program that relies on syncfs fails so; every verdict calls the disk a model."""
    of_system = {"promise": "", "promise_source": "", "program": "", "stepped_aside": []}
    about = {"workload": "set", "system": "mine", "seed": 0, "disk_rule": "ext4"}
    rest = {"evidence": [], "report": "", "command": "./reprise"}
    print_summary({"valid": valid, "facts": {"power_losses": losses}, **of_system, **about, **rest})
    printed = capsys.readouterr().out

    assert ("syncfs and sync store nothing on a mounted disk: see Limits in" in printed) is named
    assert "file names by a model of ext4" in printed
