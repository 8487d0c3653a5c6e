"""The folders of the guards of a plan, ``STORE/guards/<plan>/<start time>``, and their removal."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

from reprise.commands.campaign.nightly.own_files import written_s
from reprise.commands.campaign.run.swept_folder import locked_folder, remove_tree
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.harness.records.project import COPIES


@contextmanager
def new_guard_folder(store: Path, plan: str) -> Iterator[Path]:
    """Yield the folder for a guard. While the block lasts, `prune_guards` leaves it alone."""
    folder = store.absolute() / "guards" / plan / start_time_now()
    folder.mkdir(parents=True)
    with locked_folder(folder):
        yield folder


def drop_programs(folder: Path) -> None:
    """Remove the copies of the program from the runs of a guard that has passed.

    Each change has another program, and a pass names no run to replay.
    """
    for parent, folders, files in os.walk(folder):
        if "project.json" in files:
            remove_tree(Path(parent, COPIES))
            folders[:] = {*folders} - {COPIES, "nodes"}


def prune_guards(store: Path, plan: str, keep_s: float, now_s: float) -> int:
    """Delete the guards that began more than `keep_s` seconds ago, and return their number.

    One stays if somebody has written to it since its end, as ``shrink`` and ``replay`` do.
    """
    deleted = 0
    for folder in sorted((store / "guards" / plan).glob("*/")):
        # The user may have given it a name, it may be running, or another process may delete it.
        with suppress(ValueError, OSError):
            began = datetime.strptime(folder.name, "%Y%m%dT%H%M%S.%fZ").replace(tzinfo=UTC)
            if now_s - began.timestamp() > keep_s and not folder.is_symlink():
                with locked_folder(folder):
                    if not _was_used(folder):
                        remove_tree(folder)
                        deleted += 1
    return deleted


def _was_used(folder: Path) -> bool:
    """A guard writes its results last, and one that was killed has none."""
    results = folder / "results.json"
    return results.exists() and written_s(folder) > written_s(results)
