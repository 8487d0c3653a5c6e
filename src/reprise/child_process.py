"""Carry out a command of Reprise in a child process, for the pytest plug-in and the Python API.

A run enters Linux namespaces and handles signals, which must not happen to the caller's process.
"""

import json
import os
import subprocess
import sys
import sysconfig
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from reprise.cluster.python_path import IMPORT_FOLDER, IN_CHECKOUT, ROOT

PROGRAM = str((ROOT if IN_CHECKOUT else Path(sysconfig.get_path("scripts"))) / "reprise")
_CHILD = ROOT / "commands/cli/child.py"
CALLED = PROGRAM if Path(PROGRAM).exists() else "reprise"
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
        arguments = [sys.executable, "-P", str(_CHILD), str(IMPORT_FOLDER), command, str(request)]
        with output.open("wb") as out, errors.open("wb") as err:
            child = subprocess.Popen(
                arguments,
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=err,
                start_new_session=True,
                env={**os.environ, "REPRISE_CALLED_AS": CALLED},
            )
        try:
            child.wait()
        finally:
            child.communicate()  # closes its standard input, and waits
        return answer_of(child.returncode, output.read_bytes(), errors.read_bytes())


def answer_of(exit_code: int, output: bytes, errors: bytes) -> Answer:
    """Return the answer of a command from its exit code and its two streams of output."""
    stdout, stderr = (f"\n{printed.decode(errors='replace')}" for printed in (output, errors))
    text, found, data = stdout.rpartition('\n{"')
    if not found or exit_code not in (0, 1, 2):
        reason = stderr.rpartition("\nreprise: ")[2] if "\nreprise: " in stderr else text or stderr
        return Answer(exit_code or 255, reason.strip(), {})
    sys.stderr.writelines(
        f"{line}\n" for line in stderr.splitlines() if line.startswith("reprise: ")
    )
    return Answer(exit_code, text.strip(), json.loads('{"' + data.partition("\n")[0]))
