"""Start the command line: ``./reprise`` runs this file, child processes run ``python -m
reprise.commands.cli``.
"""

from __future__ import annotations

import _thread
import gc
import os
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path


def _interrupt(number: int, _frame: object) -> None:
    """Raise KeyboardInterrupt; the first time from the event loop, if one runs: a client's library
    may catch whatever is raised inside it. The signal is repeated if the loop is blocked or ends
    before that.
    """
    signal.signal(number, signal.default_int_handler)
    with suppress(KeyError, AttributeError, RuntimeError):
        loop = sys.modules["asyncio"].get_running_loop()
        again = sys.modules["threading"].Timer(1, os.kill, (os.getpid(), number))
        again.daemon = True
        again.start()
        loop.call_soon_threadsafe(again.cancel)
        loop.call_soon_threadsafe(signal.default_int_handler, number, None)
        return
    raise KeyboardInterrupt


# A run in real time handles such signals itself (`cluster.worlds.real_time.interrupts`).
_interrupt.acts_like_ctrl_c = True  # type: ignore[attr-defined]


def _repeat_interrupt(dropped: sys.UnraisableHookArgs) -> None:
    """Python drops a KeyboardInterrupt that falls into a finalizer, and each import has one."""

    def again(thread: int) -> None:
        time.sleep(0.01)  # until this hook has returned
        is_ignored = signal.getsignal(signal.SIGINT) is signal.SIG_IGN
        signal.pthread_kill(thread, signal.SIGTERM if is_ignored else signal.SIGINT)

    if dropped.exc_type is KeyboardInterrupt:
        _thread.start_new_thread(again, (_thread.get_ident(),))
    else:
        sys.__unraisablehook__(dropped)


# Most objects are those of modules and histories, which stay. By default Python would look through
# them for a fifth of the time of a short command.
gc.set_threshold(20_000)

try:
    sys.unraisablehook = _repeat_interrupt
    # SIGTERM and SIGHUP act like Ctrl-C, so that nodes and workers are stopped. An ignored signal
    # (nohup) stays ignored.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _interrupt)

    if not __package__:  # started by its path, perhaps by a Python that has another Reprise
        sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "src"))
    from reprise.cluster.long_waits import LAST_RESORTS
    from reprise.cluster.python_path import restore_python_path
    from reprise.commands.cli import main as run_command_line
    from reprise.commands.cli.client_watch import allow_watching
    from reprise.commands.cli.ending import exit_at_once, exit_in_time
except KeyboardInterrupt:
    # `main`, which would print "interrupted", is not imported yet.
    sys.exit(130)
except ImportError as error:
    # Exit code 1 would say that a run was invalid.
    in_checkout = (Path(__file__).parents[2] / "reprise").is_file()
    remedy = "delete .venv and start again" if in_checkout else "install Reprise again"
    sys.stderr.write(f"reprise: {error}; the environment is damaged: {remedy}\n")
    sys.exit(254)

restore_python_path()
allow_watching()
LAST_RESORTS.append(exit_at_once)


def main() -> int:
    """Run the command of this process, which must then exit with the result."""
    code = run_command_line()
    gc.freeze()  # or the exit would look through them several times
    return exit_in_time(code)


if __name__ == "__main__":  # child processes import this file under another name
    sys.exit(main())
