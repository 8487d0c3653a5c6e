"""Delete old runs that passed, as ``keep`` in the plan says. A run that did not pass always stays.

The runs are those that earlier nightly runs of the same plan name in their results. Their pages
stay; links to deleted runs lead nowhere. The reproducer of an accepted cause has passed, but stays.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from reprise.harness.records.night_folder import START_FORMAT, NightFolder, nights_of
from reprise.harness.records.night_memory import observations_of, read_memory, reproducer_folders
from reprise.harness.records.night_sightings import name_in_store
from reprise.harness.store import RunFolder


class Pruned(msgspec.Struct, frozen=True):
    """How many runs were deleted, and how many old ones stay because they show a failure."""

    deleted: int
    kept: int


def prune(store: Path, name: str, keep_s: float, now_s: float) -> Pruned:
    """Delete the passed runs of nightly runs `name` that began more than `keep_s` seconds ago."""
    deleted = kept = 0
    reproducers = reproducer_folders(read_memory(store, name))
    for night in nights_of(store, name):
        began = _began_s(night)
        if began is None or now_s - began <= keep_s:
            continue
        for run in _runs_of(night, store):
            if name_in_store(run.path) in reproducers:
                kept += 1
            elif _passed(run):
                shutil.rmtree(run.path)
                shutil.rmtree(night.runs / run.test_name / run.start_time, ignore_errors=True)
                deleted += 1
            else:
                kept += 1
    return Pruned(deleted, kept)


def _began_s(night: NightFolder) -> float | None:
    try:
        return datetime.strptime(night.path.name, START_FORMAT).replace(tzinfo=UTC).timestamp()
    except ValueError:
        return None


def _runs_of(night: NightFolder, store: Path) -> Iterable[RunFolder]:
    """Yield the runs of the night, also those of accepted causes, that are still in `store`."""
    try:
        results = night.read_results()
    except (OSError, msgspec.MsgspecError):
        return
    runs = [run for entry in results.get("entries", ()) for run in entry.get("runs", ())]
    names = [name_in_store(Path(run["report"]).parent) for run in runs]
    names += [
        seen.run
        for observation in observations_of(night)
        for seen in observation.seen
        if seen.is_accepted
    ]
    for name in dict.fromkeys(filter(None, names)):
        folder = RunFolder(store.absolute() / name)
        if folder.results.exists() or folder.scenario.exists():
            yield folder


def _passed(run: RunFolder) -> bool:
    try:
        return msgspec.json.decode(run.results.read_bytes(), type=dict).get("valid") is True
    except (OSError, msgspec.MsgspecError):
        return False
