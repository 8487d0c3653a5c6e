"""What pytest collects in a project that has stores."""

import subprocess
import sys

import pytest
from releases import unpacked_store

from reprise.commands.campaign.project.keeping import store_project
from reprise.commands.campaign.run.replay import chosen_cause
from reprise.commands.campaign.shrink.regression_test import write_test
from reprise.harness.records.project import Project
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]


@pytest.fixture
def project(tmp_path, monkeypatch):
    (tmp_path / "store").mkdir()
    (tmp_path / "store" / "test_own.py").write_text("def test_own(): pass")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def collected(*arguments):
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *arguments]
    lines = subprocess.check_output(command, text=True).splitlines()
    return [line.partition("::")[0].rpartition("/")[2] for line in lines if "::" in line]


def test_the_plug_in_leaves_out_the_stores_of_earlier_releases(project):
    """They may have any name, and a test in them can still be named."""
    for release in ("1", "0c2c3e5", "620d250"):
        unpacked_store(release, project / release).rename(project / f"runs-{release}")
    (test,) = project.glob("runs-620d250/set-redis/*/shrunk/test_shrunk.py")
    Store(project / "runs-620d250").point_latest_at(test.parents[1])

    assert collected("-p", "reprise") == ["test_own.py"]
    assert collected("-p", "reprise", test) == ["test_shrunk.py"]


def test_new_runs_are_left_out_without_the_plug_in(project):
    """That holds for a regression test, and for the copy of the project's own tests."""
    store = Store(unpacked_store("a0d16630", project))
    failed = next(run for run in store.runs() if run.test_name == "open")
    test = write_test(failed, Scenario(workload="registry"), chosen_cause(failed, ""))
    files = Project(root=str(store.root), main="test_own.py", files={"test_own.py": ""})
    store_project(files, store.create("other", "now").path, like=test)

    assert collected() == ["test_own.py"]
    assert collected(test) == ["test_shrunk.py"]
