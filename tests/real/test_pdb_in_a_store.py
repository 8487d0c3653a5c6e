"""``replay --debug`` opens pdb inside a store that is written in Python."""

from __future__ import annotations

import os
import select
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import reprise
from reprise.cluster.worlds.linux import linux_calls

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("simulator")]

ROOT = Path(__file__).parents[2]
REPLAY = [sys.executable, "-P", str(ROOT / "commands/cli/__main__.py"), "replay"]
WITHOUT_ROOT = [] if os.geteuid() else ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
DEBIAN_PYTHON = "/usr/bin/python3"
FAILOVER = ["power leader", "await-leader", "restore touched", "await-calm"]

SERVER = """
import asyncio, ctypes, os, sys, time
import cmd  # not the one that pdb needs

def store(number):
    os.write(log, b"x")
    os.fsync(log)
    if number == 2:
        for candidate in "aabac":
            print('{"raft":"voted","term":1,"candidate":"%s"}' % candidate, flush=True)

def keep_the_lock():
    time.sleep(0.2)
    ctypes.PyDLL(None).usleep(600_000)

async def wait_for_ever(secret):
    await asyncio.Event().wait()

async def serve(reader, writer):
    while header := await reader.readline():
        lines = [await reader.readline() for _ in range(2 * int(header[1:]))]
        if lines[1].startswith(b"SET"):
            values[lines[3]] = b"".join(lines[4:])
            await asyncio.to_thread(store, len(values))
        is_read = lines[1].startswith(b"GET")
        writer.write(values.get(lines[3], b"$-1\\r\\n") if is_read else b"+OK\\r\\n")

async def main():
    waiting = asyncio.create_task(wait_for_ever(41))
    server = await asyncio.start_server(serve, sys.argv[1], int(sys.argv[2]))
    await server.serve_forever()

values, log = {}, os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
asyncio.run(main())
"""


def episode(*steps: str, time_s: float = 0.3) -> dict:
    return {"f": "episode", "when": {"kind": "at", "time_s": time_s}, "value": {"steps": [*steps]}}


def run_of(folder: Path, server: str, python: str = sys.executable, keys: str = "", **more) -> Path:
    """Run a server of the protocol of Redis, behind a shell."""
    (folder / "server.py").write_text(server)
    (folder / "cmd.py").write_text("")
    command = f"{python} -S {{here}}/server.py {{address}} {{port}}; exit"
    system = folder / "system.toml"
    system.write_text(f'[system]\ncommand = ["sh", "-c", "{command}"]\nprotocol = "redis"\n{keys}')
    result = reprise.run(
        "set",
        system=str(system),
        world="sim",
        seed=1,
        time_limit_s=1,
        rate=20.0,
        store=folder / "store",
        nemesis=["none"],
        concurrency=1,
        **more,
    )
    return Path(result.folder)


@pytest.fixture(scope="module")
def forgotten_vote(tmp_path_factory) -> Path:
    folder = tmp_path_factory.mktemp("vote")
    source = Path(shutil.copytree(ROOT / "examples/raft_store", folder / "planted"))
    replica = source / "replica.py"
    replica.write_text(replica.read_text().replace("[[term, vote]]", "[[term, None]]"))
    result = reprise.run(
        "append",
        system=str(source / "system.py"),
        world="sim",
        faults=[episode(*FAILOVER)],
        rate=50.0,
        concurrency=3,
        time_limit_s=0.5,
        seed=1,
        store=folder / "store",
    )
    return Path(result.folder)


@pytest.fixture(scope="module")
def two_votes(tmp_path_factory) -> Path:
    """Debian's Python has no libpython, unlike most others."""
    python = DEBIAN_PYTHON if Path(DEBIAN_PYTHON).exists() else sys.executable
    return run_of(tmp_path_factory.mktemp("votes"), SERVER, python)


def debugged(run: Path, *commands: str, options=("--debug",), prefix=()) -> tuple[int, str]:
    """Return the exit code and all output of a replay that gets `commands` as its input."""
    done = subprocess.run(
        [*prefix, *REPLAY, run, *options],
        input="".join(f"{command}\n" for command in commands),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    return done.returncode, done.stdout


def test_the_store_stops_where_it_prints_the_event_of_the_finding(forgotten_vote) -> None:
    """The prompt shows its frames, its source and its variables, and nothing of Reprise."""
    code, printed = debugged(forgotten_vote, "where", "list", "up", "p self.term, self.vote", "q")

    assert "but has no vote after the restart" in printed
    assert "not the same run" not in printed
    assert "->\t            os.write(1, " in printed
    assert "replica.py" in printed
    assert "<reprise>" not in printed
    assert (code, printed.endswith("(Pdb) (1, None)\n(Pdb) ")) == (0, True)


def test_a_thread_beside_asyncio_stops_at_the_one_print_that_is_wrong(two_votes) -> None:
    """Others have the same time. The waiting tasks can be looked at too."""
    _, listed = debugged(two_votes, "p 'vote', candidate, number", "stacks")
    [task] = [line.split()[0] for line in listed.splitlines() if "task: wait_for_ever" in line]
    code, printed = debugged(two_votes, f"stacks {task}", "up", "p secret + 1", prefix=WITHOUT_ROOT)

    assert "('vote', 'b', 2)" in listed
    assert "thread MainThread" in listed
    assert (code, "(Pdb) 42\n" in printed) == (0, True)


def test_the_thread_can_step_until_it_waits_for_others(two_votes) -> None:
    """A function can use the disk, and the next print goes to the terminal."""
    size = "p 'size', os.fstat(log).st_size"
    code, printed = debugged(
        two_votes, size, "p store(7)", size, "next", "next", "next", "continue", "p 'too', 'late'"
    )

    assert printed.index("('size', 2)") < printed.index("('size', 3)")
    assert '"candidate":"c"}\n' in printed
    assert printed.endswith("nothing else goes on; to see more, replay with a later --until\n")
    assert code == 0


def test_a_thread_that_holds_the_interpreter_lock_first_gives_it_up(tmp_path) -> None:
    """It sleeps with the lock, and the thread that is stopped waits for it."""
    start = "    asyncio.get_running_loop().run_in_executor(None, keep_the_lock)\n    waiting ="
    server = SERVER.replace("    waiting =", start)
    run = run_of(tmp_path, server)

    code, printed = debugged(run, "p 6 * 7", options=["--debug", "n1", "--until", "0.5s"])

    assert (code, "(Pdb) 42\n" in printed) == (0, True)


def test_a_node_stops_in_the_call_of_its_crash_and_cannot_go_on(tmp_path) -> None:
    """That is where a node that the user names stops."""
    crash = episode("arm-disk n1 power before fsync log 1", "await-crash", "restore touched")
    run = run_of(tmp_path, SERVER, faults=[crash])

    code, printed = debugged(run, "next", options=["--debug", "n1"])

    assert "-> os.fsync(log)\n(Pdb) n1 is crashed in this call" in printed
    assert code == 0


def test_an_event_from_a_map_stops_at_the_first_print_of_its_moment(tmp_path) -> None:
    """Only the runner knows the map."""
    server = SERVER.replace("""{"raft":"voted","term":1,"candidate":"%s"}""", "term 1: for %s")
    keys = "raft_events = { voted = 'term (?P<term>1): for (?P<candidate>.)' }"

    code, printed = debugged(run_of(tmp_path, server, keys=keys), "p candidate, number")

    assert (code, "(Pdb) ('a', 2)" in printed) == (0, True)


def test_a_node_that_has_exited_stops_just_before(tmp_path) -> None:
    """The finding has no event."""
    server = SERVER.replace("if number == 2:", "if number == 2 and os._exit(3):")
    run = run_of(tmp_path, server, f"exec {sys.executable}")

    code, printed = debugged(run, "p 'number', number", options=["--debug", "--cause", "ended"])

    assert "n1 is stopped just before it ends" in printed
    assert (code, "('number', 2)" in printed) == (0, True)


def test_a_python_without_pdb_is_told_to_use_gdb(tmp_path) -> None:
    """One line says so."""
    run = run_of(tmp_path, f"import sys; sys.modules['pdb'] = None\n{SERVER}")

    code, printed = debugged(run, "where")

    assert code == 254
    assert "pdb cannot start at this moment, because ModuleNotFoundError" in printed
    assert printed.endswith("--no-pdb for gdb and py-spy\n")


@pytest.mark.parametrize("name", ["SIGINT", "SIGKILL"])
def test_nothing_is_left_if_the_command_is_ended_during_a_loop(two_votes, name: str) -> None:
    """All processes below the command end, and with them their mounts."""
    pipe = subprocess.PIPE
    with subprocess.Popen([*REPLAY, two_votes, "--debug"], stdin=pipe, stdout=pipe) as command:
        command.stdin.write(b"print('looping'); any(iter(int, 1))\n")
        command.stdin.flush()
        assert any(b"looping" in line for line in command.stdout)
        handles = [*map(linux_calls.pidfd_open, descendants(command.pid))]

        command.send_signal(getattr(signal, name))

        assert len(handles) > 4
        assert all(select.select([handle], [], [], 60)[0] for handle in handles)
        assert command.wait() == (0 if name == "SIGINT" else -signal.SIGKILL)
    for handle in handles:
        os.close(handle)


def descendants(pid: int) -> list[int]:
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    children = [int(word) for file in lists for word in file.read_text().split()]
    return [each for child in children for each in (child, *descendants(child))]


def test_a_finding_that_quotes_an_event_suggests_the_debugger(two_votes, tmp_path) -> None:
    """No crash has come before it, at which the hint would stop otherwise."""
    words = ["run", "--scenario", two_votes / "scenario.toml", "--store", tmp_path]
    done = subprocess.run([*REPLAY[:-1], *words], capture_output=True, text=True, check=False)

    assert "add --debug to stop the node at that event" in done.stdout
