"""Start the *steps* of ``reprise explore --run``: the user's ``prepare``, which makes the first
data, ``run``, the program that is crashed, and ``check``, which judges a crash state. Each is a
shell command, or a Python function that is called in a forked child.
"""

from __future__ import annotations

import gc
import os
import select
import signal
import sys
import textwrap
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn

import msgspec

from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.linux.orphans import adopt_orphans, kill_children, wait_for

ProgramStep = str | Callable[..., Any]
_SHELL = "/bin/sh"
_RESET = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM)
_IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)
_NUMBER_BYTES = 8


class ProgramSteps(msgspec.Struct, frozen=True, kw_only=True):
    """What the user has given. Functions get the folder, and `check` also the text of the output.

    A function may have the attribute ``enter``, which is called in its process before it.
    """

    run: ProgramStep
    check: ProgramStep
    prepare: ProgramStep = ""
    exempt: tuple[str, ...] = ()
    """Files, folders or patterns outside the folder that hold no data of the program."""


def describe_step(step: ProgramStep) -> str:
    """Return a command as it is, and a function as ``FILE:NAME``."""
    if isinstance(step, str):
        return step
    function = getattr(step, "func", step)
    file = getattr(getattr(function, "__code__", None), "co_filename", "")
    return f"{file}:{getattr(function, '__qualname__', type(function).__name__)}"


def filled(command: str, work_folder: str) -> str:
    """Return `command` with its paths. They have no character that a shell would read, so they are
    one word in quotes and out of them.
    """
    return command.replace("{data}", f"{work_folder}/data").replace(
        "{output}", f"{work_folder}/output"
    )


class Commands:
    """Starts a command again and again, each time in a session of its own, with output to `log`."""

    def __init__(self, command: str, work_folder: str, log: int) -> None:
        self._words = ["sh", "-c", filled(command, work_folder)]
        self._environment = dict(os.environb)
        self._log = log
        self._pid = 0

    def start(self) -> int:
        """Start it, and return the id of its process and group."""
        self._pid = linux_calls.spawn_session(
            _SHELL,
            self._words,
            self._environment,
            log=self._log,
            default_signals=(*_RESET, *_IGNORED_BY_PYTHON),
        )
        return self._pid

    def has_ended(self, limit_s: float) -> bool:
        """Wait for its end, but no longer than this."""
        end = linux_calls.pidfd_open(self._pid)
        try:
            if _is_readable(end, limit_s):
                return True
        finally:
            os.close(end)
        # It may be waiting until the process of its daemon is gone.
        look = os.WEXITED | os.WNOHANG | os.WNOWAIT
        while (ended := os.waitid(os.P_ALL, 0, look)) and ended.si_pid != self._pid:
            os.waitpid(ended.si_pid, 0)
        return False

    def exit_code(self) -> int:
        """Wait for its end, once."""
        return os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])


class Forks:
    """Like `Commands`, for a function, which gets the output if it `is_check`.

    A process of its own does the forking, and nothing else: after a fork, each page that a process
    changes is copied first, which costs more than writing an image.
    """

    def __init__(
        self, function: Callable[..., Any], work_folder: str, log: int, *, is_check: bool
    ) -> None:
        orders, self._orders = os.pipe()
        self._replies, replies = os.pipe()
        self._pid = os.fork()
        if not self._pid:
            try:
                os.close(self._orders)
                os.close(self._replies)
                _enter((log, log))
                _fork_on_order(function, work_folder, (orders, replies), is_check=is_check)
            finally:
                os._exit(0)
        os.close(orders)
        os.close(replies)

    def start(self) -> int:
        """See `Commands`."""
        os.write(self._orders, b".")
        return self._reply()

    def has_ended(self, limit_s: float) -> bool:
        """See `Commands`."""
        return _is_readable(self._replies, limit_s)

    def exit_code(self) -> int:
        """See `Commands`."""
        return os.waitstatus_to_exitcode(self._reply())

    def close(self) -> None:
        """End the process that forks."""
        with suppress(OSError):
            os.kill(self._pid, signal.SIGKILL)
            os.waitpid(self._pid, 0)

    def _reply(self) -> int:
        if not (reply := os.read(self._replies, _NUMBER_BYTES)):
            raise ChildProcessError("the process that starts the function was killed")
        return int.from_bytes(reply)


def become(
    step: ProgramStep,
    work_folder: str,
    streams: tuple[int, int],
    environment: Mapping[str, str],
    first: Callable[[], None],
    *more: str,
) -> NoReturn:
    """Carry out a step in this forked child, after `first`. `streams` get its output and errors.
    A function gets `more` arguments after the folder.
    """
    try:
        _enter(streams)
        os.environ.update(environment)
        first()
        if not isinstance(step, str):
            _call(step, Path(work_folder, "data"), *more)
        for number in _IGNORED_BY_PYTHON:
            signal.signal(number, signal.SIG_DFL)
        os.execv(_SHELL, ["sh", "-c", filled(step, work_folder)])  # noqa: S606 - the user's command
    except OSError as error:
        sys.stderr.write(f"it cannot be started: {error}\n")
    finally:
        os._exit(1)


def _is_readable(descriptor: int, limit_s: float) -> bool:
    waiting = select.poll()
    waiting.register(descriptor, select.POLLIN)
    return bool(waiting.poll(limit_s * 1000))


def _enter(streams: tuple[int, int]) -> None:
    os.setsid()
    for number in _RESET:
        signal.signal(number, signal.SIG_DFL)
    for target, source in enumerate([os.open(os.devnull, os.O_RDONLY), *streams]):
        os.dup2(source, target)
    # The caller may have put other objects in their place, as pytest does.
    sys.stdout, sys.stderr = (open(n, "w", 1, "utf-8", closefd=False) for n in (1, 2))  # noqa: SIM115


def _fork_on_order(
    function: Callable[..., Any], work_folder: str, pipes: tuple[int, int], *, is_check: bool
) -> None:
    """Touch as little memory as possible, here and in the child: each page is copied first."""
    data = Path(work_folder, "data")
    os.fspath(data)  # it keeps its text
    adopt_orphans()
    gc.freeze()
    output = os.open(f"{work_folder}/output", os.O_RDONLY | os.O_CREAT, 0o600) if is_check else -1
    while os.read(pipes[0], 1):
        printed = os.pread(output, os.lseek(output, 0, os.SEEK_END), 0) if is_check else b""
        text = [printed.decode(errors="replace")] if is_check else []
        if not (pid := os.fork()):
            os.setpgid(0, 0)  # cheaper than a session
            _call(function, data, *text)
        os.write(pipes[1], pid.to_bytes(_NUMBER_BYTES))
        status = wait_for(pid)
        kill_children()
        os.write(pipes[1], status.to_bytes(_NUMBER_BYTES))


def _call(function: Callable[..., Any], *arguments: object) -> NoReturn:
    """Call a function of the user, and exit as a program would."""
    code = 1
    try:
        if function(*arguments) is False:
            sys.stderr.write("it has returned False\n")
        else:
            code = 0
    except SystemExit as leaving:
        code = leaving.code if isinstance(leaving.code, int) else int(leaving.code is not None)
        if not isinstance(leaving.code, int | None):
            sys.stderr.write(f"{leaving.code}\n")
    except BaseException as error:  # noqa: BLE001 - that is how a function fails
        frames = error.__traceback__.tb_next if error.__traceback__ else None
        if isinstance(error, AssertionError) and frames:
            _name_by_statement(error, traceback.extract_tb(frames)[-1].line)
        traceback.print_exception(type(error), error, frames)
    finally:
        try:
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(code)


def _name_by_statement(error: AssertionError, statement: str | None) -> None:
    """Let an assert without a message begin with its statement.

    pytest makes up a message of the values, which a replay without pytest would not give.
    """
    if statement and (not error.args or str(error).startswith("assert ")):
        error.args = (f"{statement}\n{textwrap.indent(str(error), '  ')}".rstrip(),)
