"""What commit c943928d offered still works, and what it stored still opens.

Its store holds an exploration of ``db.py`` with one cause, a simulated joint run of Redis that
failed, a check of that, a run of the reference cluster with a power loss, and a night.
"""

from __future__ import annotations

import pytest
from releases import (
    SHORT,
    missing_fields,
    no_longer_offered,
    only,
    read_and_render,
    replayed,
    unpacked_store,
)

import reprise
from reprise.commands.campaign.systems import simulation
from reprise.commands.cli.error_handling import run_command
from reprise.harness.records.night_folder import nights_of
from reprise.reports.site.server import make_app

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpacked_store("c943928d", tmp_path)


def test_all_that_it_offered_is_there():
    """That is every command, option, key, route and name."""
    assert no_longer_offered("c943928d") == set()


@pytest.mark.real
def test_the_json_of_commands_keeps_its_fields(store, capsys, require, monkeypatch):
    """Where a command takes something stored, it gets the old one."""
    require("redis", "is the system")
    # Only some processors give the field `may_not_repeat`, and the fields were recorded on one.
    monkeypatch.setattr(simulation, "why_runs_may_differ", lambda: "it cannot trap cpuid")
    joint = only(store / "register+set-redis")
    commands = {
        "replay of a cause": ["replay", only(store / "explore-db") / "cause-1"],
        "explore": [
            "explore",
            *("--prepare", "python3 db.py init {data}"),
            *("--run", "python3 db.py load {data}"),
            *("--check", "true {data} {output}"),
        ],
        "joint run": ["run", "--scenario", joint / "scenario.toml"],
        "check": ["check", joint, "--model", "set-full"],
        "run": ["run", "--scenario", only(store / "set") / "scenario.toml"],
        "search of a system": ["search", "set", "--system", "redis", "--seeds", "1", *SHORT],
    }

    assert missing_fields(commands, capsys, "c943928d") == {}


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert dict(read_and_render(store)) == {
        "register": True,
        "register+set-redis": False,
        "set": True,
    }


def test_its_run_with_a_power_loss_replays_byte_for_byte(store, capsys):
    """Its disks keep the rules that they had."""
    assert replayed(only(store / "set"), capsys)["identical"] is True


@pytest.mark.real
def test_the_failure_of_its_joint_run_is_reproduced(store, require):
    """Its history fails the check of a single workload too."""
    require("redis", "is simulated")
    joint = str(only(store / "register+set-redis"))

    assert run_command(["check", joint, "--model", "set-full"]) == 1
    assert run_command(["replay", joint, "--quiet"]) == 0


@pytest.mark.real
def test_the_cause_of_its_exploration_is_reproduced(store, capfd):
    """The check fails for the old reason."""
    assert run_command(["replay", str(only(store / "explore-db") / "cause-1")]) == 0
    assert 'self.end, "the file is shorter than its header says"' in "".join(capfd.readouterr())


def test_its_night_its_check_and_its_exploration_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done"]
    assert len(reprise.load_nights(store)) == 1
    for folder in (night.path, only(store / "check-set-full"), only(store / "explore-db")):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
