"""Carry out a command of Reprise in a child process, for the pytest plug-in and the Python API.

A run enters Linux namespaces and handles signals, which must not happen to the caller's process.
"""

import json
import os
import subprocess
import sys
import sysconfig
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from reprise.cluster.python_path import IMPORT_FOLDER, IN_CHECKOUT, ROOT

PROGRAM = str((ROOT if IN_CHECKOUT else Path(sysconfig.get_path("scripts"))) / "reprise")
_CHILD = ROOT / "commands/cli/child.py"
_CALLED = PROGRAM if Path(PROGRAM).exists() else "reprise"
USUAL_SEED = "usual_seed"
"""An argument of `call`: the seed if no other is given, or the first of many."""


@dataclass(frozen=True)
class Answer:
    """What a command printed as `text` and with ``--json``; after an error, its line and
    no `data`.
    """

    exit_code: int
    text: str
    data: dict[str, Any]

    def __bool__(self) -> bool:
        return self.exit_code == 0


def call(command: str, given: dict[str, Any]) -> Answer:
    """Run `command` with the arguments of the function of its name. An exception in the caller, or
    its end, interrupts the child once, which then undoes its faults.
    """
    known = (f"{sys.prefix}/lib", f"{sys.base_prefix}/lib")
    project = [folder for folder in map(os.path.abspath, sys.path) if not folder.startswith(known)]
    with tempfile.TemporaryDirectory(prefix="reprise-call-") as scratch:
        request, output, errors = (Path(scratch, name) for name in ("request", "out", "errors"))
        request.write_text(json.dumps([given, project], default=str))
        words = [sys.executable, "-P", str(_CHILD), str(IMPORT_FOLDER), command, str(request)]
        with output.open("wb") as out, errors.open("wb") as err:
            child = subprocess.Popen(
                words,
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=err,
                start_new_session=True,
                env={**os.environ, "REPRISE_CALLED_AS": _CALLED},
            )
        try:
            child.wait()
        finally:
            child.communicate()  # closes its standard input, and waits
        return _answer(child.returncode, output.read_bytes(), errors.read_bytes())


def explore(given: dict[str, Any]) -> Answer:
    """Like `call` for ``explore``, but in a fork of this process: its functions and the libraries
    that it has loaded are there.
    """
    with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
        standard_input, alive = os.pipe()
        if not (pid := os.fork()):
            code = 255
            try:
                os.close(alive)
                for number, file in enumerate([standard_input, output.fileno(), errors.fileno()]):
                    os.dup2(file, number)
                code = _explore_here(given)
            finally:
                os._exit(code)
        os.close(standard_input)
        try:
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        finally:
            os.close(alive)
            status = os.waitpid(pid, 0)[1]
        printed = (os.pread(file.fileno(), file.seek(0, 2), 0) for file in (output, errors))
        return _answer(os.waitstatus_to_exitcode(status), *printed)


def _explore_here(given: dict[str, Any]) -> int:
    """Do the work of `explore` in the fork, and return its exit code."""
    from reprise.commands.cli import child  # noqa: PLC0415 - the caller's process needs none of it

    os.setsid()
    os.environ["REPRISE_CALLED_AS"] = _CALLED
    sys.stdout, sys.stderr = (open(n, "w", 1, "utf-8", closefd=False) for n in (1, 2))  # noqa: SIM115
    code = child.explore(given)
    with suppress(OSError):
        sys.stdout.flush()
    return code


def _answer(exit_code: int, output: bytes, errors: bytes) -> Answer:
    shown, said = (f"\n{printed.decode(errors='replace')}" for printed in (output, errors))
    text, found, data = shown.rpartition('\n{"')
    if not found or exit_code not in (0, 1, 2):
        reason = said.rpartition("\nreprise: ")[2] if "\nreprise: " in said else text or said
        return Answer(exit_code or 255, reason.strip(), {})
    sys.stderr.writelines(f"{line}\n" for line in said.splitlines() if line.startswith("reprise: "))
    return Answer(exit_code, text.strip(), json.loads('{"' + data.partition("\n")[0]))
