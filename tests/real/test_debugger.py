"""``replay --until --debug``: gdb and py-spy show a stopped node, and nothing of it is left."""

from __future__ import annotations

import asyncio
import json
import os
import re
import select
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from simulator_lab import ending_of, start

from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR
from reprise.cluster.worlds.linux import linux_calls
from reprise.commands.campaign.repeating.debuggers import stopped_processes
from reprise.commands.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.real]

ROOT = Path(__file__).parents[2]
REPRISE = [sys.executable, "-P", str(ROOT / "commands/cli/__main__.py")]
WITHOUT_ROOT = [] if os.geteuid() else ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
SMALL = ["--world", "sim", "--seed", "1", "--time-limit", "1", "--rate", "10", "--quiet"]

SERVER = """
import os, socket, sys, threading

def append_to_log(line):
    os.write(log, line)

def serve(connection):
    lines = connection.makefile("rb")
    while header := lines.readline():
        words = [lines.readline() and lines.readline() for _ in range(int(header[1:]))]
        if words[0].startswith(b"SET"):
            append_to_log(words[2])
        connection.sendall(b"$-1\\r\\n" if words[0].startswith(b"GET") else b"+OK\\r\\n")

log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
listener = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
"""
WRAPPED = f"""
[system]
command = ["sh", "-c", "{sys.executable} -IS {{here}}/server.py {{address}} {{port}}; exit"]
protocol = "redis"
"""
KILLED = """
workload = "register"
system = "redis"
faults = [{ f = "kill", targets = ["n1"], when = { kind = "at", time_s = 0.5 } }]
"""


@pytest.fixture(scope="module")
def redis_run(require, tmp_path_factory) -> Path:
    require("redis", "is simulated")
    store = tmp_path_factory.mktemp("redis")
    (store / "killed.toml").write_text(KILLED)
    main(["run", "--scenario", str(store / "killed.toml"), *SMALL, "--store", str(store)])
    return (store / "latest").resolve()


@pytest.fixture(scope="module")
def python_run(tmp_path_factory) -> Path:
    store = tmp_path_factory.mktemp("python")
    (store / "server.py").write_text(SERVER)
    (store / "wrapped.toml").write_text(WRAPPED)
    system = ["--system", str(store / "wrapped.toml"), "--nemesis", "none"]
    main(["run", "register", *system, *SMALL, "--store", str(store)])
    return (store / "latest").resolve()


class Session:
    """A command that has stopped n1."""

    def __init__(self, command: subprocess.Popen) -> None:
        self.command, self.text = command, ""
        while not (line := command.stdout.readline()).startswith("{"):
            assert line, command.stderr.read()
            self.text += line
        self.summary = json.loads(line)
        self.processes = self.summary["processes"]
        self.handles = [linux_calls.pidfd_open(process["pid"]) for process in self.processes]
        self.prompt = command.stderr.readline()

    def ended(self, timeout_s: float = 0) -> bool:
        """Return whether all processes of the node have ended."""
        return all(select.select([handle], [], [], timeout_s)[0] for handle in self.handles)


@contextmanager
def debugging(
    run: Path, until: str, *options: str, prefix=(), stdin=subprocess.PIPE
) -> Iterator[Session]:
    words = [*prefix, *REPRISE, "replay", run, "--until", until, "--debug", "n1", "--json"]
    words += options
    pipe = subprocess.PIPE
    with subprocess.Popen(words, stdin=stdin, stdout=pipe, stderr=pipe, text=True) as command:
        try:
            yield Session(command)
        finally:
            command.kill()


def printed(*words: object) -> str:
    done = subprocess.run([*map(str, words)], capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


@pytest.mark.long("simulator")
def test_gdb_shows_all_threads_of_redis_to_a_user_without_root(require, redis_run) -> None:
    """The printed command does it, twice, and Enter ends the node."""
    require("gdb", "shows the stacks")
    with debugging(redis_run, "0.4s", prefix=WITHOUT_ROOT) as session:
        [redis] = session.processes
        user = ["nsenter", "-U", "--preserve-credentials", "-t", session.command.pid]
        gdb = [*(user if WITHOUT_ROOT else []), *shlex.split(redis["gdb"]), "-batch"]

        first, second = (printed(*gdb, "-ex", "thread apply all bt") for _ in range(2))
        session.command.communicate("\n")

        assert redis["gdb"] in session.text
        assert re.search(r"epoll_wait.* aeMain .* main ", first, re.DOTALL)
        assert len(re.findall(r"^Thread \d+ ", first, re.MULTILINE)) == redis["threads"] > 1
        assert "bioProcessBackgroundJobs" in first
        assert first == second
        assert (session.command.returncode, session.ended()) == (0, True)


@pytest.mark.long("simulator")
def test_py_spy_shows_a_wrapped_python_node_before_the_call_of_a_time(python_run, capsys) -> None:
    """The time is that of a write in the trace, which is not made; Ctrl-C ends the node."""
    main(["replay", str(python_run), "--calls", "n1", "--json", "--quiet"])
    calls = Path(json.loads(capsys.readouterr().out)["calls"]).read_text()
    when = re.search(r"^([\d.]+) n1 \d+ write\(\d+<\./log>", calls, re.MULTILINE)[1]

    with debugging(python_run, f"{when}s", "--no-pdb") as session:
        server, shell = session.processes
        stacks = printed(*shlex.split(server["py_spy"]))
        log = Path(f"/proc/{server['pid']}/cwd/log").read_bytes()
        session.command.send_signal(signal.SIGINT)

        assert "append_to_log (server.py:5)" in stacks
        assert (log, shell["title"][:5], shell["py_spy"]) == (b"", "sh -c", "")
        assert (session.command.wait(), session.ended()) == (0, True)


@pytest.mark.long("simulator")
def test_nothing_is_left_of_a_killed_command(redis_run) -> None:
    """The node ends also after ``kill -9``."""
    with debugging(redis_run, "0.1s") as session:
        session.command.kill()

        assert session.ended(60)


@pytest.mark.long("simulator")
@pytest.mark.parametrize("redirection", ["</dev/null", "<&-"])
def test_without_input_the_node_stays_until_a_signal(redis_run, redirection: str) -> None:
    """The command says how to end it."""
    prefix = ["sh", "-c", f'exec "$@" {redirection}', "sh"]
    with debugging(redis_run, "0.1s", prefix=prefix) as session:
        assert session.prompt.endswith(f"kill {session.command.pid}\n")
        assert not session.ended()

        session.command.terminate()

        assert (session.command.wait(), session.ended()) == (0, True)


@pytest.mark.long("simulator")
def test_a_node_that_is_down_is_refused_with_its_last_moment(redis_run, capsys) -> None:
    """At that moment it can be stopped; the end of the input then ends it."""
    assert main(["replay", str(redis_run), "--until", "0.6s", "--debug", "n1"]) == 254
    advice = re.search(r"n1 is down at 0.600 s; .* --until (0\.50\d+s)", capsys.readouterr().err)

    with debugging(redis_run, advice[1]) as session:
        session.command.communicate("")

        assert (session.command.returncode, session.ended()) == (0, True)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--debug", "n1"], "--debug needs --until"),
        (["--debug"], "--debug needs a node of the system (n1), and --until"),
        (["--no-pdb"], "--no-pdb needs --debug"),
        (["--debug", "n7", "--until", "0.1s"], "'n7' is no node of the run"),
        (["--debug", "n1", "--until", "0.1s", "--times", "2"], "neither --world nor --times"),
    ],
)
def test_wrong_options_are_refused(redis_run, capsys, words: list[str], message: str) -> None:
    """One line says what is wrong."""
    assert main(["replay", str(redis_run), *words]) == 254
    assert message in capsys.readouterr().err


AWKWARD = """
#include <fcntl.h>
#include <pthread.h>
#include <sys/file.h>
#include <unistd.h>

void *waits_for_lock(void *unused) { flock(open("lock", O_RDONLY), LOCK_EX); return 0; }
void *waits_for_child(void *unused) { if (!vfork()) sleep(60); return 0; }

int main(void) {
    pthread_t thread;
    flock(open("lock", O_RDONLY | O_CREAT, 0644), LOCK_EX);
    pthread_create(&thread, 0, waits_for_lock, 0);
    pthread_create(&thread, 0, waits_for_child, 0);
    pthread_exit(0);
}
"""


async def run_from_disk(hosts, program: str) -> None:
    host = hosts.hosts["n1"]
    SUPERVISOR.begin(time.monotonic_ns())
    await start(host, ["sh", "-c", f"cp {program} own && exec ./own"])
    await asyncio.sleep(60)


@pytest.mark.long("simulator")
def test_gdb_shows_threads_in_awkward_places_of_a_program_on_the_disk(require, tmp_path) -> None:
    """One waits for a lock, one in vfork, and the first has exited."""
    require("gdb", "shows the stacks")
    program = tmp_path / "awkward"
    subprocess.run(["cc", "-xc", "-", "-o", program], input=AWKWARD, text=True, check=True)

    ending = ending_of(run_from_disk, str(program), until_ns=10**9, debugged="n1")
    try:
        [process] = stopped_processes(ending.stopped)
        stacks = printed(*shlex.split(process.gdb), "-batch", "-ex", "thread apply all bt")
    finally:
        ending.release()

    assert process.threads == 3
    assert "waits_for_lock" in stacks
    assert "waits_for_child" in stacks
