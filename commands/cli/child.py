"""The process that `reprise_child.call` starts, as a script: ``child.py COMMAND REQUEST``.

`reprise_child.explore` forks instead, and calls `explore`.
"""

import os
import signal
import sys
import threading
from pathlib import Path
from typing import Any


def _interrupt_when_input_ends() -> None:
    os.read(0, 1)
    os.kill(os.getpid(), signal.SIGINT)


def _begin() -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    threading.Thread(target=_interrupt_when_input_ends, daemon=True).start()
    # Before packages of the same names that the caller may have installed.
    sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
    from cluster.python_path import restore_python_path
    from commands.cli.fitting import keep_whole_paths

    restore_python_path()
    keep_whole_paths()


def explore(given: dict[str, Any]) -> int:
    """Run ``explore`` with the arguments of `reprise.explore`, and return its exit code."""
    _begin()
    from commands.cli.error_handling import run_command
    from commands.cli.explore import OF_A_PROGRAM
    from harness.errors import UserMistake

    def values() -> dict[str, Any]:
        named = {"budget_s": given.pop("budget", None)}
        named["option"] = [("names", given.pop("names", "ext4"))]
        if not isinstance(zeros := given.pop("zeros", True), bool):
            raise UserMistake(f"zeros: give True or False, not {zeros!r}")
        named["no_zeros"] = not zeros
        if isinstance(given.get("exempt"), str | Path):
            given["exempt"] = [given["exempt"]]
        for name in given.keys() - {*OF_A_PROGRAM, "store"}:
            raise UserMistake(f"explore has no argument {name!r}")
        # Click calls a value that is a function, and takes its result.
        wrapped = {name: lambda one=one: one for name, one in given.items() if one is not None}
        return {"explore": {**wrapped, **named}}

    return run_command(["explore", "--json"], values)


def _main(name: str, request: str) -> int:
    _begin()
    from commands.cli.call_arguments import command_values
    from commands.cli.client_watch import allow_watching
    from commands.cli.ending import exit_in_time
    from commands.cli.error_handling import run_command

    allow_watching()
    return exit_in_time(run_command([name], lambda: {name: command_values(name, Path(request))}))


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
