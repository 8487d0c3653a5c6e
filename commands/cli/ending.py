"""Let the process of an interrupted command exit, whatever its threads are doing."""

from __future__ import annotations

import os
import sys
import threading
from contextlib import suppress

from reprise.commands.cli.exit_codes import Exit

_EXIT_S = 1.5


def exit_at_once() -> None:
    """Exit, although the main thread is stuck. Nodes and disks end with this process."""
    with suppress(OSError):
        os.write(
            2,
            b"reprise: interrupted; a call of the system or its client does not return; "
            b"a guard process or the next run removes what is left\n",
        )
    os._exit(Exit.INTERRUPTED)


def exit_in_time(code: int) -> int:
    """Return `code`. After Ctrl-C, limit Python's wait for threads, such as those of a client."""
    if code == Exit.INTERRUPTED:
        for stream in filter(None, (sys.stdout, sys.stderr)):
            with suppress(OSError, ValueError):  # it is closed
                stream.flush()
        timer = threading.Timer(_EXIT_S, os._exit, (code,))
        timer.daemon = True
        timer.start()
    return code
