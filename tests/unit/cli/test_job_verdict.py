"""A job has one verdict, wherever it is read.

A simulated seed stands in for the real nodes, so that each part gets the verdict that a test wants.
"""

import json
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

import reprise
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.commands.cli import main, run
from reprise.harness.errors import RunFailed
from reprise.harness.store import Store
from reprise.reports.index_page import index_rows
from reprise.reports.site.search import matching
from reprise.reports.site.server import make_app

pytestmark = pytest.mark.slow

SHORT = ["--nodes", "3", "--time-limit", "1", "--nemesis", "none"]
CHANGES = {
    "passes": {},
    "passes so far": {},
    "fails": {"compat": "original"},
    "proves too little": {"stimuli": {"installs": 1000}},
}


@pytest.fixture
def seen():
    """What ``latest`` was at the end of each part's run."""
    return []


@pytest.fixture
def job(seen, tmp_path, monkeypatch, capsys):
    """Run the main job with these ends of its parts; return exit code, text and JSON."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(run, "prepare_worlds", lambda *_, **__: None)
    monkeypatch.setattr(run, "seek_mounted_disks", lambda _: None)

    def run_job(*ends, words=()):
        left = [*ends]

        def in_one_world(scenario, _request, store, start_time, on_begin):
            end = left.pop(0)
            if callable(end):
                end()
            options = {**scenario.options, "durability": "data"}
            if end == "fails":  # as the job itself does for the original rules
                options["data_key"] = "none"
            simulated = replace(scenario, world="sim", options=options, **CHANGES[end])
            summary = run_seed(simulated, store, start_time, on_begin=on_begin)
            seen.append(reprise.load("store/latest"))
            assert seen[-1].data  # read now, before the job is stored again
            return summary.replace(world=scenario.world, interrupted=end == "passes so far")

        monkeypatch.setattr(run, "_in_one_world", in_one_world)
        code = main(["run", *SHORT, *words, "--json"])
        text, _, fields = capsys.readouterr().out.partition("\n{")
        assert not left
        return code, text, json.loads("{" + fields) if fields else {}

    return run_job


def does_not_start():
    raise RunFailed("n1 did not come up")


def is_interrupted():
    raise KeyboardInterrupt


def last_verdict(text):
    return text[[*re.finditer(r"(?m)^(VALID|INVALID|UNKNOWN) ", text)][-1].start() :]


@pytest.mark.parametrize(
    ("ends", "exit_code", "word"),
    [
        (["passes", "passes"], 0, "valid"),
        (["fails", "passes"], 1, "invalid"),
        (["passes", "fails"], 1, "invalid"),
        (["fails", "proves too little"], 1, "invalid"),
        (["proves too little", "passes"], 2, "unknown"),
        (["passes", does_not_start], 255, "unknown"),
        (["fails", does_not_start], 1, "invalid"),
        (["passes", is_interrupted], 130, "unknown"),
        (["passes", "passes so far"], 130, "unknown"),
        (["fails", is_interrupted], 130, "invalid"),
    ],
)
def test_the_worst_part_decides_everywhere(job, ends, exit_code, word):
    """So it does in the last lines, the page, ``latest``, the JSON and the list of ``serve``."""
    valid = {"valid": True, "invalid": False, "unknown": "unknown"}[word]

    code, text, fields = job(*ends)

    assert code == exit_code
    assert last_verdict(text).startswith(f"{word.upper()} ")
    assert Path(text.split()[-1]).samefile("store/latest/summary.html")
    assert f">{word.capitalize()}</h1>" in Path("store/latest/summary.html").read_text()
    assert reprise.load("store/latest").valid == valid
    assert code == 130 or fields["valid"] == valid
    assert [row.verdict for row in index_rows(Store(Path("store")))] == [word]
    for stored in Store(Path("store")).runs():
        assert f'whose verdict is <span class="word {word}">' in stored.report.read_text()


def test_a_job_is_no_pass_before_its_last_part_has_ended(job):
    """That is what a kill of the command leaves."""
    verdicts = []

    def look():
        verdicts.append(reprise.load("store/latest").valid)
        assert Path("store/latest/report.html").exists()
        raise KeyboardInterrupt

    job("passes", look)

    assert verdicts == ["unknown"]


def test_a_later_part_does_not_take_latest_from_a_failure(job, seen):
    """The command may be killed before it can put that right."""
    job("fails", "passes")

    assert [latest.valid for latest in seen] == [False, False]


def test_the_job_passes_once_its_bug_is_accepted(job):
    """The replay of an older epoch was tested, although it went wrong."""
    words = ["--accept", "known.txt", "--accept-all", "-o", "put_percent=100"]

    code, text, _ = job("fails", "fails", words=words)

    assert code == 0, text
    assert "✓ replays" not in text


@pytest.mark.parametrize(
    ("ends", "words"),
    [
        (["fails", "passes"], []),
        (["fails", "passes"], ["--verbose"]),
        (["fails"], ["--world", "sim"]),
    ],
)
def test_the_broken_guarantee_has_a_cross_and_no_tick(job, ends, words):
    """The part that has missed the bug does not tick it either."""
    _, text, _ = job(*ends, words=words)

    page = Path("store/latest/summary.html").read_text()
    assert re.findall(r"(.) replays of an older", last_verdict(text)) == ["✗"]
    lines = re.findall(r'<li(?: class="(\w+)")?>.*>replays of an older', page)
    assert lines == ["broken"]
    assert "✓ nodes were killed" in last_verdict(text)
    assert "✓ synced writes survived" in last_verdict(text)
    assert "reprise replay registry/" in page
    assert "reprise shrink registry/" in page


@pytest.mark.parametrize(
    ("words", "worlds"),
    [
        (["--world", "docker"], ["sim", "docker"]),
        (["--world", "ssh", "--hosts", "a,b,c"], ["sim", "ssh"]),
        (["--world", "local,sim"], ["local", "sim"]),
        (["--world", "docker", "--seed", "3"], ["docker"]),
        (["registry", "--world", "docker"], ["docker"]),
    ],
)
def test_the_main_job_has_simulated_seeds_in_every_world(job, words, worlds):
    """A workload or a seed asks for one run. The JSON always has the fields of a run."""
    _, _, fields = job(*["passes"] * len(worlds), words=words)

    assert [part["world"] for part in fields.get("runs", [fields])] == worlds
    assert fields["world"] == worlds[-1]
    assert {"facts", "plan", "report", "stimuli"} <= fields.keys()


def test_the_site_leads_from_the_row_of_a_job_to_each_part(job):
    """The filter finds the job by the world of any part."""
    _, _, fields = job("fails", "passes")
    failed, passed = (f"/folder/registry/{Path(part['run']).name}" for part in fields["runs"])
    site = make_app(Path("store").absolute()).test_client()

    assert re.findall(r'href="(/folder/[^"]*)', site.get("/").text) == [failed]
    assert f'href="{passed}"' in site.get(failed).text
    assert 'The job is <span class="word invalid">' in site.get(passed).text
    assert matching(index_rows(Store(Path("store"))), {"world": "local"})
