"""Start and stop the child processes of a nightly run, in which the entries of its plan are carried
out. The last functions run in the child, at its start.

Each leads a session, so that Ctrl-C reaches only the night, which then stops the child. It exits
when the night does, even if that was killed.
"""

from __future__ import annotations

import multiprocessing
import os
import pickle
import signal
import sys
import tempfile
import threading
from collections.abc import Callable
from multiprocessing import resource_tracker
from pathlib import Path
from typing import Any, Final

from reprise.cluster.python_path import restore_python_path
from reprise.commands.campaign.run.isolation import ensure_isolation
from reprise.commands.campaign.run.worker_process import end_with_parent

SEARCH_GRACE_S: Final = 120.0
"""Time that a search gets after its budget to store the runs it found."""
ENDING_GRACE_S: Final = 30.0
"""Time that an entry gets to clean up after it was asked to stop."""


def succeeds_in_process(call: Callable[[], None], limit_s: float) -> bool:
    """Make `call` in a child process; return whether that exits with 0. Stop it at `limit_s`."""
    process = multiprocessing.get_context("spawn").Process(target=call)
    try:
        start_process(process)
        process.join(limit_s)
    finally:
        stop_process(process)
    return process.exitcode == 0


def start_process(process: Any) -> None:
    """Start the process with SIGINT blocked. Ctrl-C during its imports would print a traceback."""
    resource_tracker.ensure_running()  # its first start would unblock the signal
    before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    try:
        process.start()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def stop_process(process: Any, cleanup_s: float = ENDING_GRACE_S) -> None:
    """Interrupt the process if it still runs, then kill it. Ctrl-C does not reach it: it leads its
    own session.
    """
    if process.is_alive():
        os.kill(process.pid, signal.SIGINT)
        process.join(cleanup_s)
    if process.is_alive():
        process.kill()
        process.join()


def lead_session(log: Path) -> None:
    """Lead a session of its own, exit with the parent, and write output to `log`."""
    if os.getsid(0) != os.getpid():  # it does after `restart_as_root`
        os.setsid()
    signal.signal(signal.SIGINT, signal.default_int_handler)
    end_with_parent()
    file = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    os.dup2(file, sys.stdout.fileno())
    os.dup2(file, sys.stderr.fileno())
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])  # the night has held it back


def restart_as_root(call: Callable[[], None]) -> None:
    """Without root, replace this process by one that makes `call` in a user namespace.

    The night itself stays outside: it needs the machine's network for its webhook and for hosts.
    """
    parent = multiprocessing.parent_process()
    if os.geteuid() == 0 or parent is None:
        return
    with tempfile.TemporaryFile() as file:
        pickle.dump(call, file)
        file.seek(0)
        descriptors = file.fileno(), parent.sentinel
        for descriptor in descriptors:
            os.set_inheritable(descriptor, True)
        ensure_isolation(["-P", "-c", f"from {__name__} import _resume; _resume{descriptors}"])


def _resume(call_descriptor: int, parent_descriptor: int) -> None:
    """Go on after `restart_as_root`. The second descriptor ends when the parent does."""

    def exit_after_parent() -> None:
        os.read(parent_descriptor, 1)
        os._exit(1)

    restore_python_path()
    threading.Thread(target=exit_after_parent, daemon=True).start()
    with os.fdopen(call_descriptor, "rb") as file:
        call = pickle.load(file)  # noqa: S301 - written by this process
    call()
