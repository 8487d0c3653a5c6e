"""What commit 912d6c69 offered still works, and what it stored still opens.

Its store holds an exploration of ``rewrite.sh``, whose one cause is accepted in ``known.txt``; a
simulated run of a compose file that failed because of a variable; a run of the reference cluster
with a power loss; and a night with a search and a failed exploration.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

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

HERE = Path(__file__).parent
EXPLORE = [
    *("explore", "--only", "kills", "--accept", "known.txt"),
    *("--prepare", "printf ab >{data}/file"),
    *("--run", "sh rewrite.sh load {data}"),
    *("--check", "sh rewrite.sh check {data}"),
]


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpacked_store("912d6c69", tmp_path)


def test_all_that_it_offered_is_there():
    """That is every command, option, key, route and name."""
    assert no_longer_offered("912d6c69") == set()


@pytest.mark.real
def test_the_json_of_commands_keeps_its_fields(store, capsys):
    """Where a command takes something stored, it gets the old one; the night follows the old."""
    commands = {
        "explore": EXPLORE,
        "run": ["run", "--scenario", only(store / "set") / "scenario.toml"],
        "search": ["search", "register", "--seeds", "1", *SHORT],
        "nightly": ["nightly", "plan.toml"],
        # This one changes the current folder.
        "replay of a cause": ["replay", min(store.glob("explore-rewrite/*/cause-1"))],
    }

    assert missing_fields(commands, capsys, "912d6c69") == {}


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert dict(read_and_render(store)) == {"register": True, "set-compose": False, "set": True}


def test_its_run_with_a_power_loss_replays_byte_for_byte(store, capsys):
    """Its disks keep the rules that they had."""
    assert replayed(only(store / "set"), capsys)["identical"] is True


@pytest.mark.real
def test_the_failure_of_its_compose_run_is_reproduced(store, capsys, require, monkeypatch):
    """The file and its variable come from the run, and the JSON keeps its fields."""
    require("compose", "resolves the file")
    require("redis", "is in the image")
    require("etcd", "is in an image of the examples")
    subprocess.run([HERE.parents[1] / "examples/compose/base-images.sh"], check=True)
    # Only some processors give the field `may_not_repeat`, and the fields were recorded on one.
    monkeypatch.setattr(simulation, "why_runs_may_differ", lambda: "it cannot trap cpuid")
    run = only(store / "set-compose")
    file = next(run.rglob("compose.yaml"))
    commands = {
        "replay of a compose run": ["replay", run],
        "compose run": ["run", "--scenario", run / "scenario.toml", "--system", file],
    }

    assert replayed(run, capsys)["valid"] is False
    assert missing_fields(commands, capsys, "912d6c69") == {}


@pytest.mark.real
def test_its_accepted_causes_match_and_can_be_made_precise(store, capsys):
    """Its one entry stands for two messages."""
    assert run_command(EXPLORE) == 0
    assert capsys.readouterr().out.count("add --accept-all once") == 1

    assert run_command([*EXPLORE, "--accept-all"]) == 0
    assert "--accept-all" not in capsys.readouterr().out
    assert (store.parent / "known.txt").read_text().splitlines()[1:] == [
        "not atomic: crash after truncate file (in sh load); message: the file is empty",
        "not atomic: crash after write file (in sh load); message: the file is torn",
    ]


@pytest.mark.real
def test_its_cause_is_reproduced_only_by_the_same_failure(store):
    """It was stored without a message."""
    cause = min(store.glob("explore-rewrite/*/cause-1"))

    assert run_command(["replay", str(cause)]) == 0
    (cause / "data" / "file").write_text("a")
    assert run_command(["replay", str(cause)]) == 2


def test_its_night_and_its_explorations_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, *(store / "explore-rewrite").iterdir()):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
