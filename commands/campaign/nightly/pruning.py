"""Delete the nights that are older than ``keep`` in the plan, with their runs, so that a store
stops growing.

These runs stay: the reproducer of each cause, the newest runs of each cause that is not fixed, and
all that a remaining night shows. So does whatever the night has not stored itself, see `own_files`.
An old night's folder keeps its list while one of its runs stays.

The memory is first copied beside the nights, because it can no longer be derived from them alone.
Each step may be repeated, so the next night finishes what a kill has cut short.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from math import inf
from pathlib import Path
from typing import Final

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.worlds.file_tree import is_folder
from reprise.commands.campaign.nightly.own_files import (
    OWN_FILES,
    OwnFiles,
    cause_key,
    names_hash,
    own_files,
)
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_causes import CauseMemory
from reprise.harness.records.night_folder import START_FORMAT, NightFolder, nights_of
from reprise.harness.records.night_memory import (
    checkpoint_of_nights,
    read_memory,
    reproducer_folders,
)
from reprise.harness.records.run_names import name_in_store
from reprise.harness.store import RunFolder, Store
from reprise.reports.index_page import write_index

NEWEST_RUNS: Final = 2
"""So many runs of a cause stay beside its reproducer, however old they are."""


class Pruned(msgspec.Struct, frozen=True):
    """How many `nights` and `runs` were deleted, and how many old runs are `kept`."""

    nights: int
    runs: int
    kept: int


def prune(tonight: NightFolder, keep_s: float, now_s: float) -> Pruned:
    """Delete the nights of a plan that began more than `keep_s` seconds ago, except for `tonight`,
    which has just ended.
    """
    store, name = tonight.store, tonight.path.parent.name
    nights = nights_of(store, name)
    remaining = [tonight, *(night for night in nights if now_s - _began_s(night) <= keep_s)]
    listed = (file.parent for file in tonight.path.parent.glob(f"*/{OWN_FILES}"))
    folders = {*listed, *(night.path for night in nights)} - {tonight.path}
    own = {folder: own_files(NightFolder(folder)) for folder in sorted(folders)}
    own[tonight.path] = own_files(tonight, is_tonight=True)
    old = [*map(NightFolder, sorted(folders - {night.path for night in remaining}))]
    if not old:
        return Pruned(0, 0, 0)

    memory = read_memory(store, name)
    write_atomically(checkpoint_of_nights(store, name), msgspec.json.encode(memory))
    needed = _needed_runs(memory, own.values(), remaining)
    emptied = deleted = kept = 0
    for night in old:
        emptied += night.journal.exists()
        runs = [run for run in own[night.path].runs if (store / run).exists()]
        unneeded = {run: own[night.path].runs[run] for run in runs if run not in needed}
        _empty_folder(night, own[night.path])
        gone = _remove_unchanged(store, unneeded, Store(store))
        deleted, kept = deleted + gone, kept + len(runs) - gone
        if needed.isdisjoint(runs):
            (night.path / OWN_FILES).unlink()
            with suppress(OSError):  # it has files of the user
                night.path.rmdir()
    if (emptied or deleted) and (store / "index.html").exists():
        with suppress(UserMistake):  # the page is the user's
            write_index(Store(store))
    return Pruned(emptied, deleted, kept)


def _began_s(night: NightFolder) -> float:
    """A night that the user has given a name never gets old."""
    try:
        return datetime.strptime(night.path.name, START_FORMAT).replace(tzinfo=UTC).timestamp()
    except ValueError:
        return inf


def _needed_runs(
    memory: CauseMemory, lists: Iterable[OwnFiles], remaining: Iterable[NightFolder]
) -> set[str]:
    """Return the runs that stay. The `lists` are those of all nights, the oldest first."""
    runs_by_cause = defaultdict(list)
    for own in lists:
        for run, causes in own.causes.items():
            for cause in {*causes}:
                runs_by_cause[cause].append(run)
    needed = {*reproducer_folders(memory)}
    for known in memory.causes:
        if known.state != "fixed":
            needed.update(runs_by_cause[cause_key(known.entry, known.signature)][-NEWEST_RUNS:])
    return needed | {name_in_store(run) for night in remaining for run in night.runs.glob("*/*")}


def _empty_folder(night: NightFolder, own: OwnFiles) -> None:
    """The journal goes first: without it no reader takes the rest for a night."""
    night.journal.unlink(missing_ok=True)
    _remove_unchanged(night.path, own.files, Store(night.store))
    with suppress(OSError):  # it is gone, or has files of the user
        night.runs.rmdir()


def _remove_unchanged(top: Path, hashes: Mapping[str, str], store: Store) -> int:
    """Remove the paths below `top` to which nobody has added a file, and return their number."""
    paths = [top / name for name, names in hashes.items() if names_hash(top / name) == names]
    for path in paths:
        if is_folder(path):
            store.remove(RunFolder(path))
        else:
            path.unlink(missing_ok=True)
    return len(paths)
