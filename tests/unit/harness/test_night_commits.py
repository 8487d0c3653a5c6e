"""A night has seeds of its own, and says why it has no commit."""

import os
import subprocess

import pytest

from reprise.commands.campaign.project.commits import commits_of_lines, why_no_commit
from reprise.harness.records.night_folder import open_night


@pytest.mark.parametrize("later_s", [0, 1])
def test_the_seeds_of_the_next_night_begin_far_beyond_those_of_this_one(tmp_path, later_s):
    """It may even begin in the same second."""
    first = open_night(tmp_path, "n", "one plan", 100, "19700101T000140Z")
    second = open_night(tmp_path, "n", "another", 100 + later_s, f"19700101T00014{later_s}Z")

    assert second.progress().seed - first.progress().seed >= 10_000


def test_a_night_that_an_earlier_release_has_begun_keeps_its_seeds(tmp_path):
    """Its finished seeds would not fit others."""
    night = open_night(tmp_path, "n", "plan", 100, "19700101T000140Z")
    night.journal.write_text('{"type":"began","at_s":100}\n')

    assert night.progress().seed == 100


@pytest.mark.slow
def test_each_reason_for_no_commit_has_its_words(tmp_path, monkeypatch):
    """In a container, the checkout often belongs to another user."""
    assert "in no git repository" in why_no_commit([tmp_path])
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    assert "has no commit" in why_no_commit([tmp_path])
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    assert f"--add safe.directory {tmp_path}" in why_no_commit([tmp_path])
    monkeypatch.setenv("PATH", str(tmp_path))
    assert why_no_commit([tmp_path]) == "git is not installed"


@pytest.mark.slow
def test_the_settings_of_a_user_do_not_hide_the_commits_of_lines(tmp_path):
    """Many have a list of revisions to ignore in all repositories, which most of these lack."""
    script = """
        git init -q; printf 'a\\nb\\n' > file; git add file
        git -c user.name=a -c user.email=a@b commit -qm first
        git config blame.ignoreRevsFile missing; git config blame.blankBoundary true
        git rev-parse HEAD
    """
    commit = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, text=True).strip()

    assert commits_of_lines(tmp_path, "file") == [commit, commit]
