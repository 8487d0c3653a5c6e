"""The parts of the world `docker` that need no daemon: subnets, labels, image contents, missing
programs.
"""

from __future__ import annotations

import asyncio
import ipaddress
import os
from importlib.metadata import version
from pathlib import Path
from unittest.mock import Mock

import pytest

from reprise import cluster
from reprise.cluster.requests import Request
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.docker import daemon, system_hosts
from reprise.cluster.worlds.hosts.docker.cleanup import is_dead, labels, this_harness
from reprise.cluster.worlds.hosts.docker.network import POOL, free_subnets, routed_networks
from reprise.cluster.worlds.hosts.docker.wheels import IMAGE, ImagePython, pins
from reprise.cluster.worlds.reference.docker.client_connection import ContainerConnection
from reprise.cluster.worlds.reference.docker.image import program_files
from reprise.commands.campaign.subjects import single_run
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

ROUTES = """\
Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth0\t00000000\t0100A8C0\t0003\t0\t0\t0\t00000000\t0\t0\t0
docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0
br-1\t0000D50A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0
"""


def network(text: str) -> ipaddress.IPv4Network:
    return ipaddress.IPv4Network(text)


def test_an_unused_subnet_is_taken():
    """Routes and other networks of Docker are avoided, a wide one that covers many subnets of ours,
    too.
    """
    assert routed_networks(ROUTES) == [network("172.17.0.0/16"), network("10.213.0.0/24")]
    assert next(iter(free_subnets(routed_networks(ROUTES)))) == network("10.213.1.0/24")
    assert next(iter(free_subnets([network("10.213.0.0/17")]))) == network("10.213.128.0/24")
    assert list(free_subnets([POOL])) == []


def test_a_label_says_whether_its_harness_is_dead():
    """Ours lives; one with our id that started earlier is dead; one of another boot is; of another
    namespace nobody knows.
    """
    boot, namespace, pid, started = this_harness().split(" ")

    assert labels("run")["reprise.harness"] == this_harness()
    assert not is_dead(this_harness())
    assert is_dead(f"{boot} {namespace} {pid} {int(started) - 1}")
    assert is_dead(f"another {namespace} {pid} {started}")
    assert not is_dead(f"{boot} pid:[1] {pid} {int(started) - 1}")


def test_the_image_holds_all_of_a_node_and_nothing_of_its_worlds():
    """The wheel has every part of `cluster` that a node needs; decide here for each new part."""
    root = Path(cluster.__file__).parent
    files = [path for path in program_files() if path.is_relative_to(root)]
    packed = {path.relative_to(root).parts[0] for path in files}
    parts = {path.name for path in root.iterdir()} - {"__pycache__", "py.typed"}

    assert parts - packed == {
        "masking",
        "atomic_files.py",
        "backtraces.py",
        "durations.py",
        "frames.py",
        "colours.py",
        "raft_intent.py",
        "raft_lines.py",
        "raft_maps.py",
        "raft_records.py",
        "raft_values.py",
        "random_tokens.py",
        "command_name.py",
        "long_waits.py",
        "effects.py",
        "image",
        "log_record.py",
        "node_names.py",
        "old_disks.py",
        "python_path.py",
        "systems",
        "error_line.py",
        "user_cache.py",
        "weakness.py",
        "worlds",
    }
    assert packed <= parts


def test_any_builder_takes_the_dockerfile():
    """No mounts of RUN, no options of COPY that only BuildKit knows, no here-documents, no syntax
    line.
    """
    text = (IMAGE / "Dockerfile").read_text()

    assert text.count("ARG BASE_IMAGE=") == 1
    for word in ("--mount", "--link", "--chmod", "<<", "# syntax"):
        assert word not in text


def test_wheels_fit_the_python_of_the_image():
    """The newest glibc comes first, and the old name of 2.17 last."""
    tags = ImagePython("3.11", "x86_64", 36).platforms()

    assert tags[0] == "manylinux_2_36_x86_64"
    assert "manylinux_2_17_x86_64" in tags
    assert tags[-1] == "manylinux2014_x86_64"


def test_a_daemon_that_is_not_there_is_said_with_the_remedy(monkeypatch, tmp_path):
    """No socket, another machine's daemon, no root, no nft: each is one line and a command, before
    anything starts.
    """
    monkeypatch.setenv("DOCKER_HOST", "tcp://somewhere:2375")
    with pytest.raises(WorldMissing, match="another machine's daemon") as refused:
        daemon.connect()
    assert refused.value.remedy == "unset DOCKER_HOST"
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")
    monkeypatch.setattr(daemon, "missing_programs", list)
    with pytest.raises(WorldMissing, match="not installed") as missing:
        daemon.connect()
    assert missing.value.remedy == "apt-get install -y docker.io"
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    with pytest.raises(WorldMissing, match="nft is missing"):
        daemon.require_host()
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(WorldMissing, match="only root"):
        daemon.require_host()
    with pytest.raises(
        UserMistake, match=r"the world docker cannot run here: only root.*; try: sudo"
    ):
        single_run.prepare(Scenario(workload="registry", world="docker"), print)


def test_a_program_beside_its_system_is_asked_for_its_version(monkeypatch, tmp_path):
    """The container of the version command can read the folder of the system's file, as the nodes
    can.
    """
    client = Mock()
    container = client.containers.create.return_value
    container.wait.return_value = {"StatusCode": 0}
    container.logs.return_value = b"db 1.2\nbuilt today\n"
    monkeypatch.setattr(system_hosts, "connect", lambda: client)
    hosts = system_hosts.ContainerHosts(["n1"], tmp_path / "run", image="db", files=tmp_path)

    assert hosts.version([f"{tmp_path}/db", "--version"]) == "db 1.2"
    [mount] = client.containers.create.call_args.kwargs["mounts"]
    assert (mount["Source"], mount["Target"], mount["ReadOnly"]) == (*[str(tmp_path)] * 2, True)


def test_a_node_that_is_down_refuses_at_once():
    """While no process is there, a call is refused for certain and nothing is sent."""

    class Never:
        node = "n1"

        async def call(self, request, timeout_ns):
            raise AssertionError

    reply = asyncio.run(ContainerConnection(Never(), lambda: False).call(Request("status", {}), 1))

    assert (reply.status, reply.code) == ("refused", "Unavailable")


def test_nodes_get_the_cipher_of_data_keys_in_the_version_of_the_harness():
    """The packages of a node include the one that encrypts, as installed here."""
    assert f"cryptography=={version('cryptography')}" in pins()
