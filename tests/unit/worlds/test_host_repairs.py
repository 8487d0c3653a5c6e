"""The journal of changes of the host, and the repair of what dead runs left."""

from __future__ import annotations

import os
from pathlib import Path

import msgspec
import pytest

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange, repair

NOBODY = 0
"""No process has this start time: whoever is listed with it is dead."""


def file_change(path: Path, before: str = "old") -> HostChange:
    path.write_text("new")
    return HostChange("kernel-file", str(path), before=before)


def orphan(directory: Path) -> None:
    """Make every list in `directory` one of a dead run."""
    for path in directory.glob("*.json"):
        path.write_bytes(path.read_bytes().replace(b'"started": ', b'"started": 9'))


def test_an_undone_change_leaves_the_journal(tmp_path: Path) -> None:
    """A change that was undone stands in no list, and a second undoing does nothing."""
    log = ChangeLog(tmp_path, "run")
    change = file_change(tmp_path / "limit")
    log.open(change)
    log.open(change)
    log.undo(change)
    (tmp_path / "limit").write_text("newer")
    log.undo(change)

    assert (tmp_path / "limit").read_text() == "newer"
    assert msgspec.json.decode((tmp_path / "run.json").read_bytes())["changes"] == []


def test_closing_undoes_the_newest_first(tmp_path: Path) -> None:
    """Two changes of one file end with what it held at first."""
    log = ChangeLog(tmp_path, "run")
    log.open(file_change(tmp_path / "limit", "first"))
    log.open(file_change(tmp_path / "limit", "second"))
    log.close()

    assert (tmp_path / "limit").read_text() == "first"
    assert not (tmp_path / "run.json").exists()


def test_a_living_run_is_left_alone(tmp_path: Path) -> None:
    """The changes of a run whose harness lives are its own business."""
    log = ChangeLog(tmp_path, "run")
    log.open(file_change(tmp_path / "limit"))

    assert repair(tmp_path) == []
    assert (tmp_path / "limit").read_text() == "new"


def test_a_dead_run_is_repaired_and_said(tmp_path: Path) -> None:
    """What a dead run left is undone, told in one line for each change, and only once."""
    ChangeLog(tmp_path, "run").open(file_change(tmp_path / "limit"))
    orphan(tmp_path)

    assert repair(tmp_path) == [
        f"kernel-file {tmp_path / 'limit'}: left by process {os.getpid()}, undone"
    ]
    assert (tmp_path / "limit").read_text() == "old"
    assert repair(tmp_path) == []


def test_what_is_gone_needs_no_repair(tmp_path: Path) -> None:
    """A file that went with its group, a namespace that went with its node: nothing to undo, and no
    error.
    """
    log = ChangeLog(tmp_path, "run")
    log.open(HostChange("kernel-file", str(tmp_path / "gone"), before="old"))
    log.open(HostChange("nft-table", "bridge reprise_x", str(tmp_path / "no namespace")))
    orphan(tmp_path)

    assert len(repair(tmp_path)) == 2


def test_a_change_that_cannot_be_undone_stays_recorded(tmp_path: Path) -> None:
    """A failure names the file and is tried again by the next start."""
    log = ChangeLog(tmp_path, "run")
    (tmp_path / "folder").mkdir()
    log.open(HostChange("kernel-file", str(tmp_path / "folder"), before="old"))

    with pytest.raises(WorldFailed, match="folder"):
        log.close()
    orphan(tmp_path)
    with pytest.raises(WorldFailed, match="folder"):
        repair(tmp_path)


def test_a_list_that_cannot_be_read_is_reported(tmp_path: Path) -> None:
    """A broken list may hide a change: the user is asked to look."""
    (tmp_path / "run.json").write_text("{")

    with pytest.raises(WorldFailed, match="look at it and remove it"):
        repair(tmp_path)


def test_a_namespace_that_is_known_by_a_process_id_is_not_entered(tmp_path: Path) -> None:
    """The id of a dead run's container may now be that of a live one."""
    ChangeLog(tmp_path, "run").open(HostChange("queue", "none0", f"/proc/{os.getpid()}/ns/net"))
    orphan(tmp_path)

    assert repair(tmp_path) == []
    assert not (tmp_path / "run.json").exists()


def test_rules_of_another_network_namespace_stay_recorded(tmp_path: Path) -> None:
    """Only a run in that namespace can undo them."""
    ChangeLog(tmp_path, "run").open(HostChange("queue", "none0"))
    orphan(tmp_path)
    journal = tmp_path / "run.json"
    journal.write_text(journal.read_text().replace('"network": ', '"network": 9'))

    assert repair(tmp_path) == []
    assert journal.exists()


def refuse_tables(folder: Path, monkeypatch: pytest.MonkeyPatch, *, everywhere: bool) -> None:
    """Let nft fail in our network namespace, or in new ones too."""
    scripts = {
        "nft": "exit 1" if everywhere else 'test "$APART"',
        "unshare": 'while [ "${1#--}" != "$1" ]; do shift; done; APART=1 exec "$@"',
    }
    for program, script in scripts.items():
        (folder / program).write_text(f"#!/bin/sh\n{script}\n")
        (folder / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    monkeypatch.setattr("reprise.cluster.worlds.linux.programs.elevation", tuple)


@pytest.mark.parametrize("family", ["bridge", "ip"])
def test_a_table_that_the_kernel_cannot_have_leaves_no_journal(tmp_path, monkeypatch, family):
    """It was recorded but never made, by this run or by a dead one."""
    refuse_tables(tmp_path, monkeypatch, everywhere=True)
    change = HostChange("nft-table", f"{family} reprise_x")
    ChangeLog(tmp_path, "dead").open(change)
    orphan(tmp_path)
    log = ChangeLog(tmp_path, "run")
    log.open(change)
    log.close()

    assert repair(tmp_path)[0].endswith(", undone")
    assert not [*tmp_path.glob("*.json")]


def test_a_table_that_may_still_drop_packets_stays_recorded(tmp_path, monkeypatch):
    """The kernel has its family, so the failure has another reason."""
    refuse_tables(tmp_path, monkeypatch, everywhere=False)
    ChangeLog(tmp_path, "dead").open(HostChange("nft-table", "ip reprise_x"))
    orphan(tmp_path)

    with pytest.raises(WorldFailed, match="nft"):
        repair(tmp_path)
    assert (tmp_path / "dead.json").exists()
