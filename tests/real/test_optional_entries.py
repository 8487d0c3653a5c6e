"""A night skips an entry only if its plan allows that, and only for a world that cannot run."""

from __future__ import annotations

import json
import xml.etree.ElementTree as ET
from pathlib import Path

import docker_lab
import pytest

from reprise.commands.cli import main
from reprise.harness.store import Store
from reprise.reports.index_page import index_rows

pytestmark = [pytest.mark.real, pytest.mark.slow]

OPTIONAL = 'worlds = ["docker"]\noptional = true'


@pytest.fixture(autouse=True)
def _without_docker(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    monkeypatch.delenv("REPRISE_HOSTS", raising=False)


def night(**entries: str) -> tuple[int, dict, Path]:
    """Run a plan with these further keys of entries; return exit code, results and folder."""
    usual = (
        "scenario.time_limit_s = 2.0\nscenario.rate = 20.0\nscenario.nodes = 3\nscenario.seed = 0"
    )
    texts = [
        f'[[entries]]\nname = "{name}"\nrun = "registry"\nbudget = "1h"\n{usual}\n{keys}\n'
        for name, keys in entries.items()
    ]
    Path("plan.toml").write_text("".join(['name = "night"\nshrink = "0s"\n', *texts]))
    exit_code = main(["nightly", "plan.toml", "--quiet"])
    folder = max(Path("store/nights/night").glob("*Z"))
    return exit_code, json.loads((folder / "results.json").read_text()), folder


@pytest.mark.long("runs")
def test_a_skipped_entry_is_shown_and_counted_everywhere() -> None:
    """The night passes, and each of its files has the reason."""
    exit_code, results, folder = night(containers=OPTIONAL, simulated="")

    assert (exit_code, results["counts"]) == (0, {"passed": 1, "skipped": 1})
    reason = "the world docker cannot run here: "
    assert reason in results["entries"][1]["words"]
    summary, page = ((folder / name).read_text() for name in ("summary.txt", "index.html"))
    assert "1 passed, 1 skipped\n" in summary
    assert reason in summary.partition("SKIPPED     containers")[2]
    assert "1 skipped." in page
    assert reason in page.partition("<h2>Skipped</h2>")[2]
    suite = ET.parse(folder / "junit.xml").getroot()[0]
    assert (suite.get("tests"), suite.get("skipped")) == ("2", "1")
    assert reason in suite.find("testcase[@name='containers']/skipped").get("message")


@pytest.mark.long("runs")
def test_without_the_key_it_is_an_error() -> None:
    """The key of another entry does not help."""
    exit_code, results, _ = night(optional=OPTIONAL, needed='worlds = ["docker"]')

    assert (exit_code, results["counts"]) == (255, {"error": 1, "skipped": 1})


def test_a_night_that_has_run_nothing_does_not_pass() -> None:
    """Nor does the list of runs call it valid."""
    exit_code, results, _ = night(containers=OPTIONAL, hosts='worlds = ["ssh"]\noptional = true')

    assert (exit_code, results["counts"]) == (2, {"skipped": 2})
    assert [row.verdict for row in index_rows(Store(Path("store")))] == ["unknown"]


@pytest.mark.long("runs")
def test_the_open_causes_of_a_skipped_entry_fail_the_night() -> None:
    """Nothing has shown that they are fixed."""
    assert night(one='scenario.bug = "B-S1c"')[0] == 1

    exit_code, results, _ = night(one=OPTIONAL)

    assert (exit_code, results["counts"]) == (1, {"failed": 1})
    assert "still open; it was skipped" in results["entries"][0]["words"]
    assert {cause["state"] for cause in results["causes"]} == {"open"}


@pytest.mark.long("runs")
def test_a_missing_image_is_not_excused(monkeypatch) -> None:
    """The machine has Docker, so the entry runs."""
    monkeypatch.delenv("DOCKER_HOST")
    docker_lab.image()
    monkeypatch.setenv("REPRISE_BASE_IMAGE", "reprise-no-such-image")

    exit_code, results, _ = night(containers=OPTIONAL)

    assert (exit_code, results["counts"]) == (255, {"error": 1})
    assert "reprise-no-such-image" in results["entries"][0]["words"]
