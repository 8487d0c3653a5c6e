"""One Ctrl-C ends a run within 15 s and leaves nothing, in each world and phase of a run.

Other runs may go on meanwhile. So each run has a temporary folder of its own, its orphans become
children of the test, and its containers and packet rules are known by their labels.
"""

from __future__ import annotations

import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from zlib import crc32

import docker_lab
import pytest
import ssh_lab

from reprise.cluster.worlds.hosts.docker.cleanup import HARNESS, RUN
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.cluster.worlds.linux.orphans import adopt_orphans, children
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.harness.toml_writer import dumps
from tests.real.test_ssh_links import held
from tests.real.test_systems_over_ssh import STORE

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("proofs")]

ROOT = Path(__file__).parents[2]
LIMIT_S, NODES = 15.0, 3
DELAYS_S = {"faults": 3.0, "start-up": 2.0, "clean-up": 0.3, "load": 2.0, "preparation": 0.5}
"""Moment -> the longest delay after it."""
CASES = [
    (moment, ("reference", "system")[(row + column) % 2], world)
    for row, moment in enumerate(DELAYS_S)
    for column, world in enumerate(("local", "docker", "ssh", "sim"))
]
"""Each pair of a moment, a subject and a world is in some case."""


def command(draw: random.Random, subject: str, world: str, folder: Path) -> list[str]:
    """The words of a run, without its time limit."""
    words = ["--world", world, "--nodes", str(NODES), "--seed", str(draw.randrange(1000))]
    words += ["--store", str(folder / "store"), "--quiet"]
    faults = ["kill,partition", "power,pause", "restart-loop,partition"]
    if world in ("docker", "ssh"):
        faults.append("packet,clients,kill")
    words += ["--nemesis", draw.choice(faults)]
    if world == "ssh":
        reach = ssh_lab.lab().reach()
        words += ["--hosts", ",".join(reach.hosts[:NODES]), "--ssh-key", reach.key]
        words += ["--known-hosts", reach.known_hosts]
    if subject == "reference":
        mounted = ["-o", "disk=mounted"] if world != "sim" and draw.randrange(2) else []
        return ["run", "registry", *words, *mounted]
    if world in ("local", "sim"):
        return ["run", "register", "--system", "etcd", *words]
    (folder / "store.py").write_text(STORE)  # needs no installation on images and hosts
    program = ["python3", "{here}/store.py", "{address}", "{data}"]
    system = {"command": program, "protocol": "redis", "nodes": NODES}
    system |= {"version": ["python3", "-V"], "prepare": [["true"]], "setup": [["true"]]}
    (folder / "store.toml").write_text(dumps({"system": system}))
    return ["run", "set", "--system", str(folder / "store.toml"), *words]


@pytest.fixture
def processes() -> Iterator[Callable[[], list[tuple[int, str]]]]:
    """Lists the new children of this process, among them all orphans of theirs."""
    before = dict(children())

    def new() -> list[tuple[int, str]]:
        return [child for child in children() if child[0] not in before]

    adopt_orphans()
    yield new
    adopt_orphans(adopts=False)
    for pid, _ in new():
        os.kill(pid, signal.SIGKILL)


@contextmanager
def docker_runs() -> Iterator[dict[int, str]]:
    """Harness -> its run, for the containers that are made meanwhile."""
    runs: dict[int, str] = {}

    def follow() -> None:
        for event in events:
            labels = event["Actor"]["Attributes"]
            runs[int(labels[HARNESS].split(" ")[2])] = labels[RUN]

    with closing(connect()) as client:
        events = client.events(decode=True, filters={"type": "container", "label": HARNESS})
        follower = threading.Thread(target=follow, daemon=True)
        follower.start()
        try:
            yield runs
        finally:
            events.close()
            follower.join()
            events._response.close()


def left_here(folder: Path, harness: int, run: str) -> list[object]:
    """All but processes. A namespace, with its rules, lasts only as long as a process or mount."""
    left: list[object] = [*folder.glob("runtime/**/*.json"), *folder.glob("runtime/*/disk-*")]
    mounts = Path("/proc/self/mounts").read_text(errors="replace").splitlines()
    left += [mount for mount in mounts if f"{folder}/" in mount]
    links = Path("/tmp").glob("reprise-*-nodes/*")
    left += [link for link in links if link.resolve().is_relative_to(folder)]
    with closing(connect()) as client:
        left += docker_lab.made_by(client, harness)
    if run:
        rules = LocalRunner()(["nft", "list", "tables"]) + LocalRunner()(["iptables-save"])
        left += [rule for rule in rules.splitlines() if f"{crc32(run.encode()):08x}" in rule]
    return left


def on_hosts() -> set[tuple[int, str]]:
    """Rules, queues, control groups, processes, mounts and folders of runs on the SSH hosts."""
    lab = ssh_lab.lab()
    more = "ls /root/.reprise/runs 2>/dev/null; ps ax -o args | grep '[s]tore.py'"
    return {
        (host, line)
        for host in range(NODES)
        for line in (*held(lab, host), *lab.run(host, "sh", "-c", more).splitlines())
    }


@pytest.mark.parametrize("case", CASES, ids="-".join)
def test_one_ctrl_c_ends_a_run_and_leaves_nothing(tmp_path, require, processes, case) -> None:
    """It exits with 130 and says nothing but that it was interrupted, and where a start has left
    its logs.
    """
    moment, subject, world = case
    for needed in ("docker", "etcd", "fuse", "namespaces"):
        require(needed, "is part of the runs")
    if world == "docker":
        docker_lab.image()
    draw = random.Random(CASES.index(case))
    note, errors = tmp_path / "pressed", tmp_path / "errors"
    (tmp_path / "tmp").mkdir()
    words = [moment, str(draw.uniform(0, DELAYS_S[moment])), str(note)]
    words += command(draw, subject, world, tmp_path)
    words += ["--time-limit", "2" if moment == "clean-up" else "600"]
    before = on_hosts() if world == "ssh" else set()

    with docker_runs() as runs, errors.open("w") as file:
        harness = subprocess.Popen(
            [sys.executable, "-P", ROOT / "tests/support/interrupted_command.py", *words],
            stdin=subprocess.DEVNULL,
            stderr=file,
            env={
                **os.environ,
                "PYTHONPATH": f"{ROOT}/src",
                "TMPDIR": str(tmp_path / "tmp"),
                "REPRISE_RUNTIME_DIR": str(tmp_path / "runtime"),
            },
            start_new_session=True,
        )
        while harness.poll() is None and not (note.exists() and note.read_text()):
            time.sleep(0.05)
        assert note.exists(), errors.read_text()
        end_s = float(note.read_text()) + LIMIT_S
        with suppress(subprocess.TimeoutExpired):
            harness.wait(end_s - time.monotonic())

    said = re.sub(r"reprise: (reaching|building) .*|.*left by .*", "", errors.read_text()).strip()
    said, is_early, logs = said.partition("; the load had not begun\n  logs of all nodes: ")
    assert (harness.returncode, said) == (130, "reprise: interrupted"), said
    assert not is_early or (moment in ("preparation", "start-up") and Path(logs).is_dir()), logs
    # At once: any other run would remove what a dead one has left.
    assert left_here(tmp_path, harness.pid, runs.get(harness.pid, "")) == []
    while left := [*processes(), *(on_hosts() - before if world == "ssh" else ())]:
        assert time.monotonic() < end_s, left
        time.sleep(0.1)
