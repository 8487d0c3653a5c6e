"""Records what the `install` command of a system under test adds to a remote host, so that the run
removes it at its end.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from reprise.cluster.worlds.linux.programs import LocalRunner, missing_programs
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.system.programs import search_path


@contextmanager
def undoing_installation(changes: ChangeLog) -> Iterator[None]:
    """Note the packages of Debian and the programs that are new after the block in `changes`.

    They are noted only afterwards: a list of what was there before would let a later repair remove
    what the user has installed since.
    """
    programs, packages = _programs(), _packages()
    try:
        yield
    finally:
        for program in sorted(_programs() - programs):
            changes.open(HostChange("file", str(program)))
        if added := sorted(_packages() - packages):  # undone first, with the files that they own
            changes.open(HostChange("packages", " ".join(added)))


def _programs() -> set[Path]:
    folders = [Path(name).resolve() for name in search_path().split(os.pathsep) if name]
    return {file for folder in folders for file in folder.glob("*") if not file.is_dir()}


def _packages() -> set[str]:
    if missing_programs(["dpkg-query"]):
        return set()
    rows = LocalRunner()(["dpkg-query", "--show", "-f", "${db:Status-Status} ${binary:Package}\\n"])
    states = (row.split() for row in rows.splitlines())
    return {name for state, name in states if state not in ("not-installed", "config-files")}
