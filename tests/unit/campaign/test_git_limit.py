"""A git that does not end is named in one line."""

import subprocess

import pytest

from reprise.commands.campaign.project.commits import commit_in
from reprise.commands.campaign.project.tracked import tracked_files
from reprise.harness.errors import RunFailed


@pytest.mark.parametrize("ask", [commit_in, tracked_files])
def test_a_git_that_hangs_is_not_taken_for_a_folder_without_a_repository(
    ask, monkeypatch, tmp_path
):
    """A night would take the missing files for a change of the program."""

    def hang(command, *, timeout, **_):
        raise subprocess.TimeoutExpired(command, timeout)

    monkeypatch.setattr(subprocess, "run", hang)

    with pytest.raises(RunFailed, match=r"git \S+ has not ended within 600 s"):
        ask(tmp_path)
