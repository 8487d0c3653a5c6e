"""Tells from ``/proc`` whether a thread or a process is on its way out. The kernel may need a while
from the call of ``exit``, or from a SIGKILL, until a parent hears of the end.
"""

import signal
from pathlib import Path

_EXITING = 4
"""PF_EXITING, among the flags of a thread."""


def is_killed(thread: int) -> bool:
    """Return whether SIGKILL is pending for `thread`; False if it cannot be seen."""
    try:
        status = Path(f"/proc/{thread}/status").read_text(encoding="ascii", errors="replace")
    except OSError:
        return False
    pending = status.partition("\nSigPnd:")[2].split()[0]
    return bool(int(pending, 16) >> (signal.SIGKILL - 1) & 1)


def is_over(thread: int) -> bool:
    """Return whether `thread` has ended, or is being killed."""
    try:
        status = Path(f"/proc/{thread}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return True
    return status[0] in b"ZX" or bool(int(status[6]) & _EXITING) or is_killed(thread)


def is_process_over(pid: int) -> bool:
    """Return whether every thread of a process `is_over`. Its first one may end alone."""
    try:
        return all(is_over(int(thread.name)) for thread in Path(f"/proc/{pid}/task").iterdir())
    except OSError:
        return True
