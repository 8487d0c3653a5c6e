"""What a verdict says about the mounted disk."""

from __future__ import annotations

import pytest

from reprise.commands.cli.output import print_summary
from reprise.harness.run_result import Summary


@pytest.mark.parametrize(
    ("valid", "world", "unsynced"),
    [
        (False, "local", [["log"]]),
        (False, "sim", [["log"]]),
        (False, "local", [[]]),
        (False, "local", [[], ["log"]]),
        (True, "local", []),
    ],
)
def test_a_failure_that_unsynced_files_can_explain_names_them_without_an_excuse(
    capsys: pytest.CaptureFixture[str],
    valid: bool,
    world: str,
    unsynced: list[list[str]],
) -> None:
    """Every verdict calls the disk a model."""
    of_system = {"promise": "", "promise_source": "", "program": "", "stepped_aside": []}
    about = {"workload": "set", "system": "mine", "seed": 0, "disk_rule": "ext4"}
    found = {"checker": "set", "invariant": "I22", "what": "lost"}
    evidence = [{**found, "unsynced": files} for files in unsynced]
    rest = {"evidence": evidence, "world": world, "report": "", "command": "./reprise"}
    print_summary(
        Summary.from_json(
            {
                "valid": valid,
                "facts": {"power_losses": 1, "faults_struck": {"power": 1}},
                **of_system,
                **about,
                **rest,
            }
        )
    )
    printed = " ".join(capsys.readouterr().out.split())

    assert "limit:" not in printed
    assert ("not fsynced at a power loss: log" in printed) is (unsynced == [["log"]])
    assert "the model is ext4" in printed
