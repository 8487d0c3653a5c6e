"""What a release stored, every later one opens: a small run, a failing one and a night of the first
release.
"""

from __future__ import annotations

import json
import tarfile
from pathlib import Path

import pytest
from reprise.cluster.worlds.host.archives import unpack

from reprise.cluster.trace import Fault, Installed
from reprise.commands.cli.error_handling import run_command
from reprise.harness.records.night_folder import nights_of
from reprise.harness.store import NotARunFolder, RunFolder, Store

STORED = Path(__file__).with_name("store_1.tar.gz")
PAUSED = b'["fault","pause","n5",838354645,"n5",0,0]\n'
"""A pause as commit c60b7c1 stored it, before faults had an amount."""

INSTALLED = b'["installed",16,17228923164115161685,2654568016,"n1",3,0]\n'
"""An installed snapshot as commit d8e619b stored it, before it had a sender."""


@pytest.fixture
def store(tmp_path: Path) -> Path:
    """The store of format 1."""
    with tarfile.open(STORED) as archive:
        unpack(archive, tmp_path)
    return tmp_path / "store"


@pytest.mark.slow
def test_runs_of_the_first_release_are_read_whole(store: Path) -> None:
    """History, trace, tape and results of each run can be read."""
    runs = Store(store).runs()
    verdicts = {run.test_name: run.read_results()["valid"] for run in runs}

    assert verdicts == {"registry": False, "set": True}
    assert len(runs) == 3
    for run in runs:
        assert run.read_history().operations
        assert run.read_trace()
        assert run.read_tape()


@pytest.mark.slow
def test_a_run_of_the_first_release_can_be_rendered_checked_and_replayed(
    store: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The commands that take a run take an old one; other code is held to the verdict only."""
    run = str(next((store / "set").iterdir()))

    assert run_command(["report", run]) == 0
    assert run_command(["report", str(store)]) == 0
    assert run_command(["check", run, "--model", "set-full", "--out", str(store / "page")]) == 0
    assert run_command(["replay", run, "--json"]) == 0
    again = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert again["valid"] is again["valid_before"] is True
    assert not again["same_code"]


def test_a_night_of_the_first_release_is_known(store: Path) -> None:
    """Later nights show how its entries did."""
    (night,) = nights_of(store, "small")

    assert json.loads(night.results.read_text())["counts"] == {"failed": 1, "passed": 1}
    assert night.index.exists()


def test_events_that_lack_a_later_field_are_read(tmp_path: Path) -> None:
    """A field that was added since has its default."""
    run = RunFolder(tmp_path)
    run.trace.write_bytes(PAUSED)

    assert run.read_trace() == [
        Fault(at_ns=838354645, node="n5", incarnation=0, group=0, action="pause", target="n5")
    ]


def test_installed_snapshots_without_a_sender_are_read(tmp_path: Path) -> None:
    """The field that was added later is empty."""
    folder = RunFolder(tmp_path)
    folder.trace.write_bytes(PAUSED + INSTALLED)

    _, event = folder.read_trace()
    assert isinstance(event, Installed)
    assert (event.index, event.node, event.incarnation, event.sender) == (16, "n1", 3, "")


def test_a_run_of_a_newer_release_is_refused(tmp_path: Path) -> None:
    """The message says what to do."""
    run = RunFolder(tmp_path)
    run.results.write_text('{"valid": true, "format": 99}')

    with pytest.raises(NotARunFolder, match=r"newer release .* update Reprise"):
        run.read_results()
