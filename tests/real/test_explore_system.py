"""Databases of a user, killed at operations on their disks: by ``explore --system``, alone and in a
cluster, and by a fault of a scenario.
"""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("explore")]

ROOT = Path(__file__).parents[2]

DATABASE = """
import os, socket, sys, threading

from reprise.cluster.systems.system import System

class Database(System):
    port = 7000
    options = {"careful": (True, False)}

    def command(self, node):
        return [sys.executable, __file__, node.address, str(int(self.options["careful"]))]

    def client(self, node):
        return Client(node)

class Client:
    def __init__(self, node):
        self.lines = socket.create_connection((node.address, 7000)).makefile("rw")

    def ask(self, *words):
        print(*words, file=self.lines, flush=True)
        answer = self.lines.readline()
        if not answer:
            raise ConnectionError("no answer")
        return answer.strip()

    def write(self, key, value):
        self.ask(key, value)

    def read(self, key):
        value = self.ask(key)
        return int(value) if value else None

def put(path, *parts):
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for part in parts:
        os.write(file, part.encode())
    os.fsync(file)
    os.close(file)

def serve(address, careful):
    if not os.path.exists("format"):
        if os.path.exists("new"):
            os.remove("new")
        put("new" if careful else "format", "version ", "1")
        if careful:
            os.rename("new", "format")
    assert open("format").read().startswith("version 1")
    rows = dict(line.split() for line in open("log")) if os.path.exists("log") else {}
    listener = socket.create_server((address, 7000))
    alone = threading.Lock()

    def answer(lines):
        for line in lines:
            key, *value = line.split()
            with alone:
                if value:
                    put("log", line)
                    rows[key] = value[0]
            print(rows.get(key, ""), file=lines, flush=True)

    while True:
        lines = listener.accept()[0].makefile("rw")
        threading.Thread(target=answer, args=[lines], daemon=True).start()

if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]))
"""


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")


def reprise(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "reprise.commands.cli", *words, "--json", "--quiet"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize(
    ("careful", "wrong"), [("true", []), ("false", [["write", 1], ["write", 2]])]
)
def test_the_unfinished_file_of_a_first_start_is_found(
    tmp_path: Path, careful: str, wrong: list[list[object]]
) -> None:
    """Killed between two writes of a file that it never repairs, the database does not start again;
    written aside, it does.
    """
    file = tmp_path / "mydb.py"
    file.write_text(DATABASE)
    words = ["explore", "--system", str(file), "-o", f"careful={careful}", "--store", str(tmp_path)]
    done = reprise(*words)

    assert done.returncode == (1 if wrong else 0), done.stderr
    found = json.loads(done.stdout)
    assert found["struck"] == found["crashes"] >= 2
    crashes = [finding["crash"] for finding in found["findings"]]
    assert [[crash["operation"], crash["number"]] for crash in crashes] == wrong
    if wrong:
        kept = Path(found["findings"][1]["folder"])
        assert (kept / "data/format").read_text() == "version "
        assert "AssertionError" in (kept / "node.log").read_text()


def test_a_power_loss_under_load_names_the_missing_fsync(tmp_path: Path) -> None:
    """Kills alone lose nothing. `--at` repeats the finding."""
    file = tmp_path / "mydb.py"
    file.write_text(DATABASE.replace("    os.fsync(file)", "    path == 'log' or os.fsync(file)"))
    words = ["explore", "--system", str(file), "--phase", "load", "--store", str(tmp_path)]

    assert reprise(*words, "--crashes", "4").returncode == 0
    found = json.loads(reprise(*words, "--power", "--crashes", "6").stdout)
    [cause] = found["causes"]
    assert cause["kind"] == "not synced before it was acknowledged"
    assert cause["story"][1]["operation"].startswith("write log[0+")
    assert cause["story"][1]["source"][0].endswith(" in put")
    crash = found["findings"][0]["crash"]
    again = reprise(*words, "--power", "--at", f"{crash['operation']}:{crash['number']}")
    assert json.loads(again.stdout)["findings"][0]["crash"] == crash


CLUSTER = """
import os, socket, sys, threading

from reprise.cluster.systems.system import System

class Quorum(System):
    \"\"\"Three nodes; an element is acknowledged when two have it, and read from two.\"\"\"
    nodes = 3
    port = 7000
    promises = {"set": "durable"}
    options = {"careful": (True, False)}

    def command(self, node):
        addresses = [one.address for one in (node, *node.peers)]
        return [sys.executable, __file__, str(int(self.options["careful"])), *addresses]

    def client(self, node) -> "Client":
        return Client(node.address)

class Client:
    def __init__(self, address):
        self.address = address

    def add(self, element):
        ask(self.address, f"add {element}")

    def elements(self):
        return [int(one) for one in ask(self.address, "all")]

def ask(address, line):
    with socket.create_connection((address, 7000), timeout=1) as connection:
        lines = connection.makefile("rw")
        print(line, file=lines, flush=True)
        answer = lines.readline().split()
        if answer[:1] != ["ok"]:
            raise ConnectionError("no answer")
        return answer[1:]

def save(name, lines, mode):
    with open(name, mode) as file:
        file.writelines(f"{line}\\n" for line in lines)
        file.flush()
        os.fsync(file.fileno())

def serve(careful, own, *peers):
    if os.path.exists("log"):
        kept = {line.strip() for line in open("log")}
    else:
        assert not os.path.exists("new"), "the log is gone"
        kept = set()
    listener = socket.create_server((own, 7000), backlog=100)
    alone = threading.Lock()

    def keep(element):
        with alone:
            kept.add(element)
            save("log", [element], "a")
            if len(kept) % 20 == 0:
                save("new", kept, "w")
                if not careful:
                    os.remove("log")
                os.rename("new", "log")

    def ask_all(line, first):
        answers = [first]
        for peer in peers:
            try:
                answers.append(ask(peer, line))
            except OSError:
                pass
        if len(answers) < 2:
            raise ConnectionError("no majority")
        return answers

    def answer(connection):
        lines = connection.makefile("rw")
        word, *element = lines.readline().split()
        found = []
        if word in ("keep", "add"):
            keep(*element)
        if word == "add":
            ask_all(f"keep {element[0]}", [])
        if word == "mine":
            found = [*kept]
        if word == "all":
            found = {one for answered in ask_all("mine", [*kept]) for one in answered}
        print("ok", *found, file=lines, flush=True)
        connection.close()

    while True:
        threading.Thread(target=answer, args=[listener.accept()[0]], daemon=True).start()

if __name__ == "__main__":
    serve(int(sys.argv[1]), *sys.argv[2:])
"""


@pytest.mark.parametrize("careful", [True, False])
def test_a_node_that_cannot_rejoin_its_cluster_is_found(tmp_path: Path, careful: bool) -> None:
    """Killed after it removed its log and before it renamed the new one, the node never starts
    again, while the others serve.
    """
    file = tmp_path / "quorum.py"
    file.write_text(CLUSTER)
    option = f"careful={str(careful).lower()}"
    words = ["--phase", "cluster", "--crashes", "3", "-o", option, "--store", str(tmp_path)]
    timeout = [] if careful else ["-o", "recovery_timeout_s=8"]
    done = reprise("explore", "--system", str(file), *words, *timeout)

    assert done.returncode == (0 if careful else 1), done.stderr + done.stdout
    found = json.loads(done.stdout)
    assert found["struck"] == 3
    assert found["left_out"] > 0
    if careful:
        assert found["findings"] == []
    else:
        finding = found["findings"][0]
        assert finding["crash"]["operation"] == "rename"
        assert finding["path"] == "log"
        assert "n1 does not serve again" in finding["what"]
        assert (Path(finding["folder"]) / "report.html").exists()


REWRITES_A_FILE = """\
    assert not os.path.exists("starts") or open("starts").read()
    save("starts", [1], "w")
"""


def test_a_node_that_does_not_survive_a_crash_while_it_rejoins_is_found(tmp_path: Path) -> None:
    """Each start rewrites the file ``starts``, and the next one refuses it if it is empty."""
    file = tmp_path / "quorum.py"
    at_start = "def serve(careful, own, *peers):\n"
    file.write_text(CLUSTER.replace(at_start, at_start + REWRITES_A_FILE))
    words = ["--phase", "rejoin", "--crashes", "1", "-o", "recovery_timeout_s=8"]

    done = reprise("explore", "--system", str(file), *words, "--store", str(tmp_path))

    assert done.returncode == 1, done.stderr + done.stdout
    [finding] = json.loads(done.stdout)["findings"]
    assert (finding["crash"]["operation"], finding["path"]) == ("write", "starts")
    assert "n1 does not serve again" in finding["what"]


SCENARIO = """
workload = "set"
system = "{file}"
world = "local"
nodes = 1
time_limit_s = 3.0

[[faults]]
f = "disk-crash"
targets = ["n1"]
value = {{ operation = "fsync", path = "log", number = 20, power = true }}
when = {{ kind = "at", time_s = 0.5 }}
"""


def test_a_scenario_cuts_the_power_at_an_fsync(tmp_path: Path) -> None:
    """The node loses its power at the 20th fsync of its log, starts again, and has every
    acknowledged element.
    """
    file = tmp_path / "mydb.py"
    file.write_text(DATABASE)
    scenario = tmp_path / "scenario.toml"
    scenario.write_text(SCENARIO.format(file=file))
    done = reprise("run", "--scenario", str(scenario), "--store", str(tmp_path / "store"))

    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert found["facts"]["power_losses"] == 1
    assert found["valid"] is True


DEAF = """
import asyncio, pathlib
from reprise.cluster.systems.system import System

class Deaf(System):
    port = 7000

    def command(self, node):
        return ["sleep", "600"]

    def client(self, node):
        return None

    async def prepare(self, node):
        pathlib.Path(__file__).with_name("waiting").touch()
        while True:
            try:
                await asyncio.sleep(600)
            except BaseException:
                pass
"""


def test_one_ctrl_c_ends_an_exploration_whose_system_ignores_it(tmp_path):
    """Its disk is unmounted."""
    (tmp_path / "deaf.py").write_text(DEAF)
    words = [sys.executable, "-P", ROOT / "commands/cli/__main__.py", "explore"]
    with subprocess.Popen([*words, "--system", "./deaf.py"], cwd=tmp_path) as process:
        try:
            while not (tmp_path / "waiting").exists():
                assert process.poll() is None
                time.sleep(0.02)
            process.send_signal(signal.SIGINT)
            assert process.wait(100) == 130
        finally:
            process.kill()

    assert str(tmp_path) not in Path("/proc/mounts").read_text()
