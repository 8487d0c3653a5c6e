"""What commit bb0d2ea6 offered still works, and what it stored still opens.

Its store holds simulated runs of ``registry``: one with a rollback, one with an exact kill, one
whose exact kill never strikes, and a failed one. It also holds a run of real processes, a simulated
run of the application ``shop.py`` with kills and power losses, a check, and a night with its
memory. One entry of the night has a bug with three causes, and the other passes.
"""

from __future__ import annotations

import shutil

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
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.night_memory import read_memory
from reprise.harness.store import RunFolder
from reprise.reports.site.server import make_app

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

RELEASE = "bb0d2ea6"


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpacked_store(RELEASE, tmp_path)


def test_all_that_it_offered_is_there():
    """That is every command, option, key, route and name."""
    assert no_longer_offered(RELEASE) == set()


@pytest.mark.real
def test_the_json_of_commands_keeps_its_fields(store, capsys):
    """Where a command takes something stored, it gets the old one."""
    valid = only(store / "one-rollback")
    failed, real = sorted((store / "registry").iterdir())
    shop = ["--system", "./shop_system.py", "--world", "sim", "--seed", "0"]
    commands = {
        "run": ["run", "--scenario", valid / "scenario.toml"],
        "replay": ["replay", valid],
        "failed run": ["run", "--scenario", failed / "scenario.toml"],
        "real run": ["run", "--scenario", real / "scenario.toml", *SHORT],
        "run of an application": ["run", "jobs", *shop, *SHORT],
        "check": ["check", "history.jsonl", "--model", "cas-register"],
    }

    assert missing_fields(commands, capsys, RELEASE) == {}


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert read_and_render(store, plotted=["one-kill"]) == [
        ("jobs-shop_system", True),
        ("missed-kill", True),
        ("one-kill", True),
        ("one-rollback", True),
        ("open", False),
        ("passed", True),
        ("registry", False),
        ("registry", True),
    ]


@pytest.mark.parametrize(
    ("name", "valid"),
    [("one-rollback", True), ("one-kill", True), ("missed-kill", True), ("registry", False)],
)
def test_its_simulated_clusters_replay_byte_for_byte(store, capsys, name, valid):
    """They keep their verdicts, also the one whose exact fault never strikes."""
    replay = replayed(min((store / name).iterdir()), capsys)

    assert (replay["identical"], replay["valid"]) == (True, valid)


@pytest.mark.real
def test_its_application_replays_with_its_rules(store, capsys):
    """The bytes are not compared, since they depend on the Python that runs the application."""
    old = only(store / "jobs-shop_system")

    assert replayed(old, capsys, "--system", "./shop_system.py")["valid"] is True
    assert RunFolder(old / "replayed").read_results().workload_rules == 7


@pytest.mark.real
@pytest.mark.parametrize("deleted", ["nights", "memory"])
def test_the_next_night_carries_its_causes_on(store, capsys, deleted):
    """The memory alone is enough for that, and so is the night alone."""
    first_night = only(store / "nights" / "small").name
    shutil.rmtree(store / deleted)

    assert missing_fields({"nightly": ["nightly", "plan.toml"]}, capsys, RELEASE) == {}
    causes = read_memory(store, "small").causes
    old_causes = [cause for cause in causes if cause.first_seen.night == first_night]
    assert len(old_causes) == 3
    assert {(cause.entry, cause.state, cause.marks) for cause in old_causes} == {
        ("replay bug", "open", ("seen", "seen"))
    }


def test_its_night_and_its_check_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, only(store / "check-cas-register")):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
