"""The parts of a report that exist only for the reference cluster (Reprise's own Raft store), such
as its Raft logs and seeded bugs. Each function imports its part only for a run that has it, so
reports of other systems do not load that code.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from reprise.cluster.trace import Appended, Applied, Event
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.reports.finding_context import LoggedRequest
from reprise.reports.replica_lanes import PlannedHalt

if TYPE_CHECKING:
    from reprise.reports.reference.window_picture import WindowPicture


def bug_with_title(bug: str) -> str:
    """Return the name of a seeded bug, with its title if the catalogue has it."""
    from reprise.cluster.reference.bugs.catalogue import CATALOGUE

    return f"{bug} ({CATALOGUE[bug].title})" if bug in CATALOGUE else bug


def window_of(parts: Sequence[RunResult]) -> WindowPicture | None:
    """Return the picture of the crashes between apply and snapshot, if these `parts` had any."""
    if not any(part.facts.get("crashes_by_point") for part in parts):
        return None
    from reprise.reports.reference.window_picture import window_picture

    return window_picture(part.facts for part in parts)


def keys_and_gaps(runs: Sequence[RunResult]) -> tuple[str, str]:
    """Return what runs of ``registry`` have tried under data keys, and what they have left out."""
    if any(run.system or run.workload != "registry" for run in runs):
        return "", ""
    from reprise.reports.reference.job_gaps import gaps_phrase, keys_phrase

    return keys_phrase(runs), gaps_phrase(runs)


def halts_on_purpose(results: RunResult, trace: Sequence[Event]) -> list[PlannedHalt]:
    """Return the halts that the run planned and saw."""
    if not results.plan.get("poison"):
        return []
    from reprise.reports.reference.expected_halts import planned_halts

    return planned_halts(results, trace)


def raft_logs(trace: Sequence[Event], moments_us: Sequence[int]) -> dict[str, Any] | None:
    """Return the log of each replica over time, if the trace shows any."""
    if not any(type(event) is Appended for event in trace):
        return None
    from reprise.reports.reference.replica_logs import log_picture

    return log_picture(trace, moments_us)


def requests_in_log(
    results: RunResult, history: Sequence[Operation], trace: Sequence[Event]
) -> list[LoggedRequest]:
    """Return the operations of a run with findings that have log entries."""
    if results.valid is True or not any(type(event) is Appended for event in trace):
        return []
    from reprise.reports.reference.log_entries import logged_requests

    return logged_requests(history, trace)


def is_replay(event: Applied, trace: Sequence[Event]) -> bool:
    """Return whether the node had applied this entry before."""
    from reprise.reports.reference.log_entries import replays

    return id(event) in replays(trace)
