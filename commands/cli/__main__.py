"""Start the command line: ``./reprise`` runs this file, child processes run ``python -m
commands.cli``.
"""

from __future__ import annotations

import signal
import sys
from pathlib import Path

try:
    # SIGTERM and SIGHUP act like Ctrl-C, so that nodes and workers are stopped. An ignored signal
    # (nohup) stays ignored.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)

    if not __package__:
        sys.path.append(str(Path(__file__).resolve().parents[2]))
    from commands.cli import main
except KeyboardInterrupt:
    # `main`, which would print "interrupted", is not imported yet.
    sys.exit(130)
except ImportError as error:
    # Exit code 1 would say that a run was invalid.
    in_checkout = (Path(__file__).parents[2] / "reprise").is_file()
    remedy = "delete .venv and start again" if in_checkout else "install Reprise again"
    sys.stderr.write(f"reprise: {error}; the environment is damaged: {remedy}\n")
    sys.exit(254)

if __name__ == "__main__":  # child processes import this file under another name
    sys.exit(main())
