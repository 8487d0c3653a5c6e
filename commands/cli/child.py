"""The entry point of the child process in which the Python API (``reprise.run`` and others) carries
out a command, because a run enters namespaces and handles signals. `reprise.child_process.call`
starts it as a script: ``child.py IMPORT_FOLDER COMMAND REQUEST``.

`reprise.forked_explore` forks instead, and calls `explore`.

The user's files can import in the child whatever the caller, such as pytest, can import.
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
    from reprise.cluster.python_path import restore_python_path
    from reprise.commands.cli.fitting import keep_whole_paths

    restore_python_path()
    keep_whole_paths()


def explore(given: dict[str, Any]) -> int:
    """Run ``explore`` with the arguments of `reprise.explore`, and return its exit code."""
    _begin()
    from reprise.commands.cli.error_handling import run_command
    from reprise.commands.cli.explore import OF_A_PROGRAM
    from reprise.harness.errors import UserMistake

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
        wrapped = {
            name: lambda value=value: value for name, value in given.items() if value is not None
        }
        return {"explore": {**wrapped, **named}}

    return run_command(["explore", "--json"], values)


def _main(import_folder: str, name: str, request: str) -> int:
    sys.path.append(import_folder)  # the caller may have put Reprise on its path itself
    _begin()
    from reprise.commands.cli.call_arguments import command_values
    from reprise.commands.cli.client_watch import allow_watching
    from reprise.commands.cli.ending import exit_in_time
    from reprise.commands.cli.error_handling import run_command

    allow_watching()
    return exit_in_time(run_command([name], lambda: {name: command_values(name, Path(request))}))


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
