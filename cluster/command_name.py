"""The command by which users call Reprise, such as ``./reprise``, for the commands that it suggests
in output, errors and stored runs.

Stored commands begin with `REPRISE`, however the program was called, so that equal runs have equal
results; see `stored_command` for the exception. What is printed begins with `CALLED`, and works in
the folder where the user is.
"""

import os
import re
import shlex
import shutil
import sys
import sysconfig
from pathlib import Path

_SCRIPT = Path(__file__).parents[1] / "reprise"

REPRISE = "./reprise" if _SCRIPT.is_file() else "reprise"
"""The script in a checkout, or the installed program."""

CONTROL_COMMAND = "REPRISE_CONTROL"
"""The variable that has, in the control container, the words that start it from outside."""
IN_CONTROL_CONTAINER = CONTROL_COMMAND in os.environ
CONTROL_MANUAL = "REPRISE_CONTROL_MANUAL"
"""The variable that has, in the control container, the folder in which ``docs`` is outside."""
MANUAL_OUTSIDE = os.environ.get(CONTROL_MANUAL)

_WORD = r"""(?:[^\s'"]|'[^']*'|"'")+"""
_CONTROL = rf"(?:{_WORD} control|docker[ -]compose run --rm chaos)"
_PROGRAM = re.compile(rf"^(?:{_CONTROL}(?: --\w+ {_WORD})*|(?:\./)?reprise)(?= )")


def _for_importers() -> str:
    """Return the program that belongs to ``import reprise``, which PATH may lack."""
    if _SCRIPT.is_file():
        return REPRISE if os.path.realpath(REPRISE) == str(_SCRIPT.resolve()) else str(_SCRIPT)
    installed = Path(sysconfig.get_path("scripts"), "reprise")
    return str(installed) if installed.is_file() else REPRISE


def _called() -> str:
    """Return the program as it was called. The script says so in the environment."""
    installed = sys.argv[0] if Path(sys.argv[0]).name == "reprise" else _for_importers()
    typed = os.environ.get("REPRISE_CALLED_AS", installed)
    return "reprise" if typed == shutil.which("reprise") else shlex.quote(typed)


CALLED = os.environ.get(CONTROL_COMMAND) or _called()
_WHOLE_PATH = (
    shlex.quote(str(Path(*shlex.split(CALLED)).absolute()))
    if "/" in CALLED and not IN_CONTROL_CONTAINER
    else CALLED
)


def stored_command(*arguments: str) -> str:
    """Return the command to store. What ran in the control container needs it again."""
    return f"{CALLED if IN_CONTROL_CONTAINER else REPRISE} {shlex.join(arguments)}"


def as_called(command: str) -> str:
    """Return a stored command as it works in this terminal."""
    return _PROGRAM.sub(lambda _: CALLED, command)


def for_any_folder(command: str) -> str:
    """Return a command of `as_called` for a page, whose reader may be in any folder."""
    is_ours = command.startswith(f"{CALLED} ")
    return _WHOLE_PATH + command.removeprefix(CALLED) if is_ours else command
