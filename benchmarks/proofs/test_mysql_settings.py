"""MySQL and MariaDB for real: a setting that loses or hides writes is found, and the safe one
passes.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

JUDGED_RUNS = 8
TORN_PAGE = "Assertion failure: buf0dblwr.cc"


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    for system in ("mariadb", "mysql"):
        require(system, "is tested")


def power_loss(time_s: float) -> dict[str, Any]:
    """The power loss of all nodes."""
    return {"f": "power-loss", "when": {"kind": "at", "time_s": time_s}, "targets": ["all"]}


@pytest.mark.parametrize(
    ("system", "unsafe"), [("mariadb", "innodb_flush_log_at_trx_commit"), ("mysql", "sync_binlog")]
)
@pytest.mark.parametrize("value", [0, 1])
def test_elements_survive_a_power_loss_if_the_logs_are_synced(
    tmp_path: Path, system: str, unsafe: str, value: int
) -> None:
    """One log is not enough: recovery rolls back what the other one does not have.

    MySQL can lose only its last commits, and any later sync of InnoDB's log saves them. So one
    power loss may take nothing, and each setting gets several. With any setting, MySQL does not
    start after a torn page that its doublewrite file lacks. Such a run says nothing about the logs.
    """
    verdicts = []
    for seed in range(2 * JUDGED_RUNS):
        result = reprise.run(
            "set",
            system=system,
            store=tmp_path,
            seed=seed,
            faults=[power_loss(1.0)],
            options={unsafe: value},
            time_limit_s=2,
        )
        assert result.data["facts"]["power_losses"] == 1
        if not any(TORN_PAGE in found["what"] for found in result.findings):
            verdicts.append(result.valid)
            if result.valid is not True or len(verdicts) == JUDGED_RUNS:
                break

    expected = [True] * JUDGED_RUNS if value else [*verdicts[:-1], False]
    assert verdicts == expected, result.findings


@pytest.mark.parametrize(
    ("isolation", "valid"), [("repeatable read", False), ("serializable", True)]
)
def test_repeatable_read_is_no_snapshot_isolation_in_mysql(
    tmp_path: Path, isolation: str, valid: bool
) -> None:
    """Writes see later commits than the reads before them, so updates are lost."""
    options = {"isolation": isolation, "promise": "snapshot-isolation", "keys": 1}

    result = reprise.run(
        "append", system="mysql", store=tmp_path, nemesis=["none"], options=options, time_limit_s=2
    )

    assert result.valid is valid, result.findings


def run_group(tmp_path: Path, *faults: dict[str, Any], **options: Any) -> Any:
    """The result of a group of which one member is cut off."""
    written = {"kind": "after", "f": "write", "nth": 5}
    return reprise.run(
        "register",
        system="mysql-group-replication",
        store=tmp_path,
        faults=[{"f": "partition", "when": written, "targets": ["n2"]}, *faults],
        options={"keys": 1, **options},
        time_limit_s=3,
    )


def test_a_member_that_is_cut_off_answers_with_old_values(tmp_path: Path) -> None:
    """With eventual consistency reads wait for nothing."""
    result = run_group(tmp_path, group_replication_consistency="EVENTUAL", reads="local")

    assert result.valid is False
    assert result.findings[0]["checker"] == "linearizable"


def test_a_group_is_linearizable_and_survives_the_power_loss_of_all_members(tmp_path: Path) -> None:
    """It begins again with the member that has the newest transactions."""
    result = run_group(tmp_path, power_loss(2.5))

    assert result.valid is True, result.findings
    assert result.data["facts"]["power_losses"] == 3
