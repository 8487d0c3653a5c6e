"""What commit 0c2c3e5 offered still works, and what it stored still opens.

Its store holds a failing run that was shrunk, a check of it, and a night with a search and a run of
Redis.
"""

from __future__ import annotations

import json
import tarfile
from importlib import import_module
from pathlib import Path

import offered
import pytest
from reprise.cluster.worlds.host.archives import unpack

import reprise
from reprise.commands.cli.error_handling import run_command
from reprise.harness.records.night_folder import nights_of
from reprise.harness.records.shrunk import ShrunkFiles
from reprise.harness.store import RunFolder, Store
from reprise.reports.shrink_page import write_shrink_page
from reprise.reports.site.server import make_app

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

HERE = Path(__file__).parent
OFFERED = (HERE / "offered_0c2c3e5.txt").read_text().splitlines()
FIELDS = dict(
    line.split(": ") for line in (HERE / "json_fields_0c2c3e5.txt").read_text().splitlines()
)
SHORT = ["set", "--time-limit", "1", "--rate", "20", "--nemesis", "none", "--quiet"]


@pytest.fixture
def store(tmp_path, monkeypatch):
    with tarfile.open(HERE / "store_0c2c3e5.tar.gz") as archive:
        unpack(archive, tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path / "store"


def only(folder):
    (found,) = folder.iterdir()
    return found


def missing_fields(name, words, capsys):
    run_command([*map(str, words), "--json"])
    printed = json.loads(capsys.readouterr().out.splitlines()[-1])
    return set(FIELDS[name].split()) - set(printed)


def test_commands_options_keys_routes_and_names_are_all_there():
    """Nothing that could be typed or written into a file is gone."""
    before = {line for line in OFFERED if not line.startswith("module ")}

    assert before - set(offered.lines()) == set()


def test_every_module_can_be_imported_from_its_old_place():
    """Those of moved packages too."""
    modules = [line.split()[1] for line in OFFERED if line.startswith("module ")]

    assert len([import_module(name) for name in modules]) > 600


def test_the_json_of_commands_has_all_its_fields(store, capsys):
    """The commands that take a run get an old one."""
    failed = only(store / "append")
    (store / "plan.toml").write_text(
        'name = "one"\n[[entries]]\nname = "a"\nrun = "set"\nbudget = "5m"\n'
        "[entries.scenario]\ntime_limit_s = 1.0\nseed = 0\n"
    )
    commands = {
        "run": ["run", *SHORT, "--seed", "1"],
        "search": ["search", *SHORT, "--seeds", "2", "--jobs", "1"],
        "replay": ["replay", failed],
        "check": ["check", failed, "--model", "list-append"],
        "shrink": ["shrink", failed / "shrunk", "--jobs", "1", "--quiet"],
        "nightly": ["nightly", store / "plan.toml", "--quiet"],
    }

    for name, words in commands.items():
        assert missing_fields(name, words, capsys) == set(), name


@pytest.mark.real
def test_the_json_of_commands_for_a_system_has_all_its_fields(store, capsys, require):
    """The scenario is that of an old run."""
    require("redis", "is the system")
    words = ["--scenario", only(store / "set-redis") / "scenario.toml", *SHORT[1:]]

    assert missing_fields("run of a system", ["run", *words], capsys) == set()
    assert missing_fields("search of a system", ["search", *words, "--seeds", "1"], capsys) == set()


def test_its_runs_are_read_whole_and_rendered(store):
    """The results that are read are those in the file, for a system's run too."""
    runs = {run.test_name: run for run in Store(store).runs()}
    verdicts = {name: reprise.load(run.path).valid for name, run in runs.items()}

    assert verdicts == {"append": False, "set": True, "set-redis": True}
    for run in runs.values():
        assert json.loads(run.results.read_text()) == dict(run.read_results())
        assert run.read_history().operations
        assert run.read_trace()
        run.report.unlink()
        assert run_command(["report", str(run.path)]) == 0
        assert run.report.exists()


def test_its_shrunk_run_opens_and_the_test_that_it_wrote_runs(store):
    """That test imports modules which have moved; it is red with the bug and green without."""
    shrunk = ShrunkFiles(RunFolder(only(store / "append")))
    write_shrink_page(shrunk)
    red, green = {}, {}
    exec(shrunk.test.read_text(), red)
    exec(shrunk.test.read_text().replace('bug = "K-4"', 'bug = ""'), green)

    assert "100 of 100 replays were identical" in shrunk.page.read_text()
    green["test_the_failure_is_gone"]()
    with pytest.raises(AssertionError, match="incompatible-order"):
        red["test_the_failure_is_gone"]()


def test_its_night_and_its_check_open(store):
    """The journal, the frame of nights and the pages of ``serve`` have them."""
    (night,) = nights_of(store, "small")
    client = make_app(store).test_client()

    assert [outcome.state for outcome in night.progress().outcomes.values()] == ["done", "done"]
    assert len(reprise.load_nights(store)) == 2
    for folder in (night.path, only(store / "check-list-append"), only(store / "set-redis")):
        assert client.get(f"/folder/{folder.relative_to(store)}").status_code == 200
