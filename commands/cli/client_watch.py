"""Report a client that crashes the process of a command.

The client of a system in Python runs inside Reprise. After a segmentation fault, or ``os._exit(0)``
which would read as a pass, only a parent can still say what happened. So the command goes on in a
child, and its first process becomes this module: it passes signals on, and waits.
"""

from __future__ import annotations

import atexit
import ctypes
import os
import signal
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NoReturn

_VARIABLE = "REPRISE_PROCESS_NOTE"
_ENDED = b"\nended\n"
_PASSED_ON = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT}
_INTERRUPTED = 130
"""The code of `commands.cli.ending`, which may exit before the note is complete."""
_SET_DEATH_SIGNAL = 1
_FROM_TERMINAL = 0x80
_may_fork: list[bool] = []


def allow_watching() -> None:
    """Declare that this process is a command, and not a program that has imported Reprise."""
    _may_fork.append(True)


def watch_client(system: str) -> None:
    """Go on in a child of a process that reports a crash of the client of `system`.

    Call it before anything is done: a process with threads starts the command again.
    """
    if not _may_fork or sys.platform != "linux":
        return
    from reprise.commands.campaign.run.process_note import writing_note

    _may_fork.clear()
    path = os.environ.pop(_VARIABLE, "") or _fork(system)
    noting = ExitStack()
    noting.enter_context(writing_note(path))
    noting.callback(_note_end, path)
    atexit.register(noting.close)


def _note_end(path: str) -> None:
    with suppress(OSError), Path(path).open("ab") as note:
        note.write(_ENDED)


def _fork(system: str) -> str:
    """Return the path of the note in the child; the parent does not return."""
    from reprise.cluster.python_path import IMPORT_FOLDER, hidden_python_path
    from reprise.cluster.worlds.linux import linux_calls  # this file also runs as a script
    from reprise.commands.campaign.run.sign_of_life import watch_silence
    from reprise.commands.campaign.run.worker_process import is_safe_to_fork

    note, parent = linux_calls.memfd_create("note", 0), os.getpid()
    path = f"/proc/{parent}/fd/{note}"
    has_threads = not is_safe_to_fork()
    for stream in filter(None, (sys.stdout, sys.stderr)):
        stream.flush()
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {*_PASSED_ON, signal.SIGCHLD})
    if child := os.fork():
        arguments = [
            sys.executable,
            "-P",
            __file__,
            str(child),
            str(note),
            system,
            str(IMPORT_FOLDER),
        ]
        with hidden_python_path():
            os.execv(sys.executable, arguments)  # noqa: S606 - this file
    os.close(note)
    ctypes.CDLL(None).prctl(_SET_DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)
    # A signal to the group must not come twice. At a terminal the child stays in the foreground,
    # where a debugger can read.
    if not os.isatty(0):
        os.setpgid(0, 0)
    signal.pthread_sigmask(signal.SIG_SETMASK, before)
    if has_threads:  # they are gone, and whatever waits for one would hang
        again = [sys.executable, *sys.orig_argv[1:]]
        with hidden_python_path():
            environment = {**os.environ, _VARIABLE: path}
            os.execve(sys.executable, again, environment)  # noqa: S606 - this command again
    watch_silence()
    return path


def _wait(child: int) -> int:
    """Pass signals on until `child` ends; return its exit code, negative for a signal."""
    while not (ended := os.waitpid(child, os.WNOHANG))[0]:
        got = signal.sigwaitinfo({*_PASSED_ON, signal.SIGCHLD})
        has_it = got.si_code == _FROM_TERMINAL and os.getpgid(child) == os.getpgrp()
        # A hangup reaches only the leader of a session.
        if got.si_signo != signal.SIGCHLD and (not has_it or got.si_signo == signal.SIGHUP):
            os.kill(child, got.si_signo)
    return os.waitstatus_to_exitcode(ended[1])


def _watch(child: int, note: int, system: str) -> NoReturn:
    code = _wait(child)
    with open(note, "rb") as file:
        if file.read().endswith(_ENDED) or -code in _PASSED_ON or code == _INTERRUPTED:
            sys.exit(code if code >= 0 else 128 - code)
        from reprise.commands.campaign.run.process_note import ProcessNote
        from reprise.commands.cli.exit_codes import Exit
        from reprise.harness.errors import UserMistake

        error = ProcessNote(file).crash(system, code)
    sys.stderr.write(f"reprise: {error}\n")
    sys.exit(Exit.MISTAKE if isinstance(error, UserMistake) else Exit.INTERNAL)


if __name__ == "__main__":
    sys.path.append(sys.argv[4])
    _watch(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3])
