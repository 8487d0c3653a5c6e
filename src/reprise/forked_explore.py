"""Explore the crash states of Python functions in a fork of the caller's process.

Other commands run in a new process (`reprise.child_process`). Only a fork has the caller's
functions, and the libraries that it has loaded.
"""

import os
import sys
import tempfile
from contextlib import suppress
from typing import Any

from reprise.child_process import CALLED, Answer, answer_of


def explore(given: dict[str, Any]) -> Answer:
    """Run ``explore`` with the arguments of `reprise.explore`."""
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
        return answer_of(os.waitstatus_to_exitcode(status), *printed)


def _explore_here(given: dict[str, Any]) -> int:
    """Do the work of `explore` in the fork, and return its exit code."""
    from reprise.commands.cli import child  # noqa: PLC0415 - the caller's process needs none of it

    os.setsid()
    os.environ["REPRISE_CALLED_AS"] = CALLED
    sys.stdout, sys.stderr = (open(n, "w", 1, "utf-8", closefd=False) for n in (1, 2))  # noqa: SIM115
    code = child.explore(given)
    with suppress(OSError):
        sys.stdout.flush()
    return code
