"""Ctrl-C while a node is being started, when its process runs and the world does not know it."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import docker_lab
import pytest

from reprise.cluster.worlds.hosts.docker.cleanup import HARNESS
from reprise.cluster.worlds.hosts.docker.daemon import connect

pytestmark = [pytest.mark.real, pytest.mark.slow]

COMMAND = """
import itertools, os, signal, sys, threading
from reprise.cluster.worlds.reference.docker.site import DockerHost
from reprise.cluster.worlds.hosts.namespaces.program_host import ProgramHost
from reprise.cluster.worlds.real_time import timeline
from reprise.commands.cli.__main__ import main

# No limit may be what ends this run.
for limit in ("UNDO_S", "BLOCKED_S", "TASKS_S", "THREADS_S", "CLEANUP_S"):
    setattr(timeline, limit, 600)
starts, cancelled = itertools.count(1), threading.Event()

def interrupt_restart(owner, in_loop, in_thread):
    outer, inner = getattr(owner, in_loop), getattr(owner, in_thread)
    async def start(*given, **named):
        try:
            return await outer(*given, **named)
        except BaseException:
            cancelled.set()
            raise
    def make_process(*given):
        made = inner(*given)
        if next(starts) == 2:
            os.kill(os.getpid(), signal.SIGINT)
            cancelled.wait()
        return made
    setattr(owner, in_loop, start)
    setattr(owner, in_thread, make_process)

interrupt_restart(DockerHost, "start", "_start")
interrupt_restart(ProgramHost, "launch", "_launch_program")
sys.exit(main())
"""


@pytest.mark.long("runs")
@pytest.mark.parametrize("run", ["registry --world docker", "set --system redis --world local"])
def test_ctrl_c_during_a_restart_ends_the_run(tmp_path: Path, require, run: str) -> None:
    """The cleanup neither starts that node again nor waits for an end that nobody reports."""
    for needed in ("fuse", "namespaces", "redis"):
        require(needed, "is part of the run")
    docker_lab.image()
    words = f"run {run} --nodes 1 --nemesis kill --seed 1 --time-limit 60 --quiet --store".split()
    with subprocess.Popen(
        [sys.executable, "-c", COMMAND, *words, tmp_path], cwd=Path(__file__).parents[2]
    ) as harness:
        try:
            assert harness.wait(90) == 130
        finally:
            harness.kill()

    assert os.fsencode(tmp_path) not in Path("/proc/self/mounts").read_bytes()
    with closing(connect()) as client:
        found = client.api.containers(all=True, filters={"label": HARNESS})
    assert str(harness.pid) not in [
        container["Labels"][HARNESS].split(" ")[2] for container in found
    ]
