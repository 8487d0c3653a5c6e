"""``lint`` and ``doctor`` on machines that lack iptables, or redirection in the kernel."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux import programs
from reprise.commands.campaign.doctor import ways_in

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def replace_program(tmp_path, monkeypatch, require):
    """A function that puts a script in the place of a program."""
    for needed in ("namespaces", "fuse"):
        require(needed, "runs a system")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def replace(program, script):
        (tmp_path / program).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / program).chmod(0o755)

    return replace


def lint():
    command = [sys.executable, "-m", "reprise.commands.cli", "lint", "--system", "redis", "--quiet"]
    root = Path(__file__).parents[2]
    return subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)


@pytest.mark.long("runs")
def test_lint_needs_no_iptables(replace_program, require):
    """It loses replies with nft, which every run in real time needs."""
    require("redis", "has the client")
    replace_program("iptables", "exit 127")

    done = lint()

    assert done.returncode == 0, done.stderr


@pytest.mark.long("runs")
def test_a_kernel_without_redirection_is_named(replace_program, tmp_path, monkeypatch):
    """``lint`` refuses in one line, and ``doctor`` says so beforehand."""
    replace_program("nft", "! grep -q redirect")
    monkeypatch.setattr(ways_in, "_run_server", lambda *_: None)
    monkeypatch.setattr(ways_in, "why_not_silent", str)

    done = lint()

    [line] = done.stderr.splitlines()
    assert done.returncode == 254
    assert "CONFIG_NFT_REDIR" in line
    assert "CONFIG_NFT_REDIR" in ways_in.server_in_real_time(tmp_path)


def test_the_package_of_iptables_is_named(tmp_path, monkeypatch, require):
    """By ``doctor``, and by a fault that needs it in the namespace of a node."""
    for needed in ("namespaces", "fuse"):
        require(needed, "runs a system")
    monkeypatch.setattr(ways_in, "_run_server", lambda *_: None)
    assert "iptables" not in ways_in.server_in_real_time(tmp_path)
    for program in ("ip", "nft", "nsenter", "unshare"):
        (tmp_path / program).symlink_to(shutil.which(program, path=programs.search_path()))
    monkeypatch.setattr(programs, "search_path", lambda: str(tmp_path))

    assert "apt-get install -y iptables" in ways_in.server_in_real_time(tmp_path)
    for namespace in ("", "/proc/self/ns/net"):
        with pytest.raises(WorldFailed, match="apt-get install -y iptables"):
            programs.LocalRunner(namespace)(["iptables-save", "--version"])
