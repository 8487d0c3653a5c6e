"""A system in simulation through the commands: run, replay from elsewhere, look into, shrink,
search.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import tomllib
from pathlib import Path

import pytest

from reprise.commands.campaign.doctor.ways_in import server_in_simulation
from reprise.commands.cli import main
from reprise.harness.store import open_run

pytestmark = [pytest.mark.slow, pytest.mark.real]

SMALL = ["--world", "sim", "--time-limit", "3", "--rate", "10", "--concurrency", "1"]
EVERYSEC = ["set", "--system", "redis", "-o", "appendfsync=everysec", *SMALL]


@pytest.fixture
def reprise(capsys, tmp_path):
    def call(*words: object) -> tuple[int, dict]:
        code = main([*map(str, words), "--json", "--quiet", "--store", str(tmp_path / "store")])
        out, error = capsys.readouterr()
        return code, json.loads(out.splitlines()[-1]) if out else {"error": error}

    return call


@pytest.fixture(scope="module")
def failed(require, tmp_path_factory) -> Path:
    require("redis", "is simulated")
    store = tmp_path_factory.mktemp("simulated")
    assert main(["run", *EVERYSEC, "--seed", "3", "--quiet", "--store", str(store)]) == 1
    return (store / "latest").resolve()


@pytest.fixture
def copied(failed: Path, tmp_path: Path) -> Path:
    return shutil.copytree(failed, tmp_path / "a folder with a much longer name" / "run")


def test_a_copied_run_replays_byte_for_byte_in_other_surroundings(
    copied, reprise, monkeypatch
) -> None:
    """Folder, variables and the length of PATH are others; then the whole run also leaves the same
    log.
    """
    monkeypatch.chdir(copied)
    monkeypatch.setenv("PATH", "/no/such/folder:" + os.environ["PATH"])
    monkeypatch.setenv("LANG", "de_DE")

    code, again = reprise("replay", copied)
    _, looked = reprise("replay", copied, "--calls", "n1")

    assert (code, again["identical"], again["valid"]) == (0, True, False)
    log = "nodes/n1/node.log"
    assert Path(looked["folder"], log).read_bytes() == (copied / log).read_bytes()
    calls = Path(looked["calls"]).read_text()
    assert re.search(r"fdatasync\(\d+<\./appendonlydir/.*\.aof>\) = 0", calls)
    assert "was ended by signal 9" in calls


def test_a_replay_names_a_program_that_has_changed(copied, reprise) -> None:
    """It compares verdicts then, and does not call the simulator faulty."""
    run = open_run(copied)
    results = run.read_results()
    [program] = [name for name in results.environment if name == "program redis-server"]
    run.write_results(
        results.replace(fingerprint="0", environment=results.environment | {program: "older"})
    )

    code, again = reprise("replay", copied)

    assert code == 0
    assert "the same verdict" in again["words"]
    assert "redis-server was older" in again["words"]


def test_a_replay_stops_at_a_time_and_leaves_disks_and_logs(copied, reprise) -> None:
    """The log is a beginning of that of the run; a time after the end is refused."""
    code, looked = reprise("replay", copied, "--until", "0.4s")

    node = Path(looked["folder"], "nodes/n1")
    log, whole = (
        folder.joinpath("node.log").read_bytes() for folder in (node, copied / "nodes/n1")
    )
    assert (code, looked["until_ns"]) == (0, 400_000_000)
    assert whole.startswith(log)
    assert whole != log
    assert b"SADD" in next(node.glob("data/*/*.incr.aof")).read_bytes()
    assert "the run has ended after" in reprise("replay", copied, "--until", "1h")[1]["error"]


def test_shrinking_ends_in_one_fault_and_a_test(copied, reprise) -> None:
    """The result repeats exactly. Its load is one addition."""
    code, shrunk = reprise("shrink", copied)

    assert (code, shrunk["faults"], shrunk["complete"]) == (0, 1, True)
    seeds = shrunk["test_seeds"]
    assert seeds["others"] == {"failed": shrunk["failed"] - 1, "runs": shrunk["runs"] - 1}
    assert seeds["others"]["runs"] >= max(9, seeds["count"])
    assert seeds["is_enough"]
    assert f" + {seeds['count']})" in Path(shrunk["test"]).read_text()
    scenario = tomllib.loads((copied / "shrunk/scenario.toml").read_text())
    assert [step["f"] for step in scenario["options"]["exact_operations"]] == ["add"]
    assert 'f = "power"' in Path(shrunk["test"]).read_text()
    assert "Without the fault power at" in Path(shrunk["page"]).read_text()
    assert open_run(Path(shrunk["passing"])).read_results().valid is not False


@pytest.mark.long("simulator")
def test_a_search_stores_its_failure_with_logs_and_the_control_passes(failed, reprise) -> None:
    """Both have the same seed and the same faults."""
    faults = ["--nemesis", "power", "--seed", 2, "--seeds", 1, "--self-check", 0, "--jobs", 1]

    code, found = reprise("search", *EVERYSEC, *faults)

    assert code == 1
    assert "Ready to accept" in Path(found["run"], "nodes/n1/node.log").read_text()
    assert reprise("run", "set", "--system", "redis", *SMALL, *faults[:4])[0] == 0


@pytest.mark.long("simulator")
@pytest.mark.parametrize(("lock_file", "expected"), [("keep", 1), ("remove", 0)])
def test_postgresql_starts_again_only_if_its_empty_lock_file_is_removed(
    require, reprise, lock_file: str, expected: int
) -> None:
    """It is killed between creating the file and writing to it."""
    require("postgresql", "is simulated")
    scenario = Path(__file__).parents[2] / "examples/systems/postgresql-lock-file.toml"

    code, _ = reprise("run", "--scenario", scenario, *SMALL, "-o", f"empty_lock_file={lock_file}")

    assert code == expected


def test_clients_have_the_home_of_the_user(reprise, tmp_path: Path, monkeypatch) -> None:
    """Without root, that of root cannot be read, and the client of PostgreSQL looks there."""
    monkeypatch.setenv("HOME", "/home/somebody")
    said = "raise ValueError(os.path.expanduser('~'))"
    text = UNMODELLED.replace("import sys", "import os, sys").replace("return [sys.", f"{said}  #")
    (tmp_path / "home.py").write_text(text)

    _, refused = reprise("run", "set", "--system", tmp_path / "home.py", *SMALL)

    assert "ValueError: /home/somebody" in refused["error"]


UNMODELLED = """
import sys
from reprise import System

class Queues(System):
    port = 7000
    def command(self, node):
        return [sys.executable, "-ISc", "import ctypes; ctypes.CDLL(None).msgget(0, 0)"]
    def client(self, node):
        return None
"""


def test_a_call_that_is_not_modelled_makes_the_run_unknown(reprise, tmp_path: Path) -> None:
    """The finding has its name, and the world in which the program can run."""
    (tmp_path / "queues.py").write_text(UNMODELLED)

    code, found = reprise("run", "set", "--system", tmp_path / "queues.py", *SMALL)

    assert (code, found["valid"]) == (2, "unknown")
    assert "msgget in thread" in found["evidence"][0]["what"]
    assert "--world local" in found["evidence"][0]["what"]


def test_another_processor_is_told_to_use_real_processes(reprise, monkeypatch, tmp_path) -> None:
    """The error and the doctor say why."""
    monkeypatch.setattr("platform.machine", lambda: "aarch64")

    code, refused = reprise("run", *EVERYSEC)

    assert code == 254
    assert "needs an x86-64 processor, and this is aarch64; try: --world local" in refused["error"]
    with pytest.raises(Exception, match="this is aarch64"):
        server_in_simulation(tmp_path)


@pytest.mark.second_python
def test_a_counter_is_judged_by_its_own_checker(require, reprise) -> None:
    """That judges the sums."""
    require("redis", "is simulated")

    code, results = reprise("run", "counter", "--system", "redis", *SMALL, "--seed", 0)

    checker = results["checkers"]["counter"]
    assert (code, checker["valid"]) == (0, True)
    assert checker["facts"]["operations_judged"] > 0


IDLE = """
workload = "register"
system = "redis"
world = "sim"
rate = 50.0
time_limit_s = 1.0

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.5 }
value = { steps = ["hold-writes", "await-reads 8", "await-writes 3", "hold-writes"] }
"""


def test_held_writes_wait_while_reads_go_on(require, reprise, tmp_path: Path) -> None:
    """The end of the episode lets them go, too."""
    require("redis", "is simulated")
    (file := tmp_path / "idle.toml").write_text(IDLE)

    code, summary = reprise("run", "--scenario", file)

    history = open_run(Path(summary["run"])).read_history().operations
    began, done = (operation for operation in history if operation.f == "episode")
    released_ns = float(done.value["seen"][0].split()[0]) * 1e9
    held = [
        operation
        for operation in history
        if began.time_ns + 2e7 < operation.time_ns < released_ns - 1e7
    ]
    assert code == 0
    assert {operation.f for operation in held if operation.type == "ok"} == {"read"}
    assert done.value["seen"][1].endswith(" writes acknowledged")


LAGGING = """
import time
from reprise.cluster.systems.redis import Redis, RedisClient
from reprise import Fail

class Lagging(Redis):
    # n1 has all data. After a restart, n3 serves only once nobody has written for a second.
    nodes, starts, is_behind, written_s = 3, 0, False, 0.0

    def command(self, node):
        self.starts += node.name == "n3"
        self.is_behind = self.starts > 1
        return super().command(node)

    async def client(self, node):
        client = RedisClient(node.nodes[0])
        await client.connect()
        ask = client.ask

        async def ask_unless_behind(command, *words):
            self.is_behind &= time.monotonic() - self.written_s < 1
            if self.is_behind and node.name == "n3":
                raise Fail("behind")
            if command == "SADD":
                self.written_s = time.monotonic()
            return await ask(command, *words)

        client.ask = ask_unless_behind
        return client
"""


@pytest.mark.long("simulator")
def test_a_node_that_is_behind_may_catch_up_before_the_next_episode(require, reprise, tmp_path):
    """Under a load that never pauses it would fall further behind, and seem not to come back."""
    require("redis", "is simulated")
    (system := tmp_path / "lagging.py").write_text(LAGGING)
    scenario = IDLE.replace("register", "set").replace("redis", str(system)).partition("value =")[0]
    steps = 'value = { steps = ["kill n3", "await-calm"] }'
    (file := tmp_path / "lagging.toml").write_text(scenario + steps)

    code, summary = reprise("run", "--scenario", file)

    history = open_run(Path(summary["run"])).read_history().operations
    _, done = (operation for operation in history if operation.f == "episode")
    at_n3 = [
        operation.type
        for operation in history
        if operation.node == "n3" and operation.time_ns <= done.time_ns
    ]
    assert code == 0
    assert "ok" in at_n3[at_n3.index("fail") :]
