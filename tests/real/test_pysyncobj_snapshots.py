"""The node for PySyncObj keeps its data in snapshots."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.long("systems")
def test_elements_in_a_snapshot_survive_a_kill_of_all_nodes(
    tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """The log before a snapshot is deleted.

    Clients are cut off first, because the library loses what it acknowledges during a snapshot that
    a kill follows.
    """
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    added = {"kind": "after", "f": "add", "type": "ok", "nth": 50}

    result = reprise.run(
        "set",
        system="pysyncobj",
        store=tmp_path,
        faults=[
            {"f": "cut-clients", "when": added, "targets": ["all"]},
            {"f": "kill", "when": {**added, "delay_s": 1.5}, "targets": ["all"]},
        ],
        options={"snapshot_entries": 20, "read_percent": 0},
        time_limit_s=6,
        keep_disks=True,
    )

    assert result.data["facts"]["kills"] == 3
    assert len(list(result.folder.glob("nodes/*/data/dump"))) == 3
    assert result.data["facts"]["elements_stable"] >= 50
    assert result.data["facts"]["elements_lost"] == 0, result.findings
