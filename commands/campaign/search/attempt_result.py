"""`AttemptResult`: what a worker returns for one run (*attempt*) of a search. It has the
`RunRecord` that the search keeps, and data that is needed only to plan the next runs, such as
coverage or a recording of file operations. Pure.
"""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import (
    CUT_CAUSE,
    CUT_OFF,
    DISK_CONTROL,
    FAULT_ROUND,
    TRIAL,
    UNCHECKED,
    AttemptState,
    RunRecord,
    record_of,
)
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.joint_workloads import is_excused
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding_order import summary
from reprise.harness.records.coverage import Cell
from reprise.harness.run_result import RunResult


class AttemptResult(msgspec.Struct, frozen=True):
    """The record of an attempt, with what the search needs only until it has planned the next."""

    attempt: Attempt
    record: RunRecord
    cells: list[Cell]
    checkers: dict[str, CheckerResult] = {}
    took_s: float = 0.0
    archive: bytes = b""
    """The files of a run that is on its way from another machine."""
    recording: ClusterRecording | None = None

    def with_record(self, **changes: Any) -> AttemptResult:
        """Return a copy whose record has these `changes`."""
        return replace(self, record=replace(self.record, **changes))


def result_of(attempt: Attempt, results: RunResult, run: str = "") -> AttemptResult:
    """Return the result of a run that was judged; `run` is its folder if it is stored."""
    record = record_of(results, run)
    is_harmless = attempt.is_trial and (not record.is_finding or is_excused(results))
    if is_harmless and record.state != CUT_OFF:
        record = replace(record, state=TRIAL, what=_trial_message(results), blocks_pass=False)
    if attempt.kind == DISK_CONTROL and record.state != CUT_OFF:
        record = replace(record, state=DISK_CONTROL)
    if attempt.kind == FAULT_ROUND and record.state != CUT_OFF and not record.is_finding:
        record = replace(record, state=FAULT_ROUND)
    return replace(result_with(attempt, record), checkers=results.checkers)


def result_with(attempt: Attempt, record: RunRecord) -> AttemptResult:
    """Return the result that has `record`, with what only its attempt knows."""
    about = {"seed": attempt.scenario.seed, "longer": attempt.is_second_try}
    record = replace(record, kind=attempt.kind, goals=attempt.goals, **about)
    return AttemptResult(attempt, record, [])


def _trial_message(results: RunResult) -> str:
    what = f"{results.workload} without faults"
    if results.valid is True:
        return what
    what += "".join(f": {summary(finding)}" for finding in results.evidence[:1])
    if is_excused(results):
        what += ". These workloads share keys or a table: one has read what only another wrote"
    return what


def without_results(
    attempt: Attempt, state: AttemptState, what: str, run: str = ""
) -> AttemptResult:
    """Return the result of a run that was never judged; the folder `run` has what it left."""
    causes = (CUT_CAUSE,) if state == UNCHECKED else ()
    record = RunRecord(0, "unknown", "", {}, 0.0, causes=causes, run=run, state=state, what=what)
    return result_with(attempt, record)
