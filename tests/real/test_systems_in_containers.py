"""A system runs in containers as it does in namespaces, and a killed harness leaves none
of them.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path
from typing import Any

import docker_lab
import pytest

import reprise
from reprise.cluster.worlds.hosts.docker.base import known_base
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.cluster.worlds.hosts.docker.system_hosts import ContainerHosts
from reprise.cluster.worlds.reference.docker.image import _python_of

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(reprise.__file__).parents[2]


@pytest.mark.second_python
def test_a_system_loses_its_power_in_a_container(tmp_path: Path, require: Any) -> None:
    """Redis comes from Debian's packages; unsynced elements are lost; a run that was killed before
    leaves nothing.
    """
    require("fuse", "mounts disks that lose power")
    docker_lab.image()
    client = connect()
    others = docker_lab.made_by(client, os.getpid())  # those of other tests
    words = "run set --system redis --world docker --nemesis none --time-limit 600 --quiet"
    killed = subprocess.Popen(
        [
            sys.executable,
            "-P",
            "commands/cli/__main__.py",
            *words.split(),
            "--store",
            str(tmp_path),
        ],
        cwd=ROOT,
    )
    while not any("Ready" in log.read_text() for log in tmp_path.glob("*/*/nodes/n1/node.log")):
        assert killed.poll() is None
        time.sleep(0.2)
    assert len(docker_lab.made_by(client, killed.pid)) == 3  # network, address and program
    os.kill(killed.pid, signal.SIGKILL)
    killed.wait()

    steps = ["await-writes 20", "power all", "restore all", "await-calm"]
    loss = {"f": "episode", "when": {"kind": "at", "time_s": 1.5}, "value": {"steps": steps}}
    result = reprise.run(
        "set",
        system="redis",
        world="docker",
        store=tmp_path,
        time_limit_s=2.0,
        faults=[loss],
        options={"appendfsync": "no"},
    )

    assert result.valid is False, result.findings
    assert result.data["facts"]["elements_lost"] > 0
    assert result.data["system_options"] == {"appendfsync": "no"}
    node = result.folder / "nodes" / "n1"
    assert "Ready to accept connections" in (node / "node.log").read_text()
    assert "v=7" in (node / "version.txt").read_text()
    assert [path.name for path in (node / "data").iterdir()] == ["appendonlydir"]
    assert docker_lab.made_by(client, killed.pid) == []
    assert docker_lab.made_by(client, os.getpid()) == others
    client.close()


@pytest.mark.long("containers")
@pytest.mark.parametrize("driver", ["local", "none"])
def test_output_is_read_under_any_log_driver(tmp_path: Path, monkeypatch: Any, driver: str) -> None:
    """A container that names no driver gets this one, as from a daemon that is set up so."""
    image = docker_lab.image()
    with closing(connect()) as client:
        create = type(client.containers).create

        def with_default(*given: Any, **named: Any) -> Any:
            return create(*given, **{"log_config": {"type": driver}, **named})

        monkeypatch.setattr(type(client.containers), "create", with_default)
        others = docker_lab.made_by(client, os.getpid())
        hosts = ContainerHosts(["n1"], tmp_path, image=image)

        assert hosts.version(["sh", "-c", "echo mydb 1.0 >&2"]) == "mydb 1.0"
        assert hosts.version(["sh", "-c", "echo no such option; exit 2"]) == ""
        assert _python_of(client, known_base(client, "")).version.startswith("3.")
        assert {*docker_lab.made_by(client, os.getpid())} == {*others}
