"""Probes of the kernel get their rights from sudo or from a user namespace, never from both."""

import subprocess

import pytest

from reprise.cluster.worlds.linux import programs


@pytest.mark.parametrize(
    ("sudo", "command"),
    [
        (("sudo", "-n"), "sudo -n unshare --net true"),
        ((), "unshare --user --map-root-user --net true"),
    ],
)
def test_a_probe_with_sudo_makes_no_user_namespace(sudo, command, monkeypatch):
    """In one, root could not enter the private home that has the user's Python."""
    commands = []

    def run(words, **_):
        commands.append(" ".join(words))
        return subprocess.CompletedProcess(words, 0, "", "")

    monkeypatch.setattr(programs.os, "geteuid", lambda: 1000)
    monkeypatch.setattr(programs, "elevation", lambda: sudo)
    monkeypatch.setattr(programs.subprocess, "run", run)

    assert programs.works_apart(["true"], "")
    assert commands == [command]
