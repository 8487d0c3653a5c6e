"""The process that `reprise_child.call` starts, as a script: ``child.py COMMAND REQUEST``."""

import os
import signal
import sys
import threading
from pathlib import Path


def _interrupt_when_input_ends() -> None:
    os.read(0, 1)
    os.kill(os.getpid(), signal.SIGINT)


def _main(name: str, request: str) -> int:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    threading.Thread(target=_interrupt_when_input_ends, daemon=True).start()
    # Before packages of the same names that the caller may have installed.
    sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
    from commands.cli.call_arguments import command_values
    from commands.cli.client_watch import allow_watching
    from commands.cli.error_handling import run_command

    allow_watching()
    return run_command([name], lambda: {name: command_values(name, Path(request))})


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
