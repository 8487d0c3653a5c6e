"""What commit a0d16630 offered still works, and what it stored still opens.

Its store holds three runs of ``registry`` with a rollback: a valid and a failed one in simulation,
and one of real processes. It also holds a simulated run of the promise ``registers.py``, a check,
and a night with its memory. Both entries of the night have one bug, which the second accepts.
"""

from __future__ import annotations

import shutil

import pytest
from releases import (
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
from reprise.reports.site.server import make_app

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

RELEASE = "a0d16630"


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
    valid, failed, real = sorted((store / "registry").iterdir())
    promise = ["./registers.py", "--system", "./mydb.py", "--world", "sim", "--nemesis", "none"]
    commands = {
        "run": ["run", "--scenario", valid / "scenario.toml"],
        "replay": ["replay", valid],
        "failed run": ["run", "--scenario", failed / "scenario.toml"],
        "real run": ["run", "--scenario", real / "scenario.toml", "--nemesis", "none"],
        "run of a promise": ["run", *promise, "--time-limit", "1", "--rate", "20", "--seed", "0"],
        "check": ["check", "history.jsonl", "--model", "cas-register"],
    }

    assert missing_fields(commands, capsys, RELEASE) == {}


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert read_and_render(store) == [
        ("accepted", True),
        ("open", False),
        ("registers-mydb", True),
        ("registry", False),
        ("registry", True),
        ("registry", True),
    ]


@pytest.mark.parametrize(
    ("name", "place", "valid"),
    [("registry", 0, True), ("registry", 1, False), ("accepted", 0, True)],
)
def test_its_simulated_clusters_replay_byte_for_byte(store, capsys, name, place, valid):
    """They keep their rollbacks, their accepted causes and their verdicts."""
    replay = replayed(sorted((store / name).iterdir())[place], capsys)

    assert (replay["identical"], replay["valid"]) == (True, valid)


@pytest.mark.real
@pytest.mark.parametrize("deleted", ["nights", "memory"])
def test_the_next_night_carries_its_causes_on(store, capsys, deleted):
    """The memory alone is enough for that, and so is the night alone."""
    first_night = only(store / "nights" / "small").name
    shutil.rmtree(store / deleted)

    assert missing_fields({"nightly": ["nightly", "plan.toml"]}, capsys, RELEASE) == {}
    causes = read_memory(store, "small").causes
    old_causes = [cause for cause in causes if cause.first_seen.night == first_night]
    assert len(old_causes) == 6
    assert {(cause.entry, cause.state, cause.marks) for cause in old_causes} == {
        ("open bug", "open", ("seen", "seen")),
        ("accepted bug", "accepted", ("accepted", "accepted")),
    }


def test_its_night_and_its_check_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, only(store / "check-cas-register")):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
