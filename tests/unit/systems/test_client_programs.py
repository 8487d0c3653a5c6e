"""Client programs: how their answers end an operation, and how long they live."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import Callable, Coroutine
from pathlib import Path
from threading import Thread, current_thread

import pytest

from reprise.cluster.requests import BAD_REPLY, Reply
from reprise.cluster.systems.system import Node
from reprise.cluster.worlds.system.client_programs import (
    _POOLS,
    _ClientProgram,
    end_clients,
    keep_errors,
)
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.commands.campaign.project.systems import load_system

SECOND_NS = 1_000_000_000

NODE = """node:internal/modules/cjs/loader:1228
  throw err;
  ^

Error: Cannot find module 'client.js'
    at Module._load (node:internal/modules/cjs/loader:1225:15) {
  code: 'MODULE_NOT_FOUND'
}

Node.js v20.20.2
"""
"""What Node.js writes when it ends by an exception."""
RUST = """thread 'main' panicked at src/main.rs:2:5:
no such host
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace
"""
GO = """panic: no such host

goroutine 1 [running]:
main.main()
	/db/client.go:4 +0x25
exit status 2
"""

PROGRAM = """
import json, os, sys, time
print(json.dumps({"methods": ["read", "write", "cas", "leave", "hang", "babble"]}), flush=True)
for line in sys.stdin:
    request = json.loads(line)
    if request["method"] == "leave":
        sys.exit("the disk is full")
    if request["method"] == "hang":
        time.sleep(100)
    answers = {
        "read": {"ok": [os.getpid(), *request["arguments"]]},
        "write": {"fail": "read only"},
        "cas": {"unknown": "timeout"},
        "babble": 7,
    }
    print(json.dumps(answers[request["method"]]), flush=True)
"""


def connected(
    folder: Path, program: str, use: Callable[[SystemConnection], Coroutine[None, None, None]]
) -> None:
    """Run `use` with a connection to a node that runs nowhere, whose client is `program`."""
    (folder / "client.py").write_text(program)
    (folder / "db.toml").write_text(
        f'[system]\ncommand = ["db"]\nclient = ["{sys.executable}", "{{here}}/client.py"]\n'
    )
    place = {"address": "", "port": 0, "data": folder, "folder": folder}
    node = Node("n1", number=1, runs=lambda _: None, **place)
    system = load_system(str(folder / "db.toml"))()

    keep_errors(system, folder / "clients.log")

    async def main() -> None:
        connection = SystemConnection(system, node, lambda _began_ns: None)
        try:
            await use(connection)
        finally:
            connection.close()
            end_clients(system)

    asyncio.run(main())


async def asked(connection: SystemConnection, method: str, *arguments: int) -> Reply:
    """Call a method; one that hangs gets 50 ms."""
    timeout_ns = SECOND_NS // 20 if method == "hang" else 20 * SECOND_NS
    return await connection.invoke(method, arguments, timeout_ns)


def idle() -> bool:
    """Whether a client has left its program to the next one."""
    return any(pool._idle for pools in _POOLS.values() for pool in pools.values())


def test_a_program_can_report_a_reply_that_it_cannot_decode(tmp_path: Path) -> None:
    """That is no ordinary unknown outcome."""

    async def use(connection: SystemConnection) -> None:
        reply = await asked(connection, "cas")
        assert (reply.code, "'x7#'" in reply.message) == (BAD_REPLY, True)

    connected(tmp_path, PROGRAM.replace('"unknown": "timeout"', '"bad_reply": "x7#"'), use)


@pytest.mark.parametrize(
    ("method", "status", "words", "same_program"),
    [
        ("write", "refused", "read only", True),
        ("cas", "unknown", "timeout", True),
        ("leave", "unknown", "the disk is full", False),
        ("hang", "unknown", "", False),
        ("babble", "unknown", "no JSON object: 7", False),
    ],
)
def test_answers_end_operations(
    tmp_path: Path, method: str, status: str, words: str, same_program: bool
) -> None:
    """Only ``fail`` is definite. A program that still owes an answer is replaced."""

    async def use(connection: SystemConnection) -> None:
        first = await asked(connection, "read", 7)
        reply = await asked(connection, method)
        while same_program and reply.status == "unknown" and not idle():  # noqa: ASYNC110 - a thread does it
            await asyncio.sleep(0.01)
        second = await asked(connection, "read", 8)

        assert (first.status, first.value[1], second.value[1]) == ("ok", 7, 8)
        assert (reply.status, words in str(reply)) == (status, True)
        assert (first.value[0] == second.value[0]) is same_program

    connected(tmp_path, PROGRAM, use)


@pytest.mark.parametrize(
    ("program", "words"),
    [
        ("print('hello')", "no JSON object: hello"),
        ("print('{}')", "does not begin with a line such as"),
        ("raise SystemExit('no such host')", "ended: no such host"),
        ("raise SystemExit(1)", "ended: it wrote no error"),
        (f"raise SystemExit({NODE!r})", "ended: Error: Cannot find module 'client.js'; Node.js"),
        (f"raise SystemExit({RUST!r})", "panicked at src/main.rs:2:5:; no such host; note: "),
        (f"raise SystemExit({GO!r})", "ended: panic: no such host; goroutine 1 [running]:; ...;"),
    ],
)
def test_a_program_that_cannot_begin_is_a_definite_failure(
    tmp_path: Path, program: str, words: str
) -> None:
    """Nothing was sent, and the error says what the program did."""

    async def use(connection: SystemConnection) -> None:
        reply = await asked(connection, "read")

        assert reply.status == "refused"
        assert words in reply.message

    connected(tmp_path, program, use)


def test_everything_on_standard_error_is_kept(tmp_path: Path) -> None:
    """Programs that end one after the other share a file."""

    async def use(connection: SystemConnection) -> None:
        for _ in range(2):
            await asked(connection, "read")

    connected(tmp_path, f"raise SystemExit({NODE!r})", use)

    assert (tmp_path / "clients.log").read_text() == 2 * f"{NODE}\n"


def test_a_program_ends_with_its_run(tmp_path: Path) -> None:
    """Also one that no client uses any more."""
    found = []

    async def use(connection: SystemConnection) -> None:
        found.append((await asked(connection, "read")).value[0])

    connected(tmp_path, PROGRAM, use)

    with pytest.raises(ProcessLookupError):
        os.kill(found[0], 0)


@pytest.mark.slow
def test_a_program_that_floods_its_output_without_a_newline_is_not_read_to_the_end(tmp_path):
    """It would never end the line."""

    async def use(connection: SystemConnection) -> None:
        reply = await connection.invoke("read", ["k"], 60 * SECOND_NS)
        assert "wrote a line that is no JSON object: xxx" in reply.message

    connected(tmp_path, "import os, time\nos.write(1, b'x' * 2**22)\ntime.sleep(100)", use)


def test_two_threads_may_end_a_program_at_once(monkeypatch):
    """The second must not reap it between the first one's look and its signal."""
    kill_group = os.killpg
    program = _ClientProgram(["sleep", "100"], [], None, None)
    rival = Thread(target=program.end)

    def kill_after_the_rival(group, number):
        if current_thread() is not rival:
            rival.start()
            rival.join(0.2)
        kill_group(group, number)

    monkeypatch.setattr(os, "killpg", kill_after_the_rival)
    program.end()
    rival.join()

    assert program._process.returncode == -signal.SIGKILL
