"""Collects the paths of the files that the programs of one run have opened, so that the stored run
knows which of the user's files it depends on.

The hosts append the paths to one file in memory; `cluster.worlds.linux.open_watch` finds them.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from reprise.cluster.worlds.linux.linux_calls import memfd_create
from reprise.cluster.worlds.linux.open_watch import INCOMPLETE
from reprise.cluster.worlds.system.programs import report_usage

SWITCH: Final = "REPRISE_NO_WATCH"


class OpenedFiles:
    """Hosts append to `file`, unless that is empty. `close` reads the `paths` from it."""

    def __init__(self, *, can_watch: bool = True) -> None:
        self.file = ""
        self.paths: list[str] = []
        self.is_complete = False
        if can_watch:
            self._memory = memfd_create("opened")  # a run that is killed leaves no file
            self.file = f"{Path('/proc/self').resolve()}/fd/{self._memory}"

    def close(self) -> None:
        """Call it once, when all programs have ended."""
        if not self.file:
            return
        with os.fdopen(self._memory, "rb") as memory:
            noted = set(memory.read().split(b"\0"))
        self.paths = sorted(os.fsdecode(path) for path in noted if path.startswith(b"/"))
        self.is_complete = bool(self.paths) and INCOMPLETE not in noted
        report_usage((), self.paths)
