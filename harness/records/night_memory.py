"""Where the causes of a plan are stored from night to night.

    STORE/memory/<plan>/
        causes.json                       the `CauseMemory` after the last night that has ended
        unfinished.json                   the same with the finished entries of a later night
        spare.json                        a copy of causes.json, in case that gets damaged
        lists/<hash of entry>.json        how far a search has come with its list of faults
        bisections/<hash of cause>.json   see `night_bisections`
        runs/<test name>/<start time>/    the reproducers

The nights are the truth, and ``causes.json`` is a checkpoint of them: a reader adds each night that
it lacks. So a kill loses nothing, and either the nights or this folder may be deleted. Before
``keep`` deletes nights, it leaves a copy of the checkpoint in their place.
"""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.atomic_files import make_folders, sync, sync_tree, write_atomically
from reprise.harness.errors import UserMistake
from reprise.harness.migration.formats import decode_stored
from reprise.harness.migration.nights import migrated_memory, migrated_observation
from reprise.harness.records.journal_migration import observations_from_journal
from reprise.harness.records.night_blame import Tracing
from reprise.harness.records.night_bugs import bugs_after_night, with_bugs
from reprise.harness.records.night_causes import CauseMemory, KnownCause
from reprise.harness.records.night_evidence import Observation
from reprise.harness.records.night_folder import NightFolder, nights_of
from reprise.harness.records.run_copies import copy_run
from reprise.harness.toml_reader import NotToml, parse_toml

RECHECK, OWN_RUNS, RATES, FIXES = "1-reproducers", "2-runs", "3-rates", "4-fixes"
"""The parts of an entry's work. They name the files of its observations, which sort by time."""
ENDED, UNFINISHED, SPARE = "causes.json", "unfinished.json", "spare.json"


def memory_folder(store: Path, plan: str) -> Path:
    """Return the folder that holds the memory of a plan."""
    return store.absolute() / "memory" / plan


def checkpoint_of_nights(store: Path, plan: str) -> Path:
    """Return the copy of the memory that stands for the nights which ``keep`` has deleted."""
    return store.absolute() / "nights" / plan / "causes.json"


def observation_file(step: Path, part: str) -> Path:
    """Return the file for a `part` of the work of the entry with the folder `step`."""
    return step / f"causes-{part}.json"


def read_observation(file: Path) -> Observation:
    """Read one observation. Raises UserMistake, because a lost cause could turn a night green."""
    try:
        return decode_stored(file.read_bytes(), Observation, file, migrated_observation)
    except msgspec.MsgspecError as error:
        raise UserMistake(f"{file} is damaged: {error}; the next night rebuilds it") from None


def observations_of(night: NightFolder) -> list[Observation]:
    """Return those that `night` has stored."""
    return [read_observation(file) for file in sorted(night.path.glob("steps/*/causes-*.json"))]


def read_tracing(night: NightFolder) -> Tracing:
    """Return what `night` has learnt about origins. What is missing or damaged is learnt again."""
    try:
        return decode_stored(night.tracing.read_bytes(), Tracing, night.tracing, migrate=dict)
    except (FileNotFoundError, msgspec.MsgspecError):
        return Tracing()


def read_memory(store: Path, plan: str) -> CauseMemory:
    """Return what all nights of `plan` have shown, also one that is under way or was killed.

    Raises UserMistake if a file is damaged, or of a newer release.
    """
    memory = with_bugs(_newest_checkpoint(store, plan))
    known = set(memory.nights)
    for night in reversed(nights_of(store, plan)):
        if night.path.name not in known:
            entries = planned_entries(night)
            expects = {name: entry.get("expect", "valid") for name, entry in entries.items()}
            observations = observations_of(night) or observations_from_journal(night, entries)
            tracing = read_tracing(night)
            memory = bugs_after_night(memory, night.path.name, expects, observations, tracing)
    return memory


def _newest_checkpoint(store: Path, plan: str) -> CauseMemory:
    """That of an unfinished night counts only if the night's folder is gone, as after a CI job that
    ran out of time. Otherwise the night may have come further.
    """
    folder = memory_folder(store, plan)
    copies = (folder / ENDED, checkpoint_of_nights(store, plan))
    ended = max(map(read_checkpoint, copies), key=lambda memory: len(memory.nights))
    unfinished = read_checkpoint(folder / UNFINISHED)
    is_newer = len(unfinished.nights) > len(ended.nights)
    if is_newer and not (store / "nights" / plan / unfinished.nights[-1]).exists():
        return unfinished
    return ended


def read_checkpoint(file: Path) -> CauseMemory:
    """Read one of the checkpoints; a missing one is empty. Raises UserMistake."""
    try:
        return decode_stored(file.read_bytes(), CauseMemory, file, migrated_memory)
    except FileNotFoundError:
        return CauseMemory()
    except msgspec.MsgspecError as error:
        raise UserMistake(f"{file} is damaged: {error}; the next night rebuilds it") from None


def memories_in(store: Path) -> dict[str, CauseMemory]:
    """Return the memory of each plan that has one in `store`, by the name of the plan."""
    plans = {folder.name for top in ("memory", "nights") for folder in store.glob(f"{top}/*/")}
    return {plan: read_memory(store, plan) for plan in sorted(plans)}


def causes_of_step(entry: str, step: Path) -> list[KnownCause]:
    """Return the known causes of the `entry` that has the folder `step` in a night."""
    night = NightFolder(step.parents[1])
    return read_memory(night.store, night.path.parent.name).of_entry(entry)


def save_memory(store: Path, plan: str, *, has_ended: bool = True) -> None:
    """Write the checkpoint of the newest night, and keep the reproducers beside it."""
    memory, folder = read_memory(store, plan), memory_folder(store, plan)
    make_folders(folder)
    runs = reproducer_folders(memory)
    for run in runs:
        _copy_if_missing(store / run, folder / "runs" / run)
    if not has_ended:
        # The unfinished night of another machine must not be overwritten before it is taken over.
        write_checkpoint(folder, _newest_checkpoint(store, plan))
        write_atomically(folder / UNFINISHED, msgspec.json.encode(memory))
        return
    write_checkpoint(folder, memory)
    (folder / UNFINISHED).unlink(missing_ok=True)
    for kept in sorted(folder.glob("runs/*/*")):
        if f"{kept.parent.name}/{kept.name}" not in runs:
            shutil.rmtree(kept, ignore_errors=True)


def write_checkpoint(folder: Path, memory: CauseMemory) -> None:
    """The nights from which it could be rebuilt may be gone, so it is stored twice."""
    for name in (ENDED, SPARE):
        write_atomically(folder / name, msgspec.json.encode(memory))


def keep_reproducer(store: Path, plan: str, cause: KnownCause) -> None:
    """Replace the memory's copy of the reproducer of `cause`, which the night has added to."""
    for run in reproducer_folders(CauseMemory(causes=(cause,))):
        copy = memory_folder(store, plan) / "runs" / run
        if (store / run).is_dir() and copy.exists():
            outdated = copy.with_name(f".{copy.name}.old")
            shutil.rmtree(outdated, ignore_errors=True)  # a night that was killed may have left one
            shutil.rmtree(copy.rename(outdated))
        _copy_if_missing(store / run, copy)


def restore_reproducers(store: Path, plan: str) -> None:
    """Put reproducers back that are missing from the store, so that their commands work."""
    for run, kept in kept_reproducers(store, plan).items():
        _copy_if_missing(kept, store / run)


def kept_reproducers(store: Path, plan: str) -> dict[str, Path]:
    """Return the best copy of each of the `reproducer_folders` that has one."""
    of_nights = (night.runs for night in nights_of(store, plan))
    folders = [memory_folder(store, plan) / "runs", *of_nights, store]
    return {
        run: kept
        for run in reproducer_folders(read_memory(store, plan))
        if (kept := next((folder / run for folder in folders if (folder / run).is_dir()), None))
    }


def reproducer_folders(memory: CauseMemory) -> list[str]:
    """Return the runs and explorations that hold a reproducer, relative to the store."""
    runs = [cause.example.run for cause in memory.causes if cause.example.run]
    return sorted({"/".join(run.split("/")[:2]) for run in runs})


def _copy_if_missing(run: Path, copy: Path) -> None:
    """Copy a run whole or not at all."""
    if run.is_dir() and not copy.exists():
        partial = copy.with_name(f".{copy.name}.part")
        partial.mkdir(parents=True, exist_ok=True)
        copy_run(run, partial)
        sync_tree(partial)
        partial.rename(copy)
        sync(copy.parent)


def planned_entries(night: NightFolder) -> dict[str, Any]:
    """Return the tables of the entries in the plan of `night`, by name."""
    with suppress(OSError, NotToml, KeyError):
        entries = parse_toml(night.plan.read_text(encoding="utf-8"))["entries"]
        return {entry["name"]: entry for entry in entries}
    return {}
