"""The folder of a nightly run: its plan, its journal, and the results of its entries.

    STORE/nights/<plan>/<start time>/
        plan.toml  plan.json  journal.jsonl  build.txt
        steps/<number>/   log.txt, one JSON file per finished run, the finished seeds of a search,
                          and what the runs have shown about causes (`night_memory`)
        origins.json      the guilty changes that it has found (`night_blame`)
        index.html  junit.xml  summary.txt  results.json
        stored.json       what ``keep`` may delete (`commands.campaign.nightly.own_files`)
        runs/<test name>/<start time>/   the runs that the page links, so that the folder can be
                                         copied alone

A journal line is on disk before anything relies on it. A process killed while writing leaves a line
without a newline, which the next start removes.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.atomic_files import append_whole, make_folders, write_atomically
from reprise.cluster.masking.written import with_stand_ins
from reprise.harness.errors import UserMistake
from reprise.harness.migration.formats import decode_stored, in_todays_form
from reprise.harness.migration.nights import migrated_beginning, migrated_night_results
from reprise.harness.records.night_progress import (
    JournalLine,
    NightBegan,
    NightProgress,
    RunLine,
    fold,
)
from reprise.harness.records.run_copies import include_run
from reprise.harness.records.run_names import INCLUDED

START_FORMAT = "%Y%m%dT%H%M%SZ"
"""Of the name of a night's folder."""

GOES_ON_FOR_S = 20 * 3600
"""A killed nightly run continues if it is started again within this time; after that a new one
begins.
"""

SEEDS_A_SECOND = 10_000
"""A night's first seed is its time in these units. No entry tries seeds faster, even on many
machines, so it never reaches those of the next night.
"""

_lines: msgspec.json.Decoder[JournalLine] = msgspec.json.Decoder(JournalLine)


_WEBHOOK = re.compile(
    r"^([\ufeff# \t]*[\"']?webhook[\"']?[ \t]*=[ \t]*)(?:(\"{3}|'{3})(?s:.*?)\2|.*)", re.MULTILINE
)


class NightFolder:
    """The files of one nightly run. `path` is absolute."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.plan = path / "plan.toml"
        self.journal = path / "journal.jsonl"
        self.index = path / "index.html"
        self.junit = path / "junit.xml"
        self.summary = path / "summary.txt"
        self.results = path / "results.json"
        self.tracing = path / "origins.json"
        self.runs = path / INCLUDED

    @property
    def store(self) -> Path:
        """The store that holds this night."""
        return self.path.parents[2]

    def progress(self) -> NightProgress:
        """Return the progress according to the journal. Raises UserMistake if a complete line
        cannot be read, or a newer release has written it.
        """
        first, _, rest = whole_lines(self.journal).partition(b"\n")
        try:
            began = (
                [decode_stored(first, NightBegan, self.path, migrated_beginning)] if first else []
            )
            return fold([*began, *_lines.decode_lines(rest)])
        except msgspec.MsgspecError as error:
            raise UserMistake(f"{self.journal} is damaged: {error}") from None

    def read_results(self) -> dict[str, Any]:
        """Read ``results.json``. Raises OSError, msgspec.MsgspecError and NewerFormat."""
        stored = msgspec.json.decode(self.results.read_bytes(), type=dict[str, Any])
        return in_todays_form(stored, self.path, migrated_night_results)

    def step(self, number: int) -> Path:
        """Return the folder of an entry; create it if necessary."""
        folder = self.path / "steps" / str(number)
        make_folders(folder)
        return folder

    def include(self, run: Path) -> None:
        """Add a run folder, see `copy_run`."""
        include_run(self.path, run)

    @contextmanager
    def writing(self) -> Iterator[Journal]:
        """Yield the journal, without a last line that was cut short."""
        os.truncate(self.journal, len(whole_lines(self.journal)))
        yield Journal(self.journal)


class Journal:
    """Appends lines to the journal."""

    def __init__(self, file: Path) -> None:
        self._file = file

    def write(self, line: JournalLine) -> None:
        append_whole(self._file, msgspec.json.encode(line) + b"\n")


def open_night(
    store: Path, name: str, plan: str, now_s: int, start_time: str, *, inputs: str = ""
) -> NightFolder:
    """Return the nightly run of the plan `name` that continues, or a new one.

    The newest continues if it has not ended, began less than `GOES_ON_FOR_S` seconds ago, and has
    the same plan and `inputs` (see `NightBegan`). The folder's copy of the plan has no webhook and
    no password: folders are published.
    """
    kept = without_secrets(plan)
    newest = next(iter(nights_of(store, name)), None)
    if newest is not None and newest.plan.read_text(encoding="utf-8") in (plan, kept):
        progress = newest.progress()
        is_same = progress.inputs == inputs
        if is_same and not progress.ended and now_s - progress.began_s < GOES_ON_FOR_S:
            return newest
    path = store.absolute() / "nights" / name / start_time
    seed = now_s * SEEDS_A_SECOND
    while path.exists():  # a short night has begun in the same second
        seed += SEEDS_A_SECOND
        later = datetime.fromisoformat(path.name) + timedelta(seconds=1)
        path = path.with_name(later.strftime(START_FORMAT))
    make_folders(path)
    night = NightFolder(path)
    write_atomically(night.plan, kept.encode())
    # Written last: a start that was killed earlier leaves no journal, and its folder is ignored.
    write_atomically(night.journal, msgspec.json.encode(NightBegan(now_s, inputs, seed)) + b"\n")
    return night


def without_secrets(plan: str) -> str:
    """Return the text of a plan as a night's folder has it."""
    return with_stand_ins(_WEBHOOK.sub(r'\1""  # not kept', plan), "plan.toml")


def nights_of(store: Path, name: str) -> list[NightFolder]:
    """Return all nightly runs of the plan `name`, newest first."""
    folders = sorted((store.absolute() / "nights" / name).glob("*/journal.jsonl"), reverse=True)
    return [NightFolder(journal.parent) for journal in folders]


# -- results of an entry: written by its own process, read by the nightly run ----------------------


def write_run(step: Path, number: int, line: RunLine) -> None:
    """Store the result of the entry's run `number`. Unless it was interrupted, it is not
    run again.
    """
    write_atomically(step / f"run-{number}.json", msgspec.json.encode(line))


def read_runs(step: Path) -> dict[int, RunLine]:
    """Return the results of the entry's runs by number, also of an interrupted search."""
    return {
        int(path.stem.removeprefix("run-")): msgspec.json.decode(path.read_bytes(), type=RunLine)
        for path in sorted(step.glob("run-*.json"))
    }


def whole_lines(path: Path) -> bytes:
    """Return the content of a file without a last line that a kill has cut short."""
    content = path.read_bytes()
    return content[: content.rfind(b"\n") + 1]
