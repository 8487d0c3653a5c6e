"""Carry out a command of Reprise in a child process, for the pytest plug-in and for
``import reprise``.

The caller's side uses the standard library only, so the caller may have packages with the names of
ours.
"""

import functools
import json
import os
import runpy
import subprocess
import sys
import sysconfig
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

_HERE = Path(__file__).resolve().parent
_IN_CHECKOUT = (_HERE / "reprise").is_file()
PROGRAM = str((_HERE if _IN_CHECKOUT else Path(sysconfig.get_path("scripts"))) / "reprise")
_CHILD = (_HERE if _IN_CHECKOUT else _HERE / "reprise" / "packages") / "commands/cli/child.py"
_PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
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
    project = [one for one in map(os.path.abspath, sys.path) if not one.startswith(known)]
    with tempfile.TemporaryDirectory(prefix="reprise-call-") as scratch:
        request, output, errors = (Path(scratch, name) for name in ("request", "out", "errors"))
        request.write_text(json.dumps([given, project], default=str))
        words = [sys.executable, "-P", str(_CHILD), command, str(request)]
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
    """Put our packages in the place of the caller's, which its functions get back."""
    os.setsid()
    os.environ["REPRISE_CALLED_AS"] = _CALLED
    sys.stdout, sys.stderr = (open(n, "w", 1, "utf-8", closefd=False) for n in (1, 2))  # noqa: SIM115
    path, theirs = [*sys.path], {name: sys.modules[name] for name in _loaded()}
    ours = f"{_CHILD.parents[2]}/"
    if not all(str(getattr(one, "__file__", "")).startswith(ours) for one in theirs.values()):
        _load({})

    def enter() -> None:
        sys.path[:] = path
        _load(theirs)

    steps = {name: functools.partial(one) for name, one in given.items() if callable(one)}
    for step in steps.values():
        vars(step)["enter"] = enter
    code: int = runpy.run_path(str(_CHILD))["explore"]({**given, **steps})
    with suppress(OSError):
        sys.stdout.flush()
    return code


def _loaded() -> list[str]:
    return [name for name in sys.modules if name.partition(".")[0] in _PACKAGES]


def _load(modules: dict[str, Any]) -> None:
    """Let `modules` be all that is loaded under the names of our packages."""
    for name in _loaded():
        del sys.modules[name]
    sys.modules.update(modules)


def _answer(exit_code: int, output: bytes, errors: bytes) -> Answer:
    shown, said = (f"\n{printed.decode(errors='replace')}" for printed in (output, errors))
    text, found, data = shown.rpartition('\n{"')
    if not found or exit_code not in (0, 1, 2):
        reason = said.rpartition("\nreprise: ")[2] if "\nreprise: " in said else text or said
        return Answer(exit_code or 255, reason.strip(), {})
    sys.stderr.writelines(f"{line}\n" for line in said.splitlines() if line.startswith("reprise: "))
    return Answer(exit_code, text.strip(), json.loads('{"' + data.partition("\n")[0]))
