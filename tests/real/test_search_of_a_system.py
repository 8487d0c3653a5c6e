"""The search of a user's database, with nothing but its file: side by side, and with crash points
that it learns.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

DATABASE = """
import os, socket, sys, threading

class Client:
    def __init__(self, node):
        self.lines = socket.create_connection((node.address, 7000)).makefile("rw")

    def ask(self, word):
        print(word, file=self.lines, flush=True)
        answer = self.lines.readline()
        if not answer:
            raise ConnectionError("no answer")
        return answer.split()

    def add(self, element):
        self.ask(element)

    def elements(self):
        return [int(word) for word in self.ask("read")]

    def compact(self):
        self.ask("compact")

def put(path, text):
    with open(path, "a") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())

def read():
    text = open("log").read() if os.path.exists("log") else ""
    return text[: text.rfind(" ") + 1]

def compact():
    put("new", read())
    if sys.argv[2] == "careless":
        os.unlink("log")
    os.rename("new", "log")
    print("compacted the log", flush=True)

def talk(connection, lock=threading.Lock()):
    lines = connection.makefile("rw")
    for word in map(str.strip, lines):
        with lock:
            compact() if word == "compact" else word == "read" or put("log", word + " ")
            print(read() if word == "read" else "", file=lines, flush=True)

if __name__ == "__main__":
    sys.excepthook = threading.excepthook = lambda *_: None
    open("new", "w").close()
    server = socket.create_server((sys.argv[1], 7000))
    while True:
        threading.Thread(target=talk, args=server.accept()[:1]).start()

from reprise import System

class Database(System):
    port = 7000
    options = {"compaction": ("careful", "careless")}
    faults = ("kill",)
    maintenance = ("compact",)

    def command(self, node):
        return [sys.executable, "-S", __file__, node.address, self.options["compaction"]]

    def client(self, node):
        return Client(node)
"""

SCENARIO = """
workload = "set"
system = "./db.py"
rate = 50.0
time_limit_s = 2.0
options = {{ compaction = "{compaction}" }}

[[faults]]
f = "episode"
when = {{ kind = "at", time_s = 0.5 }}
value = {{ steps = {steps} }}
"""


def command(folder: Path, *words: str) -> list[str]:
    (folder / "db.py").write_text(DATABASE)
    return [
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        *words,
        "--store",
        str(folder / "store"),
    ]


def summary_of(words: list[str]) -> dict:
    done = subprocess.run([*words, "--json"], capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return json.loads(done.stdout.splitlines()[-1])


def episode(folder: Path, compaction: str, steps: list[str]) -> tuple[dict, dict]:
    """Return the summary of a run with one episode, and the completion of that."""
    file = folder / "scenario.toml"
    file.write_text(SCENARIO.format(compaction=compaction, steps=json.dumps(steps)))
    summary = summary_of(command(folder, "run", "--scenario", str(file)))
    lines = Path(summary["run"], "history.jsonl").read_text().splitlines()
    return summary, [json.loads(line) for line in lines if '"f":"episode"' in line][-1]


def processes_in(folder: Path) -> list[str]:
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            found += [line] if str(folder) in (line := file.read_text()) else []
    return found


def eventually(holds: Callable[[], object]) -> bool:
    end_s = time.monotonic() + 90
    while not holds() and time.monotonic() < end_s:
        time.sleep(0.1)
    return bool(holds())


def test_a_crash_point_is_learned_from_a_maintenance_operation(tmp_path: Path) -> None:
    """The episode is written down with the step that it chose, so that a replay crashes
    there too.
    """
    steps = ["maintain all compact", "await-maintenance", "await-calm"]
    steps += ["arm all kill compact 1", "maintain all compact", "await-crash", "await-calm"]

    summary, done = episode(tmp_path, "careful", steps)

    assert summary["valid"] is True
    assert summary["facts"]["episodes"]["crash points"] == 1
    assert done["value"]["steps"][3].startswith(("arm-disk all kill", "arm-log all kill"))


@pytest.mark.long("runs")
def test_a_crash_between_two_steps_of_a_compaction_loses_the_log(tmp_path: Path) -> None:
    """No kill at a random moment would hit that."""
    steps = [
        "await-writes 5",
        "arm-disk all kill after unlink log 1",
        "maintain all compact",
        "await-crash",
    ]

    summary, _ = episode(tmp_path, "careless", steps)

    assert (summary["valid"], summary["evidence"][0]["checker"]) == (False, "set")


@pytest.mark.long("runs")
def test_an_episode_can_wait_for_a_line_of_the_log(tmp_path: Path) -> None:
    """The crash names the line."""
    steps = [
        "arm-log all kill 'compacted th.'",
        "maintain all compact",
        "await-crash",
        "await-calm",
    ]

    summary, done = episode(tmp_path, "careful", steps)

    assert (summary["valid"], done["value"]["struck"]) == (
        True,
        {"n1": "log line 'compacted the log'"},
    )


@pytest.mark.long("runs")
@pytest.mark.parametrize("where", [("--jobs", "2"), ("--jobs", "2", "--scheduler", "local")])
def test_a_search_needs_no_workload_and_says_what_it_rests_on(
    tmp_path: Path, where: tuple[str, ...]
) -> None:
    """Seeds 0 and 1 are episodes and full speed; only the newer run that passed stays."""
    words = ["--seed", "0", "--seeds", "2", "--time-limit", "1", "--rate", "50", *where]

    summary = summary_of(command(tmp_path, "search", "--system", str(tmp_path / "db.py"), *words))

    assert (summary["valid"], summary["workload"], summary["seeds"]) == (True, "set", 2)
    assert summary["happened"]["successful operations"] > 0
    assert "no node lost its power" in summary["never"]
    assert [str(run) for run in (tmp_path / "store/set-db").glob("2*")] == [summary["run"]]
    assert summary["run"] in summary["command"]


@pytest.mark.long("runs")
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_nothing_is_left_of_a_search_that_is_ended(tmp_path: Path, number: signal.Signals) -> None:
    """No process, no mounted disk and no half of a run."""
    words = [
        "set",
        "--system",
        str(tmp_path / "db.py"),
        "--jobs",
        "2",
        "--time-limit",
        "1h",
        "--rate",
        "5",
    ]
    with subprocess.Popen(command(tmp_path, "search", *words), stderr=subprocess.DEVNULL) as search:
        assert eventually(lambda: len([*tmp_path.glob("store/*/2*/nodes/n1/data/log")]) == 2)
        search.send_signal(number)

    assert eventually(lambda: not processes_in(tmp_path) and not [*tmp_path.glob("store/*/2*")])
    assert str(tmp_path) not in Path("/proc/mounts").read_text()


@pytest.mark.long("runs")
@pytest.mark.parametrize("broken", ["", "iptables-restore", "iptables-save"])
def test_slow_motion_is_left_out_where_packets_cannot_be_delayed(
    require, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, broken: str
) -> None:
    """The default search draws it, and must run on every machine. Its steps need not strike."""
    require("etcd", "is a cluster")
    if broken:
        (tmp_path / broken).symlink_to("/bin/false")
        monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    file = tmp_path / "scenario.toml"
    steps = json.dumps(["slow-motion 80", "await-writes 1", "await-calm"])
    text = SCENARIO.format(compaction="", steps=steps).replace("./db.py", "etcd")
    file.write_text(text.replace('options = { compaction = "" }', "must_strike = false"))

    summary = summary_of(command(tmp_path, "run", "--scenario", str(file)))

    lines = Path(summary["run"], "history.jsonl").read_text().splitlines()
    began, done = [json.loads(line) for line in lines if '"f":"episode"' in line]
    assert (summary["valid"], done.get("error")) == (True, None)
    written_s, _, what = done["value"]["seen"][0].partition(" s: ")
    assert "writes acknowledged" in what
    assert broken or float(written_s) - began["time_ns"] / 1e9 > 0.15  # there and back
