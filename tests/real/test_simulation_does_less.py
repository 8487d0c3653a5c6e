"""What the simulator of programs leaves out to save processor time, and that nothing changes."""

from __future__ import annotations

import json
import pickle
from pathlib import Path

import pytest
import simulator_lab
from beside_linux import TOOLS, printed
from simulator_lab import python

from reprise.commands.campaign.systems import preparation, simulation
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.cli import main
from reprise.harness.scenario import FAULT_ROUND, Scenario

pytestmark = [pytest.mark.slow, pytest.mark.real]

SYSTEM = """
[system]
prepare = [["sh", "{here}/prepare.sh"]]
command = ["sh", "{here}/start.sh", "{port}"]
protocol = "redis"
"""
START = """
cat folder/* /tmp/elsewhere; stat -c '%n %a %s %h' folder/*
exec redis-server --port "$1" --protected-mode no --appendonly yes --appendfsync always
"""
RANDOM = "od -An -tx8 -N8 /dev/urandom"
PREPARE = f"mkdir folder; {RANDOM} > folder/id; chmod 604 folder/id; ln -s id folder/link\n"
BRIEF = ["--world", "sim", "--time-limit", "1", "--rate", "10", "--jobs", "1"]


@pytest.fixture(autouse=True)
def _has_redis(require) -> None:
    require("redis", "is simulated")


def simulated(folder: Path, prepare: str, seed: int) -> tuple[str, list[str]]:
    """Return the fingerprint of a run, and what its node found at its start."""
    for name, text in {"own.toml": SYSTEM, "start.sh": START, "prepare.sh": prepare}.items():
        if not (folder / name).exists() or (folder / name).read_text() != text:
            (folder / name).write_text(text)
    size = {"nodes": 1, "time_limit_s": 0.2, "nemesis": ["none"]}
    scenario = Scenario(workload="register", system=str(folder / "own.toml"), seed=seed, **size)
    (run := folder / f"run-{len([*folder.iterdir()])}").mkdir()
    ending = simulation.run_simulator(resolve(scenario), folder=str(run))
    assert ending.result is not None, ending.obstacle
    return ending.fingerprint, (run / "nodes/n1/node.log").read_text().splitlines()[:8]


@pytest.mark.long("simulator")
def test_all_seeds_get_the_files_of_one_preparation(tmp_path: Path, monkeypatch) -> None:
    """A seed is the same as the first of its process and as a later one, and sees an edit."""
    _, first = simulated(tmp_path, PREPARE, 1)
    later, second = simulated(tmp_path, PREPARE, 2)
    monkeypatch.setattr(preparation, "_kept", {})

    assert simulated(tmp_path, PREPARE, 2)[0] == later
    assert first[0] == first[1] == second[0]
    assert {"folder/id 604 18 1", "folder/link 777 2 1"} <= {*second}
    assert "edited" in simulated(tmp_path, f"{PREPARE}echo edited > folder/more", 2)[1]


@pytest.mark.parametrize(
    ("more", "found"),
    [("echo there > /tmp/elsewhere", "there"), ("ln folder/id second", "folder/id 604 18 2")],
)
def test_a_command_that_copies_cannot_stand_for_runs_in_every_seed(
    tmp_path: Path, more: str, found: str
) -> None:
    """It writes outside its node, or makes a hard link."""
    first, second = (simulated(tmp_path, PREPARE + more, seed)[1] for seed in (1, 2))

    assert first[0] != second[0]
    assert found in second


SIDE_BY_SIDE = f"""
import asyncio
from reprise.cluster.systems.redis import Redis

class Own(Redis):
    async def prepare(self, node):
        await asyncio.to_thread(node.run, ["sh", "-c", "{RANDOM} > id; sleep 1; cp id copy"])
"""


def test_nodes_that_are_prepared_side_by_side_are_also_prepared_once(tmp_path: Path) -> None:
    """As those of MySQL's Group Replication are, which takes a CPU minute."""
    (system := tmp_path / "own.py").write_text(SIDE_BY_SIDE)
    found = []
    for seed in (1, 2):
        (run := tmp_path / str(seed)).mkdir()
        scenario = Scenario(workload="register", system=str(system), seed=seed, nodes=2)
        simulation.run_simulator(resolve(scenario), load=False, folder=str(run))
        found.append([(run / "nodes" / name / "data/copy").read_text() for name in ("n1", "n2")])

    assert found[0] == found[1]


WITH_A_SERVICE = f"""
from reprise.cluster.systems.redis import Redis
from reprise import Service

class Store(Service):
    def prepare(self, node):
        node.run(["sh", "-c", "{RANDOM} > id"])

    def command(self, node):
        return ["sleep", "100"]

class Own(Redis):
    services = {{"store": Store}}
"""


def test_the_service_of_a_system_that_prepares_nothing_is_prepared_once(tmp_path: Path) -> None:
    """Both seeds get the same random id."""
    (system := tmp_path / "own.py").write_text(WITH_A_SERVICE)
    found = set()
    for seed in (1, 2):
        (run := tmp_path / str(seed)).mkdir()
        scenario = Scenario(workload="set", system=str(system), seed=seed, nodes=1)
        simulation.run_simulator(resolve(scenario), load=False, folder=str(run))
        found.add((run / "nodes/store-1/data/id").read_text())

    assert len(found) == 1


@pytest.mark.long("simulator")
@pytest.mark.parametrize(("appendfsync", "code", "seeds"), [("always", 0, [0, 1]), ("no", 1, None)])
def test_a_search_runs_only_a_failure_twice(
    tmp_path: Path, monkeypatch, capsys, *, appendfsync: str, code: int, seeds: list[int] | None
) -> None:
    """The stored run is the first of its seed. The output says where the time went."""
    made, simulate = [], simulation.simulate

    def counted(module, wanted, *more, **named):
        # The others find the losses that matter, or have the kinds of fault that the seeds lack.
        if wanted.loses_only is None and pickle.loads(wanted.task).scenario.kind != FAULT_ROUND:
            made.append(wanted.seed)
        return simulate(module, wanted, *more, **named)

    monkeypatch.setattr(simulation, "simulate", counted)
    words = ["search", "set", "--system", "redis", "-o", f"appendfsync={appendfsync}", *BRIEF]
    words += ["--nemesis", "episodes", "--seed", "0", "--seeds", str(len(seeds or range(30)))]
    words += ["--no-zeros"]  # Redis does not start on them

    assert main([*words, "--self-check=0", "--json", "--verbose", f"--store={tmp_path}"]) == code
    out, error = capsys.readouterr()
    summary = json.loads(out.splitlines()[-1])
    assert made == (seeds or [*range(summary["seed"] + 1), summary["seed"]])
    assert [*summary["cpu_parts"]] == ["start-up", "supervisor", "clients", "nodes"]
    assert summary["cpu_parts"]["supervisor"] > 0
    assert "CPU time:  start-up " in out + error


LOOKS = """
import socket
for _ in range(100):
    os.stat("/usr")
os.unlink(made("removed") and "removed"), made("a"), made("/tmp/b"), os.symlink("/tmp/b", "link")
own = ["a", ".", "link", "/", "/tmp", "/proc/self", "/dev/null", "/etc/hosts", 3, os.pipe()[0]]
print(*map(os.stat, [*own, socket.socket().detach()]), os.lstat("link"), os.stat("/usr").st_ino)
attempt(os.stat, "/usr/none"), attempt(os.stat, "a/b")
print(b"\\x0f\\x05" not in ctypes.string_at(libc.fstatat, 16))
"""


def test_a_program_that_looks_at_many_files_sees_the_same_without_its_stops(tmp_path: Path) -> None:
    """A log of calls needs every stop, so there the C library stays as it is."""
    command = python(TOOLS + LOOKS)

    usual = simulator_lab.simulated(printed, command)
    logged = simulator_lab.simulated(printed, command, calls=str(tmp_path / "calls.txt"))

    assert logged.endswith("ENOENT ENOTDIR False")
    assert usual == logged.removesuffix("False") + "True"
