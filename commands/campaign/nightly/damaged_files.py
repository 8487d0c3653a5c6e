"""Before a night begins, move the damaged files of earlier nights out of its way.

They go to ``STORE/damaged/<time>/``, and nothing is deleted. What a file has said about a bug is
rebuilt first, so a kill in between loses nothing. All other readers refuse a damaged file, because
a lost cause could turn a night green.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

import msgspec

from reprise.cluster.atomic_files import make_folders, write_atomically
from reprise.commands.campaign.nightly.list_progress import read_list
from reprise.commands.campaign.nightly.own_files import OWN_FILES, OwnFiles
from reprise.commands.campaign.nightly.search_progress import first_damage
from reprise.commands.campaign.run.real_worlds import Say
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.harness.errors import HarnessError
from reprise.harness.migration.formats import NewerFormat, decode_stored
from reprise.harness.records.journal_migration import observations_from_journal
from reprise.harness.records.night_bisections import KeptBisection
from reprise.harness.records.night_folder import (
    NightFolder,
    nights_of,
    whole_lines,
    without_secrets,
)
from reprise.harness.records.night_memory import (
    ENDED,
    OWN_RUNS,
    SPARE,
    UNFINISHED,
    checkpoint_of_nights,
    memory_folder,
    observation_file,
    planned_entries,
    read_checkpoint,
    read_memory,
    read_observation,
    reproducer_folders,
)
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.night_progress import JournalLine, NightBegan, NightEnded, RunLine
from reprise.harness.records.shrunk import SHRUNK
from reprise.harness.store import RunFolder
from reprise.harness.toml_reader import parse_toml
from reprise.reports.night_summary import past_of

DAMAGED: Final = "damaged"
_NAMES_SHOWN: Final = 5
_SIGNS_OF_DAMAGE: Final = (HarnessError, msgspec.MsgspecError, ValueError, KeyError, TypeError)
_STAND_IN: Final = "# The plan of this night was damaged. This is the plan of a later night.\n"


def set_damaged_files_aside(store: Path, plan: NightPlan, inputs: str, notice: Say) -> None:
    """Leave only files that a night of `plan` with these `inputs` can read, and warn once.

    Raises NewerFormat.
    """
    aside, nights = _Aside(store.absolute()), nights_of(store, plan.name)
    for night in nights:
        _check_night(night, plan, aside)
    if nights and (newest := nights[0].progress()).inputs == inputs and not newest.ended:
        _check_entries_under_way(nights[0], aside)
    memory = memory_folder(store, plan.name)
    _check_memory(memory, aside)
    aside.move_damaged([checkpoint_of_nights(store, plan.name)], read_checkpoint)
    for name in reproducer_folders(read_memory(store, plan.name)):
        is_whole = [_check_run(top / name, aside) for top in (memory / "runs", aside.store)]
        if not any(is_whole):  # it comes back from the newest night that has it whole
            any(_check_run(night.runs / name, aside) for night in nights)
    if aside.names:
        shown = ", ".join(aside.names[:_NAMES_SHOWN])
        more = len(aside.names[_NAMES_SHOWN:])
        shown += f" and {more} more" if more else ""
        notice(f"warning: damaged files were set aside in {aside.folder}: {shown}")


class _Aside:
    """The folder for tonight's damaged files, and their `names` in the store."""

    def __init__(self, store: Path) -> None:
        self.store, self.folder = store, store / DAMAGED / start_time_now()
        self.names: list[str] = []

    def move(self, path: Path) -> None:
        shutil.move(path, self._place_for(path))

    def move_damaged(self, files: Iterable[Path], read: Callable[[Path], object]) -> None:
        for file in sorted(files):
            if file.exists() and not _can_read(read, file):
                self.move(file)

    def copy(self, file: Path) -> None:
        shutil.copy(file, self._place_for(file))

    def replace(self, file: Path, content: bytes) -> None:
        if file.exists():
            self.copy(file)
        write_atomically(file, content)

    def _place_for(self, path: Path) -> Path:
        name = path.relative_to(self.store)
        self.names.append(str(name))
        make_folders((self.folder / name).parent)
        return self.folder / name


def _can_read(read: Callable[[Any], object], source: object) -> bool:
    """Raises NewerFormat and OSError, which say nothing against the content."""
    try:
        read(source)
    except NewerFormat:
        raise
    except _SIGNS_OF_DAMAGE:
        return False
    return True


def _reader_of(kind: type) -> Callable[[Path], object]:
    return lambda file: msgspec.json.decode(file.read_bytes(), type=kind)


def _check_night(night: NightFolder, plan: NightPlan, aside: _Aside) -> None:
    """The journal and the plan come first: the observations are rebuilt from them."""
    if not (whole_lines(night.journal) and _can_read(NightFolder.progress, night)):
        aside.replace(night.journal, _rescued_journal(night))
    if not (_can_read(planned_entries, night) and planned_entries(night)):
        aside.replace(night.plan, (_STAND_IN + without_secrets(plan.text)).encode())
    aside.move_damaged([night.results], lambda _: past_of(night.read_results()))
    aside.move_damaged([night.path / OWN_FILES], _reader_of(OwnFiles))
    for file in sorted(night.path.glob("steps/*/causes-*.json")):
        if not _can_read(read_observation, file):
            _rebuild_observations(night, file.parent)
            aside.move(file)


def _rescued_journal(night: NightFolder) -> bytes:
    """Return the lines that can be read. The night gets no start, and so is never continued."""
    decode = msgspec.json.Decoder(JournalLine).decode
    lines = [
        line for line in night.journal.read_bytes().split(b"\n")[1:] if _can_read(decode, line)
    ]
    rescued = [NightBegan(0), *map(decode, lines), NightEnded()]
    return msgspec.json.Encoder().encode_lines(rescued)


def _rebuild_observations(night: NightFolder, step: Path) -> None:
    """Store what the journal and the runs say about the entry with the folder `step`."""
    entries = planned_entries(night)
    name = dict(zip(map(str, range(len(entries))), entries, strict=True)).get(step.name)
    for number, observation in enumerate(observations_from_journal(night, entries)):
        if observation.entry == name:
            file = observation_file(step, f"{OWN_RUNS}-rebuilt-{number}")
            write_atomically(file, msgspec.json.encode(observation))


def _check_entries_under_way(night: NightFolder, aside: _Aside) -> None:
    """Check what only the night itself reads, if it is continued. What is lost is done again."""
    aside.move_damaged(night.path.glob("steps/*/run-*.json"), _reader_of(RunLine))
    aside.move_damaged(night.path.glob("steps/*/list-*.json"), read_list)
    for file in sorted(night.path.glob("steps/*/seeds-*.jsonl")):
        if (offset := first_damage(file)) is not None:
            aside.copy(file)
            os.truncate(file, offset)


def _check_memory(memory: Path, aside: _Aside) -> None:
    """A reader adds the nights that a checkpoint lacks, so an older one or none will do."""
    aside.move_damaged([memory / SPARE, memory / UNFINISHED], read_checkpoint)
    if (memory / SPARE).exists() and not _can_read(read_checkpoint, memory / ENDED):
        aside.replace(memory / ENDED, (memory / SPARE).read_bytes())
    aside.move_damaged([memory / ENDED], read_checkpoint)
    aside.move_damaged(memory.glob("lists/*.json"), read_list)
    aside.move_damaged(
        memory.glob("bisections/*.json"),
        lambda file: decode_stored(file.read_bytes(), KeptBisection, file, migrate=dict),
    )


def _check_run(run: Path, aside: _Aside) -> bool:
    """Return whether a copy of a reproducer is whole. It can do without its shrunk runs."""
    if not run.is_dir():
        return False
    aside.move_damaged([run], _read_run)
    aside.move_damaged(run.glob(f"{SHRUNK}*/"), _read_run)
    return run.exists()


def _read_run(path: Path) -> None:
    """Read the files that a night needs of a run or an exploration. Raises their errors."""
    run = RunFolder(path)
    for file in (*path.glob("*.json"), *path.glob("cause-*/*.json")):
        msgspec.json.decode(file.read_bytes())
    if run.scenario.exists() and not parse_toml(run.read_scenario()):
        raise HarnessError(f"{run.scenario} is empty")
    if run.scenario.exists() and run.results.exists():
        run.read_results()
        readers = {
            run.history: run.read_history,
            run.trace: run.read_trace,
            run.tape: run.read_tape,
        }
        for file, read in readers.items():
            if file.exists():
                read()
