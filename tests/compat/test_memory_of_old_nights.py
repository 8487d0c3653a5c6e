"""The causes of a plan are rebuilt from the nights that earlier releases stored."""

import json

import pytest
from releases import unpacked_store

from reprise.harness.records.night_causes import after_night
from reprise.harness.records.night_evidence import Observation, SeenCause
from reprise.harness.records.night_memory import read_memory

pytestmark = pytest.mark.slow

RELEASES = ["1", "0c2c3e5", "620d250", "c943928d", "912d6c69"]
"""Those that stored no memory."""


@pytest.mark.parametrize("release", RELEASES)
def test_each_failed_entry_has_a_cause_with_a_reproducer(release, tmp_path):
    """No other entry has one."""
    store = unpacked_store(release, tmp_path)
    [results] = store.glob("nights/small/*/results.json")
    entries = json.loads(results.read_text())["entries"]

    causes = read_memory(store, "small").causes

    assert {one.entry for one in causes} == {
        one["name"] for one in entries if one["grade"] == "failed"
    }
    assert all((store / cause.example.run).is_dir() and cause.program.parts for cause in causes)


def test_a_cause_of_the_first_release_is_not_new_today(tmp_path):
    """It keeps its first sighting."""
    store = unpacked_store("1", tmp_path)
    [old] = store.glob("nights/small/*")
    seen = SeenCause(signature="registry: replay-changes-nothing")
    today = Observation(entry="with a bug", seen=(seen,))

    [cause] = after_night(read_memory(store, "small"), "today", {}, [today]).causes

    assert (cause.state, cause.first_seen.night) == ("open", old.name)
    assert cause.marks == ("seen", "seen")
