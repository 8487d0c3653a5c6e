"""``bisect`` on a copy of Reprise, whose commits break the reference cluster."""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from checkout_copy import copy_source

from reprise.harness.store import Store
from reprise.reports.index_page import write_index

pytestmark = [pytest.mark.slow, pytest.mark.real]

SCENARIO = """
workload = "set"
nodes = 3
seed = 1
time_limit_s = 1.5
options = { durability = "snapshot" }
faults = [
    { f = "kill", targets = ["n1"], when = { kind = "at", time_s = 1.0 } },
    { f = "start", targets = ["n1"], when = { kind = "at", time_s = 1.2 } },
]
"""
HISTORY = """
    commit() { git add -A; git -c user.name=a -c user.email=a@b commit -qm $1 --allow-empty
               git tag $1; }
    rename() { sed -i "s/\\b$1\\b/$2/g" $(grep -rlw --include=*.py $1 .); }
    file=cluster/reference/node/recovery.py
    echo __pycache__ > .gitignore; git init -q
    rename check_order check_an_order; commit old-interface
    rename check_an_order check_order; echo 'def (' >> $file; commit broken
    sed -i '$d' $file; commit good
    sed -i 's/base.index if restore else have/max(base.index, have)/' $file; commit guilty
    commit innocent
"""


def reprise(copy, *words):
    done = subprocess.run(
        [sys.executable, "-P", "-m", "reprise.commands.cli", *words, "--json", "--quiet"],
        cwd=copy,
        env={**os.environ, "PYTHONPATH": f"{copy}/src"},
        capture_output=True,
        text=True,
        check=False,
    )
    return done.returncode, json.loads(done.stdout.splitlines()[-1]) if done.stdout else done.stderr


def git(copy, *words):
    return subprocess.check_output(["git", *words], cwd=copy, text=True).strip()


@pytest.fixture(scope="module")
def failure(tmp_path_factory):
    """The copy, and a run of its last commit."""
    copy, store = tmp_path_factory.mktemp("copy"), tmp_path_factory.mktemp("store")
    copy_source(copy)
    subprocess.run(["sh", "-ec", HISTORY], cwd=copy, check=True)
    (store / "restart.toml").write_text(SCENARIO)
    code, summary = reprise(copy, "run", "--scenario", store / "restart.toml", "--store", store)
    assert code == 1, summary
    git(copy, "checkout", "-q", "good", "cluster")  # this mend must not stand in for a commit
    return copy, summary


@pytest.mark.long("nights")
def test_a_run_has_the_commit_of_the_checkout(failure):
    """The index of its store shows it."""
    copy, summary = failure
    commit, store = git(copy, "rev-parse", "HEAD"), Path(summary["run"]).parents[1]

    assert summary["commit"] == {"id": commit, "subject": "innocent", "is_dirty": False}
    assert f"<code>{commit[:7]}</code>" in Path(write_index(Store(store))).read_text()


def test_the_commit_that_broke_the_cluster_is_found(failure):
    """The checkout, with its uncommitted change, stays as it was."""
    copy, summary = failure
    before = git(copy, "diff", "HEAD"), git(copy, "for-each-ref")

    code, result = reprise(copy, "bisect", summary["run"], "--good", "good")

    assert (code, [*result["candidates"].values()]) == (0, ["guilty"]), result
    assert (git(copy, "diff", "HEAD"), git(copy, "for-each-ref")) == before


@pytest.mark.long("nights")
def test_a_commit_of_another_harness_runs_in_that_and_a_broken_one_is_skipped(failure):
    """Neither is taken for bad."""
    copy, summary = failure

    code, result = reprise(copy, "bisect", summary["run"], "--good", "old-interface")
    _, from_broken = reprise(copy, "bisect", summary["run"], "--good", "broken")

    assert (code, [*result["candidates"].values()]) == (0, ["guilty"]), result
    old, broken = result["tested"][1], from_broken["tested"][1]
    assert (old["mark"], old["runs"]["by_own_harness"]) == ("good", True)
    assert broken["mark"] == "skip"
    assert "SyntaxError" in broken["runs"]["error"]


@pytest.mark.long("nights")
def test_a_reprise_without_its_repository_says_so(failure, tmp_path):
    """The repository around the current folder is not taken for it."""
    copy, summary = failure
    shutil.copytree(copy, tmp_path / "copy", symlinks=True, ignore=shutil.ignore_patterns(".git"))
    git(tmp_path, "init", "-q")

    code, line = reprise(tmp_path / "copy", "bisect", summary["run"], "--good", "HEAD~1")

    assert (code, line.count("\n")) == (254, 1)
    assert "is no git checkout" in line


@pytest.mark.long("nights")
def test_a_night_gives_the_last_good_commit_and_a_command_that_works(failure, tmp_path):
    """The commits are those of the checkout, although the plan lies elsewhere."""
    copy = Path(shutil.copytree(failure[0], tmp_path / "copy"))
    (tmp_path / "restart.toml").write_text(SCENARIO)
    entry = '{ name = "restart", run = "restart.toml", budget = "1h" }'
    (tmp_path / "plan.toml").write_text(f'name = "raft"\nshrink = "0s"\nentries = [{entry}]\n')
    for commit in ("good", "innocent"):
        git(copy, "checkout", "-qf", commit)
        _, night = reprise(copy, "nightly", tmp_path / "plan.toml", "--store", tmp_path / "store")
    cause, good = night["causes"][0], git(copy, "rev-parse", "good")

    code, result = reprise(copy, *shlex.split(cause["commands"]["bisect"])[1:])

    assert (code, [*result["candidates"].values()]) == (0, ["guilty"]), result
    page = max(tmp_path.glob("store/nights/*/2*/index.html")).read_text()
    assert f"since the last good commit, <code>{good[:7]}</code>" in page
