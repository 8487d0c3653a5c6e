"""Decides whether a thread that writes to a node's FUSE disk belongs to the program under test, or
to a *hook*: a setup command in the user's description of the system. Only the program is blamed for
data that it has not synced.

The program runs in a PID namespace below that of the harness. So do the commands of hooks, which
therefore get `HOOK_VARIABLE`.
"""

from __future__ import annotations

from functools import lru_cache
from pathlib import Path
from typing import Final

from reprise.cluster.worlds.disks.mounted.caller import read_of_memory

HOOK_VARIABLE: Final = "REPRISE_HOOK"
_THREADS_REMEMBERED: Final = 4096


@lru_cache(_THREADS_REMEMBERED)
def is_hook(thread: int) -> bool:
    """Return whether `thread`, which waits for the disk, belongs to a hook."""
    parent, depth = _parent_and_depth(thread)
    own_depth = _parent_and_depth("self")[1]
    if depth <= own_depth:
        return depth == own_depth
    # A command may clear the environment of its children, as sudo does.
    while depth > own_depth:
        if f"\0{HOOK_VARIABLE}=" in "\0" + read_of_memory(thread, "environ"):
            return True
        thread = parent
        parent, depth = _parent_and_depth(thread)
    return False


def _parent_and_depth(thread: int | str) -> tuple[int, int]:
    """Return the parent, and the number of PID namespaces that have `thread`; zeros: it is gone."""
    try:
        status = Path(f"/proc/{thread}/status").read_text(errors="replace")
    except OSError:
        return 0, 0
    fields = {name: words for name, *words in map(str.split, status.split("\n")[1:-1])}
    return int(fields["PPid:"][0]), len(fields["NSpid:"])
