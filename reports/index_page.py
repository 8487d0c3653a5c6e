"""The index of a store: one line per job, run, check and nightly run, newest first.

`reports.site` shows the same rows with a search.
"""

from __future__ import annotations

import os
import tomllib
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal

import msgspec

from reprise.harness.checkers.checker import verdict_word
from reprise.harness.checkers.finding_order import finding_kinds, summary
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import fault_name
from reprise.harness.migration.formats import NewerFormat
from reprise.harness.records.cause_groups import signature_of
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.records.job import JOB_PAGE, Job, JobPart, stored_job
from reprise.harness.records.night_evidence import Commit
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.store import (
    NotARunFolder,
    RunFolder,
    Store,
    read_check_or_exploration,
    refuse_newer_folder,
)
from reprise.reports.page import render_template
from reprise.reports.verdicts import planted_bug
from reprise.reports.wording import counted, options_phrase, start_phrase, time_phrase

_UNFINISHED = "unfinished"
_FAULTS_MAX = 3
_OF_FINDINGS = ("checker", "invariant", "what", "kind", "symptom", "entry")
"""The fields with the words of a check's finding, or of an exploration's cause."""

_END_OF_TITLE = " \N{EN DASH} Reprise</title>".encode()
"""Each page of every release has this."""


class IndexRow(msgspec.Struct, frozen=True, kw_only=True):
    """One run, check or nightly run. `verdict` is ``unfinished`` without results. `link` is
    relative to the store, and empty without a report.
    """

    verdict: str
    workload: str = ""
    world: str = ""
    seed: str = ""
    duration: str = ""
    name: str
    started: str
    remark: str
    link: str
    kind: str = "run"
    """``run``, ``check`` or ``night``"""
    version: str = ""
    """The code that ran, as far as it is known."""
    commits: tuple[Commit, ...] = ()
    """Those of what was tested. A night may have several."""
    options: str = ""
    """The options of a system that differ from its defaults."""
    about: str = ""
    """What tells it from other runs of its name."""
    planted: str = ""
    """The bugs that were planted in the nodes."""
    further_words: tuple[str, ...] = ()
    """What else the terminal has said of it, such as its causes and the names of its bugs."""
    job: Job | None = None
    """The job that a run is part of. The row of its main run stands for the whole job."""
    other_runs: tuple[IndexRow, ...] = ()
    """The further runs of that job, which the list leaves out."""

    @property
    def parts(self) -> tuple[JobPart, ...]:
        """The parts of the job that this row stands for, if any."""
        return self.job.parts if self.job and self.job.main_run == self.started else ()

    @property
    def path(self) -> str:
        """The folder, relative to the store."""
        parent = f"nights/{self.name}" if self.kind == "night" else self.name
        return f"{parent}/{self.started}"


def index_rows(store: Store) -> list[IndexRow]:
    """Return a row for every job, run, check and nightly run of `store`, newest first; none for
    one whose scenario or results lie behind a link that leaves the store.
    """
    return StoreIndex(store).rows()


class StoreIndex:
    """The rows of a store. A folder is read again only if it has changed, because a year of nights
    leaves thousands of runs.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._root = store.root.resolve()
        self._read: dict[str, tuple[tuple[int, ...], IndexRow | None]] = {}

    def rows(self) -> list[IndexRow]:
        """See `index_rows`."""
        rows = self.rows_of_folders()
        others: dict[tuple[str, str], list[IndexRow]] = {
            (row.name, row.started): [] for row in rows if row.parts
        }
        shown = []
        for row in rows:
            if row.job and not row.parts and (row.name, row.job.main_run) in others:
                others[row.name, row.job.main_run].append(row)
            else:
                shown.append(row)
        return [
            msgspec.structs.replace(row, other_runs=tuple(others[row.name, row.started]))
            if row.parts
            else row
            for row in shown
        ]

    def rows_of_folders(self) -> list[IndexRow]:
        """Return the `rows`, and one for each further part of a job."""
        root = str(self._store.root)
        read = {}
        for top, are_nights in ((root, False), (f"{root}/nights", True)):
            for folder in (child for parent in _folders_in(top) for child in _folders_in(parent)):
                version, row = self._read.get(folder, ((), None))
                if version != (now := _version_of(folder)):
                    row = self._row_of(RunFolder(Path(folder)), is_night=are_nights)
                read[folder] = (now, row)
        self._read = read
        rows = [row for _, row in read.values() if row]
        return sorted(rows, key=lambda row: (row.started, row.name), reverse=True)

    def _row_of(self, folder: RunFolder, *, is_night: bool) -> IndexRow | None:
        if not os.access(folder.path, os.X_OK):  # it is another user's
            return None
        for file in (folder.scenario, folder.results):
            may_leave = is_night or file.is_symlink()  # `_folders_in` follows no link
            if may_leave and not Path(os.path.realpath(file)).is_relative_to(self._root):
                return None
        try:
            if folder.scenario.exists():
                return _row(self._store, folder)
            if not folder.results.exists():
                return None
            return (_night if is_night else _check)(self._store, folder.results)
        except NewerFormat as refusal:
            return IndexRow(
                kind="night" if is_night else "run",
                verdict="unknown",
                name=folder.test_name,
                started=folder.start_time,
                remark=str(refusal),
                link="",
            )


def _folders_in(parent: str) -> list[str]:
    """Return the folders in `parent`, without links."""
    try:
        with os.scandir(parent) as entries:
            return [entry.path for entry in entries if entry.is_dir(follow_symlinks=False)]
    except OSError:
        return []


def _version_of(folder: str) -> tuple[int, ...]:
    """Return what changes when a file comes or goes, or the results are written again."""
    version: list[int] = []
    with suppress(OSError):
        for path in (folder, f"{folder}/results.json"):
            found = os.lstat(path)
            version += (found.st_mtime_ns, found.st_size)
    return tuple(version)


def render_index(rows: Iterable[IndexRow], title: str) -> str:
    """Return the HTML page with the rows in the given order."""
    shown = list(rows)
    counts = Counter(row.verdict for row in shown)
    order = ("invalid", "unknown", "unfinished", "valid")
    return render_template(
        "index.html",
        rows=shown,
        choose=False,
        start=start_phrase,
        title=title,
        counts=[(counts[verdict], verdict) for verdict in order if counts[verdict]],
    )


def write_index(store: Store) -> str:
    """Write the index into `store`; return its path. Raise UserMistake if another page is there."""
    path = store.root / "index.html"
    if path.is_symlink() or (path.exists() and _END_OF_TITLE not in path.read_bytes()):
        raise UserMistake(f"{path} is no page of Reprise; move it away, or use `serve`")
    path.write_text(render_index(index_rows(store), store.root.name), encoding="utf-8")
    return str(path)


def _row(store: Store, folder: RunFolder) -> IndexRow:
    try:
        results = folder.read_results()
        verdict: str = verdict_word(results.valid)
    except NotARunFolder:
        results, verdict = _planned(folder), _UNFINISHED
    row = IndexRow(
        verdict=verdict,
        workload=results.workload,
        world=str(results.world),
        seed=str(results.seed) if results.workload else "",
        duration=time_phrase(results.duration_ns or -1),
        name=folder.test_name,
        started=folder.start_time,
        remark=_remark(results),
        link=str(folder.report.relative_to(store.root)) if folder.report.exists() else "",
        version=results.environment.get("code", ""),
        commits=_commits([results.commit]),
        options=options_phrase(results.system_options),
        about=_about(results),
        planted=planted_bug(str(results.bug), str(results.compat)),
        further_words=_words_of_run(results),
        job=stored_job(results),
    )
    if not row.job or not row.parts:
        return row
    return msgspec.structs.replace(
        row,
        verdict=verdict_word(row.job.valid),
        seed="",
        duration="",
        further_words=(*row.further_words, row.remark, f"seed {row.seed}"),
        remark=row.job.reason or row.remark,
        link=f"{row.path}/{JOB_PAGE}" if (folder.path / JOB_PAGE).exists() else row.link,
    )


def _words_of_run(results: RunResult) -> tuple[str, ...]:
    search = results.search or Summary()
    groups = (*search.causes, *search.accepted, *results.accepted)
    findings = [kind.first for kind in finding_kinds(results.checkers)]
    return (
        results.system,
        *signatures_of(results),
        *(signature_of(group).words for group in groups),
        *(f"{found.checker}: {summary(found)} {found.meaning}" for found in findings),
        f"{counted(search.seed_count, 'seed')} in {search.wall_s:.1f} s" if results.search else "",
        f"{search.not_valid_count} not valid" if search.seeds_not_valid else "",
    )


def _about(results: RunResult) -> str:
    """Return ``5 nodes, kill, partition``, with the most frequent faults. A search has its seeds
    instead, because the run that it has kept does not stand for the others.
    """
    if results.search and results.search.seed_count > 1:
        return f"search of {counted(results.search.seed_count, 'seed')}"
    faults = Counter(fault_name(fault["fault"]) for fault in results.faults_struck or ())
    phrases = [counted(len(results.nodes), "node")] if results.nodes else []
    phrases += [name for name, _ in faults.most_common(_FAULTS_MAX)]
    more = len(faults) - _FAULTS_MAX
    return ", ".join(phrases) + (f" and {more} more" if more > 0 else "")


class _CheckResults(msgspec.Struct):
    """What a row needs of the results of a check or an exploration."""

    valid: bool | Literal["unknown"]
    model: str = ""
    file: str = ""
    wall_s: float = -1.0
    evidence: list[dict[str, Any]] = []
    causes: list[dict[str, Any]] = []


def _check(store: Store, path: Path) -> IndexRow:
    """Return the row of a ``reprise check``."""
    stored = _read_check(path)
    results = stored or _CheckResults("unknown")
    evidence = results.evidence or [{}]
    report = path.with_name("report.html")
    return IndexRow(
        kind="check",
        verdict=verdict_word(results.valid) if stored else _UNFINISHED,
        workload=results.model,
        duration=time_phrase(int(results.wall_s * 1e9)),
        name=path.parent.parent.name,
        started=path.parent.name,
        remark=str(evidence[0].get("what", "") or results.file),
        further_words=(results.file, *_texts([*evidence, *results.causes], _OF_FINDINGS)),
        link=str(report.relative_to(store.root)) if report.exists() else "",
    )


def _texts(records: Iterable[dict[str, Any]], fields: Sequence[str]) -> list[str]:
    return [str(record[name]) for record in records for name in fields if record.get(name)]


class _Named(msgspec.Struct):
    """The words for a bug or a cause of a night. The rest is long, and is skipped unread."""

    name: str = ""
    title: str = ""
    signature: str = ""
    what: str = ""
    is_history: bool = False


class _NightResults(msgspec.Struct):
    """What a row needs of a night's results."""

    ended: bool = False
    counts: dict[str, int] = {}
    entries: list[dict[str, Any]] = []
    commits: list[Any] = []
    bugs: list[_Named] = []
    causes: list[_Named] = []


def _night(store: Store, path: Path) -> IndexRow:
    """Return the row of a nightly run; its verdict is that of its worst entry."""
    refuse_newer_folder(path.parent)
    try:
        results = msgspec.json.decode(path.read_bytes(), type=_NightResults)
    except (OSError, msgspec.MsgspecError):
        results = _NightResults()
    counts = results.counts
    bad = any(counts.get(grade) for grade in ("error", "failed"))
    proves_nothing = counts.get("unknown") or counts.keys() == {"skipped"}
    verdict = "invalid" if bad else "unknown" if proves_nothing else "valid"
    page = path.with_name("index.html")
    entries = [entry for entry in results.entries if entry.get("grade") == "failed"]
    named = [one for one in (*results.bugs, *results.causes) if not one.is_history]
    return IndexRow(
        kind="night",
        verdict=verdict if results.ended else _UNFINISHED,
        name=path.parent.parent.name,
        started=path.parent.name,
        commits=_commits(results.commits),
        planted=", ".join(str(entry["planted"]) for entry in entries if entry.get("planted")),
        remark=", ".join(f"{count} {grade}" for grade, count in counts.items()),
        further_words=(
            *_texts(results.entries, ["name"]),
            *(f"{one.name} {one.title} {one.signature} {one.what}" for one in named),
        ),
        link=str(page.relative_to(store.root)) if page.exists() else "",
    )


def _commits(stored: Iterable[object]) -> tuple[Commit, ...]:
    return tuple(commit for commit in map(Commit.of, stored) if commit.id)


def _read_check(path: Path) -> _CheckResults | None:
    """Return the results of a check; None if they are damaged."""
    try:
        return msgspec.convert(read_check_or_exploration(path.parent), _CheckResults)
    except (NotARunFolder, msgspec.ValidationError):
        return None


def _planned(folder: RunFolder) -> RunResult:
    """Return workload, world, seed and bug of a run without results, as far as its scenario can be
    read.
    """
    try:
        scenario = tomllib.loads(folder.read_scenario())
        names = ("workload", "world", "seed", "bug", "compat")
        return RunResult.from_json({name: scenario.get(name) for name in names})
    except (NotARunFolder, OSError, tomllib.TOMLDecodeError, msgspec.ValidationError):
        return RunResult()


def _remark(results: RunResult) -> str:
    """Return the first finding of a failed run, or its seeded bug."""
    if results.valid is not True:
        wanted = {
            name: checker
            for name, checker in results.checkers.items()
            if checker.valid == results.valid
        }
        if kinds := finding_kinds(wanted):
            return summary(kinds[0].first)
    return f"bug {results.bug}" if results.bug else ""
