"""Find a bug by its name: in a store, in a store that has only its memory, or in the copied folder
of one night.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from difflib import get_close_matches
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from reprise.commands.campaign.bisect.job import note_guilty_hunks
from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import UserMistake
from reprise.harness.records.bisection import Bisection
from reprise.harness.records.crash_causes import cause_folder
from reprise.harness.records.failure_cause import causes_of, followers_of
from reprise.harness.records.night_bisections import read_bisection
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import (
    memories_in,
    memory_folder,
    restore_reproducers,
)
from reprise.harness.records.run_names import folders_around
from reprise.harness.records.shrunk import shrunk_for
from reprise.harness.store import open_run
from reprise.reports.night_bug_rows import BugRow, symptoms_of
from reprise.reports.night_cause_rows import CauseRow

_NEAR_NAMES_SHOWN: Final = 5


class Symptom(NamedTuple):
    """One cause of a bug. Its `run` is relative to the store."""

    entry: str
    cause: Cause
    run: str
    is_fixed: bool
    accept_lines: Sequence[str]
    bisection: Bisection | None


class NamedBug(NamedTuple):
    """A bug of `plan`. Its `names` and its `symptoms` begin with the leading one."""

    plan: str
    names: Sequence[str]
    symptoms: Sequence[Symptom]


class Reproducer(NamedTuple):
    """The stored run of a bug, or the crash state of an exploration."""

    whole: Path
    smallest: Path
    cause: str
    """The value for ``--cause``; empty if the run has no such choice."""


def store_of_bug(store: Path, name: str) -> Path:
    """Return `store`, unless only the folder of a night that was sent here has the bug `name`."""
    nights = [*filter(_is_night, folders_around(Path.cwd()))]
    for folder in [store, *nights] if nights else ():
        if any(name in bug.names for bug in _bugs_in(folder)):
            return folder
    return store


def _is_night(folder: Path) -> bool:
    """Runs and the store of a guard have a ``results.json`` too."""
    night = NightFolder(folder)
    return all(map(os.path.isfile, (night.journal, night.results)))


def _bugs_in(store: Path) -> list[NamedBug]:
    return _bugs_of_night(store) if _is_night(store) else _bugs_of_store(store)


def bug_named(store: Path, name: str) -> NamedBug:
    """Return the bug `name`, also by a name that it had before. Raises UserMistake."""
    bugs = _bugs_in(store)
    found = [bug for bug in bugs if name in bug.names]
    if found[1:]:
        plans = " and ".join(bug.plan for bug in found)
        raise UserMistake(
            f"the plans {plans} each have a bug {name}; give the folder of its night as --store"
        )
    if found:
        return found[0]
    names = [bug.names[0] for bug in bugs]
    if not names:
        raise UserMistake(f"{store} has no bug and no run {name}; give the right --store")
    near = ", ".join(get_close_matches(name, names, _NEAR_NAMES_SHOWN, cutoff=0))
    raise UserMistake(f"{store} has no bug and no run {name}; the nearest names: {near}")


def reproducer_of(bug: NamedBug, store: Path) -> Reproducer:
    """Return that of the first symptom which has one, with its guilty hunks. Raises UserMistake."""
    if not all((store / symptom.run).exists() for symptom in bug.symptoms):
        with suppress(OSError):  # a replay should not write into the memory, if it can help it
            restore_reproducers(store, bug.plan)
    folders = (store, NightFolder(store).runs, memory_folder(store, bug.plan) / "runs")
    for symptom in bug.symptoms:
        for folder in folders:
            if symptom.run and (folder / symptom.run).is_dir():
                return _reproducer(symptom, folder / symptom.run)
    raise UserMistake(
        f"{store} has no run of {bug.names[0]}; use the store of the night that had it"
    )


def _reproducer(symptom: Symptom, path: Path) -> Reproducer:
    if cause_folder(path):
        return Reproducer(path, path, "")
    run = open_run(path)
    if symptom.bisection:
        with suppress(OSError):  # a later night may have found them, after this copy was made
            note_guilty_hunks(run, symptom.cause, symptom.bisection)
    smallest = shrunk_for(run, symptom.cause) or run
    results = smallest.read_results()
    shown = [cause.signature for cause in (*causes_of(results), *followers_of(results))]
    return Reproducer(path, smallest.path, symptom.cause.words if symptom.cause in shown else "")


def _bugs_of_store(store: Path) -> list[NamedBug]:
    return [
        NamedBug(
            plan,
            (bug.name, *bug.other_names),
            [
                Symptom(
                    entry=cause.entry,
                    cause=cause.example.cause,
                    run=cause.example.run,
                    is_fixed=cause.state == "fixed",
                    accept_lines=cause.example.accept_lines,
                    bisection=read_bisection(store, plan, cause).result,
                )
                for cause in memory.symptoms_of(bug)
            ],
        )
        for plan, memory in memories_in(store).items()
        for bug in memory.bugs
    ]


class _NightResults(msgspec.Struct):
    name: str
    bugs: list[BugRow] = []
    causes: list[CauseRow] = []


def _bugs_of_night(folder: Path) -> list[NamedBug]:
    night = NightFolder(folder)
    try:
        results = msgspec.convert(night.read_results(), _NightResults)
    except msgspec.MsgspecError as error:
        raise UserMistake(f"{night.results} is not that of a night: {error}") from None
    return [
        NamedBug(
            results.name,
            [bug.name],
            [
                Symptom(
                    entry=row.entry,
                    cause=row.cause,
                    run=row.run,
                    is_fixed=row.state == "fixed",
                    accept_lines=row.accept_lines,
                    bisection=row.bisection,
                )
                for row in symptoms_of(bug, results.causes)
            ],
        )
        for bug in results.bugs
    ]
