"""What the store keeps of a run: nothing if it never began, and disks only if they are needed."""

from __future__ import annotations

import os
import tarfile
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.worlds.linux import sparse_files
from reprise.cluster.worlds.linux.archives import unpack
from reprise.commands.campaign.run.outcome import Finished, store_run
from reprise.commands.cli import main
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, Store

MIB = 1 << 20


def stored(store: Store, *, valid: Any = True, keep_disks: bool = False) -> RunFolder:
    """A run whose node has a log, and a file of which it used 4 bytes."""
    folder = store.create("set", "1")
    (folder.node("n1") / "data").mkdir()
    (folder.node("n1") / "data" / "wal").write_bytes(bytes(MIB) + b"used" + bytes(2 * MIB))
    (folder.node("n1") / "node.log").touch()
    scenario = Scenario(workload="set", world="local", keep_disks=keep_disks)
    results = RunResult(valid=valid)
    store_run(Finished(scenario=scenario, results=results, history=[], trace=[], draws={}), folder)
    return folder


@pytest.mark.parametrize(
    ("valid", "keep_disks"), [(False, False), ("unknown", False), (True, True)]
)
def test_a_disk_is_kept_if_the_run_did_not_pass_or_on_request(
    tmp_path: Path, valid: Any, keep_disks: bool
) -> None:
    """Its files read the same, and their zeros take no space."""
    wal = stored(Store(tmp_path), valid=valid, keep_disks=keep_disks).node("n1") / "data" / "wal"

    assert wal.read_bytes() == bytes(MIB) + b"used" + bytes(2 * MIB)
    assert wal.stat().st_blocks * 512 < MIB


@pytest.mark.parametrize(
    "command", [["inspect"], ["repair", "skip-entry", "--index", "1", "--reason", "test"]]
)
def test_a_run_that_passed_keeps_logs_and_says_how_to_keep_disks(
    tmp_path: Path, command: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    """Commands that read a disk name the option."""
    folder = stored(Store(tmp_path))

    assert [path.name for path in folder.node("n1").iterdir()] == ["node.log"]
    assert main([*command, str(tmp_path / "latest/nodes/n1/data")]) == 254
    assert "--keep-disks" in capsys.readouterr().err


@pytest.mark.parametrize("begins", [False, True])
def test_a_run_that_is_interrupted_before_its_load_leaves_nothing(
    tmp_path: Path, begins: bool
) -> None:
    """The run before is `latest` in any case. After the load began, the history may be worth a
    look.
    """
    store = Store(tmp_path)
    before = stored(store)

    def run() -> None:
        with store.new_run("queue", "2") as folder:
            folder.write_scenario("")
            assert store.latest().path == before.path
            if begins:
                folder.begin()
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run()

    assert (tmp_path / "queue").exists() is begins
    assert store.latest().test_name == "set"


def test_holes_stay_holes_in_copies_and_archives(tmp_path: Path) -> None:
    """Disks come from other hosts as archives, with links and files that are all hole."""
    data = tmp_path / "data"
    (data / "deep").mkdir(parents=True)
    with (data / "deep" / "map").open("wb") as file:
        file.write(b"head")
        file.seek(5 * MIB + 1)
        file.write(b"tail")
    with (data / "empty").open("wb") as file:
        file.truncate(3 * MIB)
    os.link(data / "deep" / "map", data / "link")
    (data / "small").write_text("small")

    sparse_files.pack(data, tmp_path / "packed")
    with tarfile.open(tmp_path / "packed") as archive:
        unpack(archive, tmp_path / "unpacked")
    for name in ("deep/map", "empty", "link", "small"):
        sparse_files.copy_file(data / name, tmp_path / "copy")
        for copy in (tmp_path / "unpacked" / name, tmp_path / "copy"):
            assert copy.read_bytes() == (data / name).read_bytes()
            assert copy.stat().st_blocks * 512 < MIB
