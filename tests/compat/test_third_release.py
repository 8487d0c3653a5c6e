"""What commit 620d250 offered still works, and what it stored still opens.

Its store holds a simulated run of Redis that failed and was shrunk, a check of it, and a night with
a search and a run of etcd in real time, whose history has spare writes.
"""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import offered
import pytest
from releases import (
    SHORT,
    missing_fields,
    only,
    read_and_render,
    unpacked_store,
)

import reprise
from reprise.commands.cli.error_handling import run_command
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.shrunk import ShrunkFiles
from reprise.harness.store import RunFolder
from reprise.reports.shrink_page import write_shrink_page
from reprise.reports.site.server import make_app

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

HERE = Path(__file__).parent
OFFERED = (HERE / "offered_620d250.txt").read_text().splitlines()


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpacked_store("620d250", tmp_path)


def test_all_that_it_offered_is_there():
    """That is every command, option, key, route and name, and what docs and examples import."""
    modules = [line.split()[1] for line in OFFERED if line.startswith("module ")]

    assert {line for line in OFFERED if not line.startswith("module ")} <= set(offered.lines())
    assert len([import_module(name) for name in modules]) == 7


def test_the_json_of_commands_keeps_its_fields(store, capsys):
    """The check gets an old run."""
    (store / "plan.toml").write_text(
        'name = "one"\n[[entries]]\nname = "a"\nrun = "set"\nbudget = "5m"\n'
        "[entries.scenario]\ntime_limit_s = 1.0\nseed = 0\n"
    )
    commands = {
        "run": ["run", "set", *SHORT, "--seed", "1"],
        "search": ["search", "set", *SHORT, "--seeds", "2", "--jobs", "1"],
        "check": ["check", only(store / "set-redis"), "--model", "set-full"],
        "nightly": ["nightly", store / "plan.toml", "--quiet"],
    }

    assert missing_fields(commands, capsys, "620d250") == {}


@pytest.mark.real
def test_the_json_of_commands_for_a_system_keeps_its_fields(store, capsys, require):
    """The scenarios are those of old runs; the simulated one is made anew, to be repeated."""
    require("etcd", "runs in real time")
    require("redis", "is simulated")
    real = ["--scenario", only(store / "register-etcd") / "scenario.toml", "--nodes", "1", *SHORT]
    shrunk = only(store / "set-redis") / "shrunk" / "scenario.toml"
    assert run_command(["run", "--scenario", str(shrunk), "--store", "new", "--quiet"]) == 1
    commands = {
        "run of a system": ["run", *real],
        "search of a system": ["search", *real, "--seeds", "1"],
        "replay of a simulated system": ["replay", "new/latest"],
        "shrink of a simulated system": ["shrink", "new/latest", "--budget", "1h", "--quiet"],
    }

    assert missing_fields(commands, capsys, "620d250") == {}


@pytest.mark.real
def test_the_replay_of_its_simulated_system_says_that_the_simulator_has_changed(
    store, capsys, require
):
    """That is no defect, so it compares the verdicts."""
    require("redis", "is simulated")

    assert run_command(["replay", str(only(store / "set-redis") / "shrunk"), "--quiet"]) in (0, 2)
    assert "because the simulator has changed (Reprise was 0.1.0+" in capsys.readouterr().out


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file, simulated and in real time."""
    assert dict(read_and_render(store)) == {"register-etcd": True, "set": True, "set-redis": False}


def test_its_run_with_spare_writes_is_checked_converted_and_exported(store):
    """The model of registers does not know those operations."""
    run = only(store / "register-etcd")
    model = ["-m", "register", "--independent"]

    assert "spare-write" in (run / "history.jsonl").read_text()
    assert run_command(["convert", str(run), "--to", "edn", "--out", "run.edn"]) == 0
    assert run_command(["check", str(run), "run.edn", *model]) == 0
    assert run_command(["convert", str(run), "--to", "porcupine", "--out", "viewer", *model]) == 0
    assert run_command(["export", str(run), "--to", "csv"]) == 0


@pytest.mark.real
def test_the_test_that_it_wrote_for_a_system_runs(store, tmp_path, require):
    """It is red while Redis does not sync, and green when it does."""
    require("redis", "is the system")
    text = (only(store / "set-redis") / "shrunk" / "test_shrunk.py").read_text()
    red, green = {}, {}
    exec(text, red)
    exec(text.replace('appendfsync = "no"', 'appendfsync = "always"'), green)

    green["test_the_failure_is_gone"](tmp_path)
    with pytest.raises(AssertionError, match="lost"):
        red["test_the_failure_is_gone"](tmp_path)


def test_its_night_its_check_and_its_shrunk_run_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()
    failed = only(store / "set-redis")
    shrunk = ShrunkFiles(RunFolder(failed))
    write_shrink_page(shrunk)

    assert "replays were identical" in shrunk.page.read_text()
    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, only(store / "check-set-full"), failed):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
