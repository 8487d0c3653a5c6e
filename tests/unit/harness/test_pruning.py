"""With ``keep``, a store stops growing, and loses nothing that a bug or the user needs."""

import os
import re
import shutil
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from msgspec.structs import replace

from reprise.commands.campaign.nightly.own_files import store_of_step
from reprise.commands.campaign.nightly.pruning import prune
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.night_evidence import Observation, Sample, SeenCause, TestedProgram
from reprise.harness.records.night_folder import START_FORMAT, open_night
from reprise.harness.records.night_memory import (
    OWN_RUNS,
    observation_file,
    read_memory,
    save_memory,
)
from reprise.harness.records.night_progress import EntryDone, NightEnded
from reprise.harness.run_result import RunResult
from reprise.harness.store import Store
from reprise.reports.index_page import write_index
from reprise.reports.night_page import write_pages
from tests.unit.harness.test_night_memory import PLAN
from tests.unit.reports.test_night_pages import done

pytestmark = pytest.mark.slow

DAY_S = 86400
TORN = Cause("errors", "torn")


def stored(store, name):
    run = store.create("runs", name)
    run.write_scenario('workload = "set"\n')
    run.write_results(RunResult.from_json({"valid": False}))
    run.report.touch()
    return run


def night_of(store, day, *, keep_days=1, shows_bug=True):
    """A night that stores a run of a known bug, one for its page, and one that nothing names."""
    began = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(day)
    text = '[[entries]]\nname = "db"\nrun = "set"\n'
    night = open_night(store, "plan", text, int(began.timestamp()), began.strftime(START_FORMAT))
    runs = store_of_step(store, night.step(0))
    stored(runs, f"other-{day}")
    outcome = done(store, True)
    shown = replace(outcome.runs[0], report=str(stored(runs, f"shown-{day}").report))
    (night.step(0) / "log.txt").touch()
    seen = SeenCause(cause=TORN, world="sim", run=f"runs/bug-{day}")
    if shows_bug:
        stored(runs, f"bug-{day}")
    observation = Observation(
        entry="db",
        program=TestedProgram({"db": "1"}),
        seen=(seen,) if shows_bug else (),
        reproduced={seen.signature: Sample(source="runs/bug-0", runs=1, hits=1)},
    )
    observation_file(night.step(0), OWN_RUNS).write_bytes(msgspec.json.encode(observation))
    with night.writing() as journal:
        journal.write(EntryDone(0, replace(outcome, runs=(shown,))))
        journal.write(NightEnded())
    save_memory(store, "plan")
    write_pages(PLAN, night)
    if keep_days:
        prune(night, keep_days * DAY_S, began.timestamp() + 60)
    return night


def runs_in(store):
    return {run.name for run in store.glob("runs/*")}


def test_a_store_stops_growing(tmp_path):
    """A bug keeps its reproducer and its newest runs, also when they are older than ``keep``."""
    counts = []
    for day in range(8):
        night_of(tmp_path, day)
        counts.append(len([*tmp_path.rglob("*")]))
    assert counts[-1] == counts[-3]
    assert runs_in(tmp_path) == {"bug-0", "bug-6", "bug-7", "other-7", "shown-7"}

    for day in (8, 9, 10):
        night_of(tmp_path, day, shows_bug=False)

    assert runs_in(tmp_path) == {"bug-0", "bug-6", "bug-7", "other-10", "shown-10"}


def test_the_memory_is_rebuilt_although_its_first_nights_are_gone(tmp_path):
    """The bug still has its first night, and its reproducer."""
    for day in range(3):
        night_of(tmp_path, day)
    night_of(tmp_path, 3, keep_days=0, shows_bug=False)
    before = read_memory(tmp_path, "plan")

    shutil.rmtree(tmp_path / "memory")

    assert read_memory(tmp_path, "plan") == before
    assert before.causes[0].first_seen.night == "20260101T000000Z"


@pytest.mark.parametrize("keep_days", [1, 0], ids=["listed at once", "listed later"])
def test_what_others_have_stored_stays(tmp_path, keep_days):
    """That is a run by hand, a run that the user has shrunk, and a file in a night's folder."""
    night_of(tmp_path, 0)
    night = night_of(tmp_path, 1, keep_days=keep_days)
    stored(Store(tmp_path), "by-hand")
    own = [tmp_path / "runs/other-1/shrunk/scenario.toml", night.path / "notes.txt"]
    for file in own:
        file.parent.mkdir(exist_ok=True)
        file.touch()
        os.utime(file, (night.index.stat().st_mtime + 1,) * 2)

    for day in range(2, 6):
        night_of(tmp_path, day)

    needed = {"bug-0", "bug-4", "bug-5", "other-5", "shown-5"}
    assert runs_in(tmp_path) == {*needed, "by-hand", "other-1"}
    assert [*night.path.iterdir()] == own[1:]
    assert (tmp_path / "runs/other-1/results.json").exists()


def test_no_remaining_page_has_a_dead_link(tmp_path):
    """A night tells of earlier ones, but links only to what its own folder has."""
    for day in range(5):
        night_of(tmp_path, day, keep_days=2)
        if day == 0:
            write_index(Store(tmp_path))

    pages = [tmp_path / "index.html", *tmp_path.glob("nights/plan/*/index.html")]
    links = [
        page.parent / link
        for page in pages
        for link in re.findall(r'href="([^"#:]+)["#]', page.read_text())
    ]

    assert len(pages) == 3
    assert any(link.match("20260104T000000Z/index.html") for link in links)
    assert [link for link in links if not link.exists()] == []
