"""List what a night has stored, in its own folder and as runs, so that ``keep`` deletes no more.

The list has a hash of the names below each path. If somebody adds a file there later, as ``shrink``
and ``replay`` do, the hash differs, and the path is no longer the night's to delete.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Final

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.worlds.file_tree import entries_below, files_below, is_folder
from reprise.harness.errors import HarnessError
from reprise.harness.records.night_evidence import digest
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import observations_of
from reprise.harness.records.run_names import name_in_store
from reprise.harness.store import Store

OWN_FILES: Final = "stored.json"
_MADE_RUNS: Final = "runs.list"
_PAGES: Final = ("report.html", "coverage.html")
"""``report`` writes them at any time, from the other files of a run."""


class OwnFiles(msgspec.Struct, frozen=True):
    """Each path that a night has stored, with its `names_hash`."""

    files: dict[str, str] = {}
    """Relative to the folder of the night."""
    runs: dict[str, str] = {}
    """Relative to the store."""
    causes: dict[str, list[str]] = {}
    """A run -> the `cause_key` of each cause that it shows."""


def store_of_step(store: Path, step: Path) -> Store:
    """Return the store for the entry with the folder `step`, in which it notes each new run."""
    return Store(store, list_file=step / _MADE_RUNS)


def cause_key(entry: str, signature: str) -> str:
    """Return what names a cause of an entry in `OwnFiles`."""
    return digest([entry, signature])


def names_hash(path: Path) -> str:
    """Return a hash of the names of all that is in `path`."""
    names = (file.relative_to(path) for file, _ in entries_below(path) if file.name not in _PAGES)
    return digest(sorted(map(bytes, names)))


def own_files(night: NightFolder, *, is_tonight: bool = False) -> OwnFiles:
    """Return the list of `night`, and store it first if it has none.

    That happens late if the night was killed, or its plan had no ``keep``. Then what is newer than
    the night is left out.
    """
    file = night.path / OWN_FILES
    if not is_tonight:
        with suppress(FileNotFoundError, msgspec.MsgspecError):
            return msgspec.json.decode(file.read_bytes(), type=OwnFiles)
    last_written = [night.journal, night.results, night.index, *night.path.glob("steps/*/*")]
    end_s = inf if is_tonight else max(map(written_s, last_written))

    def hashes(top: Path, names: list[str]) -> dict[str, str]:
        there = (name for name in names if (top / name).exists())
        return {name: names_hash(top / name) for name in there if written_s(top / name) <= end_s}

    paths = [*night.path.iterdir(), *night.runs.glob("*/*")]
    names = [str(path.relative_to(night.path)) for path in paths if path not in (night.runs, file)]
    causes = _causes_by_run(night)
    runs = [name for name in {*causes, *_named_runs(night)} if _is_run(night.store, name)]
    own = OwnFiles(hashes(night.path, sorted(names)), hashes(night.store, sorted(runs)), causes)
    write_atomically(file, msgspec.json.encode(own))
    return own


def _causes_by_run(night: NightFolder) -> dict[str, list[str]]:
    causes = defaultdict(list)
    for observation in observations_of(night):
        for seen in observation.seen:
            if seen.run:  # that of an exploration is a folder within it
                run = "/".join(seen.run.split("/")[:2])
                causes[run].append(cause_key(observation.entry, seen.signature))
    return {**causes}


def _named_runs(night: NightFolder) -> set[str]:
    """Return the runs that its entries have made, and the explorations in its results."""
    lists = night.path.glob(f"steps/*/{_MADE_RUNS}")
    names = {name for file in lists for name in file.read_text("utf-8", "replace").splitlines()}
    with suppress(OSError, HarnessError, msgspec.MsgspecError):
        for entry in night.read_results().get("entries", ()):
            names.update(name_in_store(Path(run["report"]).parent) for run in entry.get("runs", ()))
    return names


def _is_run(store: Path, name: str) -> bool:
    """A line that a power loss has cut short must not name the folder of all runs of a test."""
    folder = store / name
    return is_folder(folder) and folder.resolve().parent.parent == store.resolve()


def written_s(path: Path) -> float:
    """Return when a file in `path`, or that file itself, was last written."""
    if path.is_file():
        return path.stat().st_mtime
    times_s = (status.st_mtime for file, status in files_below(path) if file.name not in _PAGES)
    return max(times_s, default=0.0)
