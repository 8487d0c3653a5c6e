"""Clients in any language: programs that carry out one operation after the other.

A client program begins with a line that names its operations. Then each line on its standard input
is a request, and each line on its standard output the answer::

                                                  {"methods": ["read", "write"]}
    {"method": "write", "arguments": ["k1", 5]}   {"ok": null}
    {"method": "read", "arguments": ["k1"]}       {"fail": "connection refused"}
    {"method": "read", "arguments": ["k1"]}       {"bad_reply": "what the node sent"}

Every other answer means that the outcome is unknown, and so does the end of the program. A client
that is closed leaves its program to the next one, unless that still owes an answer.

What the programs write to standard error is kept in one file (`keep_errors`); the error of a
program that has ended quotes the lines that say most.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from threading import RLock
from typing import Any
from weakref import WeakKeyDictionary

from reprise.cluster.masking.active_masks import cut_to, masked_head
from reprise.cluster.systems.client_errors import BrokenClientProgram
from reprise.cluster.systems.replies import BadReply
from reprise.cluster.systems.system import Fail, Node, Service, System
from reprise.cluster.worlds.assertion_writes import VARIABLE
from reprise.cluster.worlds.system.calls import CallThread, call
from reprise.cluster.worlds.system.error_output import ErrorOutput
from reprise.cluster.worlds.system.programs import note_command

_SHOWN_BYTES = 2000
_SHOWN_LINES = 3
_SDK_NOTICE = b"Assertion output will be sent to: "
"""Antithesis's SDK for Python prints this line, and an empty one."""
_ANSWER_BYTES_MAX = 64 << 20
_REASON = re.compile(r"error|(?<!above )exception(?! occurred)|fatal|panic", re.IGNORECASE)
"""Names an error. Python writes "another exception occurred" between two of them."""


async def open_client(
    thread: CallThread, system: System, node: Node, service: Service | None = None
) -> Any:
    """Return a client of `node`, which is of `service` or else the system's own; calls that block
    run in `thread`. Raises what the system raises.
    """
    client = await call(thread, (service or system).client, node)
    if not isinstance(client, (list, tuple)):
        return client
    command = tuple(map(str, client))
    note_command(system, command)
    pool = _POOLS.setdefault(system, {}).setdefault(command, _Pool(_LOGS.get(system)))
    asserts = (service or system).assertions
    return await pool.take(command, _ASSERTION_FILES.get(system) if asserts else None)


def keep_errors(system: System, file: Path) -> None:
    """Append to `file` what the client programs of `system` write to standard error, and what
    asyncio says about tasks of client libraries that a timeout left behind.
    """

    def note(_loop: object, context: dict[str, Any]) -> None:
        with suppress(OSError), file.open("a", encoding="utf-8") as log:
            log.write(f"{context['message']} {context.get('exception', '')}\n")

    _LOGS[system] = file
    with suppress(RuntimeError):  # there is no event loop
        asyncio.get_running_loop().set_exception_handler(note)


def keep_assertions(system: System, file: Callable[[], Path]) -> None:
    """Let each client program of `system` write its assertions to what `file` returns."""
    _ASSERTION_FILES[system] = file


def end_clients(system: System) -> None:
    """End all client programs of a system."""
    _ASSERTION_FILES.pop(system, None)
    for pool in _POOLS.pop(system, {}).values():
        pool.end()


class _ClientProgram:
    """A running program. Each operation that it names is a method; they block."""

    def __init__(
        self,
        command: Sequence[str],
        idle: list[_ClientProgram],
        log: Path | None,
        assertions: Path | None,
    ) -> None:
        """Start the program; call `begin` next. Raises OSError."""
        self._name = command[0]
        self._idle = idle
        self._owes = True
        """Whether an answer is missing."""
        # The kernel ends the program with this thread, also after `kill -9`.
        guard = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []
        self._process = subprocess.Popen(
            [*guard, *command],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
            env={**os.environ, VARIABLE: str(assertions)} if assertions else None,
        )
        assert self._process.stderr is not None
        self._errors = ErrorOutput(self._process.stderr, log)
        self._is_dismissed = False
        self._reaping = RLock()
        """A client's thread and the run may end it at once, and a reaped id may be anybody's."""

    def begin(self) -> None:
        """Wait until the program has named its operations. Raises ConnectionError."""
        methods = self._answer().get("methods")
        if not isinstance(methods, list):
            opening = '{"methods": ["read", "write"]}'
            raise ConnectionError(f"{self._name} does not begin with a line such as {opening}")
        for method in methods:
            setattr(self, method, partial(self._ask, method))

    def began_late(self, beginning: asyncio.Future[None]) -> None:
        """Nobody waits any more; the next client may have the program."""
        if beginning.cancelled() or beginning.exception() is not None:
            self.end()
        else:
            self.close()

    def close(self) -> None:
        """Leave the program to the next client, or end it if it owes an answer."""
        with self._reaping:
            if self._owes or self._process.poll() is not None:
                self.end()
            else:
                self._idle.append(self)

    def end(self) -> None:
        """End the program and its children."""
        with self._reaping:
            if self._process.poll() is None:
                self._is_dismissed = True
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
        self._errors.finish()
        for file in (self._process.stdin, self._process.stdout):
            assert file is not None
            with suppress(OSError):  # what was never sent
                file.close()

    def _ask(self, method: str, *arguments: Any) -> Any:
        """Carry out an operation. Raises Fail if it had no effect, and others if that
        is unknown.
        """
        assert self._process.stdin is not None
        request = json.dumps({"method": method, "arguments": arguments})
        self._owes = True
        self._process.stdin.write(request.encode() + b"\n")
        self._process.stdin.flush()
        answer = self._answer()
        if "ok" in answer:
            return answer["ok"]
        if "fail" in answer:
            raise Fail(str(answer["fail"]))
        if "bad_reply" in answer:
            raise BadReply(answer["bad_reply"])
        if "unknown" in answer:
            raise OSError(str(answer["unknown"]))
        raise RuntimeError(str(answer))

    def _answer(self) -> dict[str, Any]:
        """Return the next line. Raises ConnectionError if there is none, or no JSON object
        in it.
        """
        assert self._process.stdout is not None
        line = self._process.stdout.readline(_SHOWN_BYTES)
        while line.startswith(_SDK_NOTICE):
            self._process.stdout.readline(_SHOWN_BYTES)
            line = self._process.stdout.readline(_SHOWN_BYTES)
        if line.lstrip().startswith(b"{") and not line.endswith(b"\n"):
            line += self._process.stdout.readline(_ANSWER_BYTES_MAX)
        if not line:
            raise BrokenClientProgram(f"{self._name} ended: {self._reason()}")
        try:
            answer = json.loads(line)
        except (ValueError, RecursionError):
            answer = None
        if not isinstance(answer, dict):
            shown = masked_head(line, _SHOWN_BYTES).decode(errors="replace").strip()
            raise BrokenClientProgram(f"{self._name} wrote a line that is no JSON object: {shown}")
        self._owes = False
        return answer

    def _reason(self) -> str:
        """Return what the program wrote to standard error last: from the last line on that names an
        error.

        Many languages write a stack, a hint or their version after it.
        """
        if self._is_dismissed:
            return "the run needed it no more"
        text = self._errors.finish()
        # Lines of a stack are indented.
        lines = re.findall(r"^\S.*\w.*", text, re.MULTILINE) or text.strip().split("\n")
        named = [number for number, line in enumerate(lines) if _REASON.search(line)]
        lines = lines[named[-1] if named else -1 :]
        if len(lines) > _SHOWN_LINES:
            lines[_SHOWN_LINES - 1 : -1] = ["..."]
        return cut_to("; ".join(lines), _SHOWN_BYTES) or "it wrote no error"


class _Pool:
    """The programs with one command."""

    def __init__(self, log: Path | None) -> None:
        self._log = log
        self._started: list[_ClientProgram] = []
        self._idle: list[_ClientProgram] = []

    async def take(
        self, command: Sequence[str], assertions: Callable[[], Path] | None
    ) -> _ClientProgram:
        """Return an idle program or a new one. One that starts slowly serves a later client."""
        if self._idle:
            return self._idle.pop()
        program = _ClientProgram(
            command, self._idle, self._log, assertions() if assertions else None
        )
        self._started.append(program)
        thread = CallThread()
        beginning = thread.run(program.begin)
        thread.close()
        try:
            await asyncio.shield(beginning)
        except asyncio.CancelledError:
            beginning.add_done_callback(program.began_late)
            raise
        except ConnectionError:
            program.end()
            raise
        return program

    def end(self) -> None:
        """End all programs."""
        for program in self._started:
            program.end()


_POOLS: WeakKeyDictionary[System, dict[tuple[str, ...], _Pool]] = WeakKeyDictionary()
"""The client programs of each system that is under test."""

_LOGS: WeakKeyDictionary[System, Path] = WeakKeyDictionary()
"""Where the errors of their client programs are kept."""

_ASSERTION_FILES: WeakKeyDictionary[System, Callable[[], Path]] = WeakKeyDictionary()
"""See `keep_assertions`."""
