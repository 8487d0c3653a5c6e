"""Repairs of real nodes by the command: each halts or refuses first, and serves
again afterwards.
"""

import asyncio
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest
from local_lab import SECOND, Lab, in_lab

from reprise.cluster.reference.node.repair import EPOCHS_LEFT_OUT
from reprise.cluster.reference.node.start_node import parse_addresses
from reprise.cluster.reference.query_cli import query_leader
from reprise.cluster.requests import Request
from reprise.commands.cli.reference.keys import command as keys_command
from reprise.commands.cli.reference.repair import command
from reprise.harness.checkers.reference.run_keys import KEK
from reprise.harness.errors import UserMistake

ROOT = Path(__file__).parents[2]

pytestmark = [pytest.mark.real, pytest.mark.slow]


def run(group, *arguments):
    """The exit code of a command."""
    return group.main([str(argument) for argument in arguments], standalone_mode=False)


@pytest.mark.long("reference")
def test_a_cluster_serves_again_after_an_entry_that_halted_all_of_it(tmp_path, capsys):
    """Every replica halts at the rollback, at each start; when all of them skip it, the values are
    there.
    """

    async def scenario(lab):
        leader = await lab.leader()
        await lab.put(leader, "k", "kept")
        await lab.register(leader, 5)
        await lab.register(leader, 4, raw=True)
        for node in lab.nodes:
            assert await lab.wait_exit(node, 20 * SECOND) == 78
            data = tmp_path / "nodes" / node / "data"
            skip = ["skip-entry", data, "--reason", "one careless call", "--index"]
            with pytest.raises(UserMistake, match="halts at entry") as refusal:
                run(command, *skip, 999)
            index = str(refusal.value).split("entry ")[1].split(",")[0]
            assert run(command, *skip, index) == 0
            assert not (data / "g0/skipped.json").exists()
            assert run(command, *skip, index, "--yes") == 0
            await lab.start(node)
        leader = await lab.leader()
        assert await lab.get("k") == "kept"
        assert (await lab.put(leader, "k", "new")).status == "ok"
        with pytest.raises(UserMistake, match="is running on"):
            run(command, *skip, index, "--yes")

    in_lab(Lab(tmp_path), scenario)
    assert "would skip entry" in capsys.readouterr().out


def free_port():
    with socket.socket() as one:
        one.bind(("127.0.0.1", 0))
        return one.getsockname()[1]


class Cluster:
    """Three nodes with data keys, started as a user starts them."""

    def __init__(self, folder):
        self.folder = folder
        self.key = folder / "node.key"
        self.key.write_bytes(KEK)
        self.key.chmod(0o600)
        names = ("n1", "n2", "n3")
        self.nodes = ",".join(f"{name}=127.0.0.1:{free_port()}" for name in names)
        self.running = {}
        for name in names:
            (folder / name).mkdir()
            self.start(name)

    def start(self, name):
        arguments = [sys.executable, "-m", "reprise.reference_node", "--name", name]
        arguments += ["--nodes", self.nodes, "--directory", str(self.folder / name)]
        with (self.folder / f"{name}.log").open("a") as log:
            self.running[name] = subprocess.Popen(
                [*arguments, "--key-file", str(self.key)], cwd=ROOT, stdout=log, stderr=log
            )

    def stop(self, name):
        self.running[name].terminate()
        return self.running.pop(name).wait(30)

    def until_registered(self, name, epoch):
        """Wait until a node has registered a later epoch than `epoch`."""
        address = parse_addresses(self.nodes)[name]
        deadline = time.monotonic() + 90
        registered = 0
        while registered <= epoch:
            assert time.monotonic() < deadline
            asked = query_leader({name: address}, Request("admin.GetSidecarState", {}))
            value = asyncio.run(asked).value or {}
            registered = value.get("writer_registry_for_caller", {}).get("1", 0)

    def until(self, *arguments):
        """Repeat a command of the administrator until it takes effect."""
        deadline = time.monotonic() + 90
        while run(keys_command, *arguments, "--nodes", self.nodes) != 0:
            assert time.monotonic() < deadline, arguments


def test_a_damaged_and_an_old_sidecar_are_replaced(tmp_path):
    """The node refuses to start with either; one comes back from the cluster, the other from its
    own store.
    """
    cluster = Cluster(tmp_path)
    data = tmp_path / "n3" / "data"
    try:
        cluster.until("bootstrap", "--key-file", cluster.key)
        cluster.until("encrypt-values")
        cluster.until_registered("n3", 0)
        old = (data / "keys.json").read_bytes()
        for content, repair in (
            (b"{", ["resync-sidecar", data, "--from", cluster.nodes]),
            (old, ["set-epoch", data]),
        ):
            assert cluster.stop("n3") == 0
            (data / "keys.json").write_bytes(content)
            cluster.start("n3")
            assert cluster.running.pop("n3").wait(60) == 1
            assert run(command, *repair, "--yes") == 0
            assert (data / "keys.json.replaced-1").read_bytes() == b"{"
            cluster.start("n3")
            cluster.until_registered("n3", EPOCHS_LEFT_OUT)
        assert (data / "keys.json.replaced-2").read_bytes() == old
        cluster.until("encrypt-log")
    finally:
        for name in list(cluster.running):
            cluster.stop(name)
    assert "LocalEpochRollback" in (tmp_path / "n3.log").read_text()
    assert (data / "keys.json").stat().st_mode & 0o077 == 0
