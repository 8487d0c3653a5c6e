"""Runs a helper program or takes a file lock with a timeout, and tells the user what a long wait is
for.
"""

from __future__ import annotations

import fcntl
import os
import subprocess
import time
from collections.abc import Sequence
from typing import IO, Any

from reprise.cluster.long_waits import named_wait
from reprise.cluster.worlds.errors import WorldFailed

TOOL_S = 60.0
"""The limit for a tool that usually ends at once."""
_POLL_S = 0.02


def run_within(
    limit_s: float,
    what: str,
    command: Sequence[str | os.PathLike[str]],
    *,
    check: bool = False,
    **options: Any,
) -> subprocess.CompletedProcess[str]:
    """Run the program that does `what`, and capture its output as text.

    Raises WorldFailed at the limit. `check` and `options` are those of `subprocess.run`.
    """
    try:
        with named_wait(what):
            return subprocess.run(
                command,
                capture_output=True,
                errors="backslashreplace",
                timeout=limit_s,
                check=check,
                **{"stdin": subprocess.DEVNULL, **options},
            )
    except subprocess.TimeoutExpired:
        raise WorldFailed(f"{what} has not ended within {limit_s:g} s") from None


def lock_within(limit_s: float, what: str, file: int | IO[Any]) -> None:
    """Lock `file`, which guards `what`, for this process alone. Raises WorldFailed at the limit."""
    if _try_lock(file):
        return
    end_s = time.monotonic() + limit_s
    with named_wait(f"another run to unlock {what}"):
        while not _try_lock(file):
            if time.monotonic() > end_s:
                raise WorldFailed(
                    f"another run has locked {what} for {limit_s:g} s; "
                    "resume or end it (`lslocks` shows its process)"
                )
            time.sleep(_POLL_S)


def _try_lock(file: int | IO[Any]) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
