"""What commit 791e0caf stored still opens.

Its store holds a checked history, a run with a restore, a shrunk run, and a night with its memory.
The night has a seeded bug, a crash state of the example store with a mistake (``raft_store``), and
a crash state of a library (``db.py``).
"""

import pytest
from releases import only, read_and_render, unpacked_store

import reprise
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.night_memory import read_memory
from reprise.reports.site.server import make_app

pytestmark = pytest.mark.slow


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpacked_store("791e0caf", tmp_path)


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert read_and_render(store, plotted=[]) == [
        ("append-raftstore", False),
        ("append-raftstore", True),
        ("append-raftstore", "unknown"),
        ("open", False),
        ("register-archive", True),
    ]


def test_its_night_opens_with_its_causes(store):
    """The journal, the frame of nights and the memory have all three entries."""
    (night,) = nights_of(store, "small")

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done"] * 3
    assert len(reprise.load_nights(store)) == 3
    causes = read_memory(store, "small").causes
    assert {cause.entry for cause in causes} == {"replay bug", "store", "library"}


@pytest.mark.parametrize("kind", ["check-register", "explore-db", "open", "nights/small"])
def test_serve_shows_each_kind_of_folder(store, kind):
    """A check and an exploration are no runs, and have pages of their own."""
    folder = only(store / kind).relative_to(store)

    assert make_app(store).test_client().get(f"/folder/{folder}").status_code == 200
