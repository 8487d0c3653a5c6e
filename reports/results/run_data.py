"""Load a run as data: what ``reprise.load`` returns.

A run folder has scenario, history, trace and results; the folder of a ``reprise check`` has results
that name the history file. Either may be incomplete: what is missing is an empty frame, and what is
damaged is an error with the name of the file.
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reprise.cluster.trace import Event
from reprise.harness.checkers.checker import UNKNOWN, Valid
from reprise.harness.errors import UserMistake
from reprise.harness.fetching import require
from reprise.harness.history.columns import Events
from reprise.harness.history.operation import Operation
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.records.job import stored_job
from reprise.harness.run_result import RunResult
from reprise.harness.store import (
    NotARunFolder,
    RunFolder,
    read_check_or_exploration,
    refuse_newer_folder,
)
from reprise.reports.results.events import events_of, nemesis_operations, read_events

if TYPE_CHECKING:
    import pandas as pd


class Result:
    """One run, or one ``reprise check``. Files are read when they are first needed."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._files = RunFolder(folder)

    def __repr__(self) -> str:
        return f"<run {self.folder.parent.name}/{self.folder.name}: valid={self.valid!r}>"

    def __bool__(self) -> bool:
        return self.valid is True

    @cached_property
    def data(self) -> Mapping[str, Any]:
        """The content of ``results.json``; empty if the run did not finish."""
        if not self._files.results.exists():
            return {}
        if self._files.scenario.exists():
            return self._files.read_results_as_json()
        return read_check_or_exploration(self._files.path)

    @cached_property
    def run_result(self) -> RunResult:
        """`data` as a typed value; empty for a check, and if the run did not finish."""
        is_run = self._files.results.exists() and self._files.scenario.exists()
        return self._files.read_results() if is_run else RunResult()

    @property
    def valid(self) -> Valid | None:
        """True, False, or ``"unknown"``, which is no pass and is false; None if the run did not
        finish. The run that stands for a job has the verdict of the whole job.
        """
        found: Valid | None = self.data.get("valid")
        job = stored_job(self.run_result)
        if job and job.main_run == self.run_result.started:
            found = job.valid
        return UNKNOWN if found == "unknown" else found

    @property
    def findings(self) -> list[dict[str, Any]]:
        """What the checkers found; each has ``checker`` and ``what``."""
        return list(self.data.get("evidence", ()))

    @property
    def causes(self) -> list[str]:
        """The signature of each cause for which the run is invalid, the main one first."""
        return signatures_of(self.run_result)

    @property
    def facts(self) -> Mapping[str, Any]:
        """What the checkers counted, by name."""
        found: Mapping[str, Any] = self.data.get("facts", {})
        return found

    @cached_property
    def scenario(self) -> Mapping[str, Any]:
        """The keys of ``scenario.toml``; empty for a check."""
        if not self._files.scenario.exists():
            return {}
        try:
            return tomllib.loads(self._files.read_scenario())
        except tomllib.TOMLDecodeError as error:
            raise NotARunFolder(f"{self._files.scenario} is damaged: {error}") from None

    @cached_property
    def operations(self) -> pd.DataFrame:
        """One row per client operation: process, f, key, value, type, invoked, completed, latency,
        node, error.
        """
        needs_analysis()
        from reprise.reports.results.frames import operations_frame, with_seconds  # noqa: PLC0415 - pandas

        return with_seconds(operations_frame(self._columns))

    @cached_property
    def faults(self) -> pd.DataFrame:
        """One row per injected fault: fault, kind, target, started, ended, duration."""
        needs_analysis()
        from reprise.reports.fault_spans import collect_fault_spans  # noqa: PLC0415 - only needed here
        from reprise.reports.results.frames import faults_frame, with_seconds  # noqa: PLC0415 - pandas

        history, record = nemesis_operations(self._columns), self.data.get("faults_struck")
        spans = collect_fault_spans(self._trace, history, self.end_ns, record)
        return with_seconds(faults_frame(spans))

    @cached_property
    def events(self) -> pd.DataFrame:
        """One row per trace event: time, event, node, incarnation, group, and the
        event's fields.
        """
        needs_analysis()
        from reprise.reports.results.frames import events_frame, with_seconds  # noqa: PLC0415 - pandas

        return with_seconds(events_frame(self._trace))

    @property
    def end_ns(self) -> int:
        """The end of the run: as in the results, but not before its last operation or event."""
        times = self._columns.time_ns
        last = int(times[-1]) if len(times) else 0
        last_event = self._trace[-1].at_ns if self._trace else 0
        return max(int(self.data.get("duration_ns") or 0), last, last_event)

    @cached_property
    def _columns(self) -> Events:
        """The events of the history; reading only these is faster than reading `history`."""
        if self._files.history.exists():
            return read_events(self._files.history)
        return events_of(self.history)

    @cached_property
    def _trace(self) -> Sequence[Event]:
        return self._files.read_trace() if self._files.trace.exists() else ()

    @cached_property
    def history(self) -> Sequence[Operation]:
        """All operations, in the order in which they were invoked and completed."""
        if self._files.history.exists():
            return self._files.read_history().operations
        if "file" not in self.data:
            return ()
        return self._checked_history(Path(self.data["file"]))

    def _checked_history(self, path: Path) -> Sequence[Operation]:
        """Read the history that a check was about. Raise UserMistake if it is gone."""
        from reprise.harness.formats.catalogue import detect, find_history, load_operations  # noqa: PLC0415

        try:
            file = find_history(path)
            return load_operations(file, self.data.get("format") or detect(file))[0]
        except OSError as error:
            raise UserMistake(
                f"{self.folder}: the history of this check cannot be read: {path}: {error.strerror}"
            ) from None


def load(run: str | Path = "store/latest") -> Result:
    """Load the run in the folder `run`, or the folder of a ``reprise check``.

    Raise `NotARunFolder` (a `UserMistake`) if it is neither.
    """
    path = Path(run).expanduser()
    resolved = path.resolve()
    if not resolved.is_dir():
        raise NotARunFolder(f"{path}: there is no such folder")
    if not any((resolved / name).is_file() for name in ("scenario.toml", "results.json")):
        raise NotARunFolder(f"{path} is not a run folder: it has no scenario.toml or results.json")
    refuse_newer_folder(resolved)
    return Result(resolved)


def needs_analysis() -> None:
    """Get the libraries of frames and plots. Raises UserMistake with what to do."""
    require("matplotlib", "pandas", extra="analysis", purpose="the analysis of runs")
