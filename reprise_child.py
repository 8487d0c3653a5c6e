"""Carry out a command of Reprise in a child process, for the pytest plug-in and for
``import reprise``.

The caller's side uses the standard library only, so the caller may have packages with the names of
ours.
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

_HERE = Path(__file__).resolve().parent
_IN_CHECKOUT = (_HERE / "reprise").is_file()
PROGRAM = str((_HERE if _IN_CHECKOUT else Path(sysconfig.get_path("scripts"))) / "reprise")
_CHILD = (_HERE if _IN_CHECKOUT else _HERE / "reprise" / "packages") / "commands/cli/child.py"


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
    project = [one for one in map(os.path.abspath, sys.path) if not one.startswith(known)]
    with tempfile.TemporaryDirectory(prefix="reprise-call-") as scratch:
        request, output, errors = (Path(scratch, name) for name in ("request", "out", "errors"))
        request.write_text(json.dumps([given, project], default=str))
        words = [sys.executable, "-P", str(_CHILD), command, str(request)]
        called = PROGRAM if Path(PROGRAM).exists() else "reprise"
        with output.open("wb") as out, errors.open("wb") as err:
            child = subprocess.Popen(
                words,
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=err,
                start_new_session=True,
                env={**os.environ, "REPRISE_CALLED_AS": called},
            )
        try:
            child.wait()
        finally:
            child.communicate()  # closes its standard input, and waits
        shown, said = (f"\n{file.read_text('utf-8', 'replace')}" for file in (output, errors))
    text, found, data = shown.rpartition('\n{"')
    if not found or child.returncode not in (0, 1, 2):
        reason = said.rpartition("\nreprise: ")[2] if "\nreprise: " in said else text or said
        return Answer(child.returncode or 255, reason.strip(), {})
    sys.stderr.writelines(f"{line}\n" for line in said.splitlines() if line.startswith("reprise: "))
    return Answer(child.returncode, text.strip(), json.loads('{"' + data.partition("\n")[0]))
