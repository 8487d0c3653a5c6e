"""What commit 4a0aa0f5 offered still works, and what it stored still opens.

Its store holds two main jobs, without the large ledgers of their disks. One has passed. The other,
with ``--compat original``, has failed in simulation and passed on real processes. The store also
holds a run with an exact kill, a simulated run of the application ``shop.py``, a check, and a night
with its memory. One entry of the night has a bug, and the other passes.
"""

from __future__ import annotations

import re
import shutil
from urllib.parse import urljoin

import pytest
from releases import (
    SHORT,
    fields_missing_in,
    missing_fields,
    no_longer_offered,
    only,
    printed_json,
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

RELEASE = "4a0aa0f5"
PASSED_JOB = "registry/20270102T093650.822Z"
FAILED_JOB = "registry/20270102T093727.885Z"
"""The simulated parts of the main jobs. The folder of a real part ends with ``-2``."""
SHORT_JOB = ["run", "--time-limit", "2", "--rate", "20", "--quiet"]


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
    valid = only(store / "one-kill")
    shop = ["--system", "./shop_system.py", "--world", "sim", "--seed", "0"]
    commands = {
        "run": ["run", "--scenario", valid / "scenario.toml"],
        "replay": ["replay", valid],
        "run of an application": ["run", "jobs", *shop, *SHORT],
        "check": ["check", "history.jsonl", "--model", "cas-register"],
    }

    assert missing_fields(commands, capsys, RELEASE) == {}


@pytest.mark.real
def test_the_json_of_the_main_job_keeps_its_fields(store, capsys):
    """So do both of its parts, and their comparison. Those of the next release stay too."""
    job = printed_json(SHORT_JOB, capsys)
    simulated, real = job["runs"]
    objects = {
        "main job": job,
        "simulated part": simulated,
        "real part": real,
    }
    row = {"row of the comparison": job["comparison"][0]}

    assert fields_missing_in(objects | row, RELEASE) == {}
    assert fields_missing_in(objects, "da649476") == {}


@pytest.mark.real
def test_the_json_of_the_main_job_in_one_world_keeps_its_fields(store, capsys):
    """They are those of that world's part, at the top level."""
    commands = {
        "main job in local": [*SHORT_JOB, "--world", "local"],
        "failed simulated part": ["run", "--world", "sim", "--compat", "original", "--quiet"],
    }

    assert missing_fields(commands, capsys, RELEASE) == {}


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file."""
    assert read_and_render(store, plotted=["one-kill"]) == [
        ("jobs-shop_system", True),
        ("one-kill", True),
        ("open", False),
        ("passed", True),
        ("registry", False),
        ("registry", True),
        ("registry", True),
        ("registry", True),
    ]


@pytest.mark.parametrize(
    ("pattern", "valid"), [("one-kill/*", True), (PASSED_JOB, True), (FAILED_JOB, False)]
)
def test_its_simulated_clusters_keep_their_verdicts_in_a_replay(store, capsys, pattern, valid):
    """Those of the main job get today's aimed kill, and the other one repeats byte for byte."""
    (run,) = store.glob(pattern)
    replay = replayed(run, capsys)

    assert (replay["identical"], replay["valid"]) == (pattern == "one-kill/*", valid)


@pytest.mark.parametrize(("job", "verdict"), [(PASSED_JOB, "valid"), (FAILED_JOB, "invalid")])
def test_its_main_jobs_open_in_serve(store, job, verdict):
    """The list has the job, and its page of all worlds leads to the reports of both parts."""
    client = make_app(store).test_client()
    address = f"/files/{job}-2/summary.html"
    page = client.get(address, buffered=True).text
    links = {urljoin(address, link) for link in re.findall(r'href="([^"]*report.html)"', page)}

    assert job in client.get("/").text
    assert address in client.get(f"/folder/{job}-2").text
    assert f'class="verdict {verdict}"' in page
    assert links == {f"/files/{job}/report.html", f"/files/{job}-2/report.html"}
    for link in (*links, f"/folder/{job}"):
        assert client.get(link, buffered=True).status_code == 200, link


@pytest.mark.real
def test_its_application_replays_with_its_rules(store, capsys):
    """The bytes are not compared, since they depend on the Python that runs the application."""
    old = only(store / "jobs-shop_system")

    assert replayed(old, capsys, "--system", "./shop_system.py")["valid"] is True
    assert RunFolder(old / "replayed").read_results().workload_rules == 8


@pytest.mark.real
@pytest.mark.parametrize("deleted", ["nights", "memory"])
def test_the_next_night_carries_its_cause_on(store, capsys, deleted):
    """The memory alone is enough for that, and so is the night alone."""
    first_night = only(store / "nights" / "small").name
    shutil.rmtree(store / deleted)

    assert missing_fields({"nightly": ["nightly", "plan.toml"]}, capsys, RELEASE) == {}
    (cause,) = read_memory(store, "small").causes
    assert cause.first_seen.night == first_night
    assert (cause.entry, cause.state, cause.marks) == ("replay bug", "open", ("seen", "seen"))


def test_its_night_and_its_check_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, only(store / "check-cas-register")):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
