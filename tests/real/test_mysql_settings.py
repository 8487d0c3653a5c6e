"""MySQL and MariaDB get their settings, and one that hides writes is found.

Whether a log that is not synced loses writes depends on chance. ``benchmarks/systems.py`` tries it.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

import reprise
from reprise.commands.campaign.project.systems import load_system

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]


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
def test_a_server_is_told_to_sync_its_log_unless_an_option_says_no(
    system: str, unsafe: str
) -> None:
    """test_every_shipped_system.py cuts the power of the safe one."""
    kind, node = load_system(system), MagicMock()
    flag = f"--{unsafe.replace('_', '-')}"

    assert f"{flag}=1" in kind().command(node)
    assert f"{flag}=0" in kind(**{unsafe: 0}).command(node)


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


def test_a_member_of_a_group_has_no_port_but_that_of_its_server() -> None:
    """The port of the stack XCOM would be open on all addresses of the host."""
    node = MagicMock(address="10.0.0.1", port=3306)

    settings = load_system("mysql-group-replication")().settings(node)

    assert settings["group-replication-communication-stack"] == "MYSQL"
    assert settings["group-replication-local-address"] == f"{settings['bind-address']}:3306"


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
    result = run_group(tmp_path, power_loss(2.5), innodb_flush_method="fsync")

    assert result.valid is True, result.findings
    assert result.data["facts"]["power_losses"] == 3
