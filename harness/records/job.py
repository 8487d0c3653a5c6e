"""A *job* is one ``reprise run`` that tests in several worlds, such as first the simulator and then
real processes. It has one verdict.

Each world is a *part* with a run of its own. The results of each of these runs hold the `Job`, so
that any of their reports can give its verdict.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path
from typing import Final

import msgspec

from reprise.harness.checkers.checker import UNKNOWN, Valid, merge_valid
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import summary as summary_of
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.store import RunFolder, Store

JOB_PAGE: Final = "summary.html"
"""The page of a job, in the folder of its main run."""

_WORST_FIRST: Final = (False, UNKNOWN, True)


class JobPart(msgspec.Struct, frozen=True, kw_only=True):
    """What a job came to in one world."""

    place: str
    """What ran, such as ``40 simulated seeds``."""
    valid: Valid
    world: str = ""
    run: str = ""
    """The name of its folder, beside those of the other parts; empty if it has no results."""
    other_runs: tuple[str, ...] = ()
    """Those of the further seeds that were kept."""
    reason: str = ""
    """Why it did not pass."""


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """The verdict of a job, and its parts in the order in which they ran."""

    valid: Valid
    parts: tuple[JobPart, ...]
    main_run: str
    """The run that stands for the job, and becomes ``latest``: the last of the worst parts."""

    @property
    def reason(self) -> str:
        """Why it did not pass."""
        return next((part.reason for part in self.parts if part.valid == self.valid), "")


def job_of(summaries: Sequence[Summary], labels: Sequence[str]) -> Job:
    """Return the job of parts with these `labels`. Those beyond `summaries` have not finished."""
    parts = tuple(_part(summary, label) for summary, label in zip_longest(summaries, labels))
    return Job(
        valid=merge_valid([part.valid for part in parts]),
        parts=parts,
        main_run=Path(main_part(summaries).run).name,
    )


def main_part(summaries: Sequence[Summary]) -> Summary:
    """Return the part of `Job.main_run`; an empty summary if no part has a run."""
    stored = [summary for summary in reversed(summaries) if summary.run]
    return min(stored, key=lambda summary: _WORST_FIRST.index(summary.valid), default=Summary())


def _part(summary: Summary | None, label: str) -> JobPart:
    if summary is None:
        return JobPart(place=label, valid=UNKNOWN, reason=f"the run of {label} did not finish")
    valid, reason = summary.valid, "no checker gave a reason"
    if valid is True and summary.interrupted:
        valid, reason = UNKNOWN, f"the job was interrupted after {label}"
    elif summary.evidence:
        found = Finding.of(summary.evidence[0])
        reason = ": ".join(filter(None, (found.meaning, summary_of(found))))
    return JobPart(
        place=label,
        valid=valid,
        world=summary.world,
        run=Path(summary.run).name,
        other_runs=tuple(Path(run).name for run in summary.kept_runs[1:]),
        reason="" if valid is True else summary.failed or reason,
    )


def store_job(store: Store, summaries: Sequence[Summary], labels: Sequence[str]) -> None:
    """Add the job as it stands to the results of its runs, and make its main run ``latest``."""
    job = job_of(summaries, labels)
    for folder in [RunFolder(Path(run)) for summary in summaries for run in summary.kept_runs]:
        if not folder.results.exists():  # a search has ended this run before it was checked
            continue
        folder.write_results(folder.read_results().replace(job=msgspec.to_builtins(job)))
        if folder.start_time == job.main_run:
            store.point_latest_at(folder.path)


def stored_job(results: RunResult) -> Job | None:
    """Return the job that a run with these results was part of, if any."""
    try:
        return msgspec.convert(results.job, Job)
    except msgspec.ValidationError:
        return None
