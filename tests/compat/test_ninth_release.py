"""What commit da649476 offered still works, and what it stored still opens.

Its store holds a main job, without the large ledgers of its disks, and a night with its memory. One
entry of the night has a seeded bug. The other has searched the example store with a mistake, in
``raft_store``: it cuts its log before it saves its snapshot. A crash state has shown that.
"""

from __future__ import annotations

import shutil

import pytest
from releases import (
    fields_missing_in,
    no_longer_offered,
    only,
    printed_json,
    read_and_render,
    unpacked_store,
)

import reprise
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.night_memory import read_memory
from reprise.reports.site.server import make_app

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

RELEASE = "da649476"
CRASH_STATE = "append-raftstore/20270103T170829.102Z-2"
SYSTEM = ["--system", "./raft_store/system.py"]


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpacked_store(RELEASE, tmp_path)


def test_all_that_it_offered_is_there():
    """That is every command, option, key, route and name."""
    assert no_longer_offered(RELEASE) == set()


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert read_and_render(store, plotted=[]) == [
        ("append-raftstore", False),
        ("append-raftstore", True),
        ("append-raftstore", "unknown"),
        ("open", False),
        ("registry", True),
        ("registry", True),
    ]


@pytest.mark.real
def test_its_crash_state_still_fails_for_its_cause(store, capsys):
    """The nodes start on the stored disks."""
    replay = printed_json(["replay", store / CRASH_STATE, *SYSTEM, "--quiet"], capsys)

    assert (replay["is_crash_state"], replay["again"], replay["valid"]) == (True, True, False)
    assert fields_missing_in({"replay of a crash state": replay}, RELEASE) == {}


@pytest.mark.real
def test_the_counts_of_crash_states_keep_their_fields(store, capsys):
    """One state is enough to get them."""
    explore = ["explore", *SYSTEM, "--phase", "life", "--crashes", "1", "--quiet"]
    counts = printed_json(explore, capsys)["crash_states"]

    assert fields_missing_in({"crash states": counts}, RELEASE) == {}


@pytest.mark.real
def test_the_next_night_carries_its_causes_on(store, tmp_path, capsys):
    """The memory alone is enough for that. It has the crash state, and the list of faults."""
    first_night = only(store / "nights" / "small").name
    for folder in ("nights", "open", "append-raftstore"):
        shutil.rmtree(store / folder)
    plan = tmp_path / "plan.toml"
    plan.write_text(plan.read_text().replace('"5m"', '"10s"'))

    night = printed_json(["nightly", plan], capsys)

    objects = {"nightly": night, "entry": night["entries"][0], "cause": night["causes"][0]}
    assert fields_missing_in(objects, RELEASE) == {}
    old = [one for one in read_memory(store, "small").causes if one.first_seen.night == first_night]
    assert {(one.entry, one.state) for one in old} == {("replay bug", "open"), ("store", "open")}
    assert "error" not in night["counts"]


def test_its_night_opens(store):
    """The journal, the frame of nights and the pages of ``serve`` have it."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, store / CRASH_STATE):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
