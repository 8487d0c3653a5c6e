"""What the reference cluster adds to a report. Each part is imported only for a run that has it."""

from collections.abc import Mapping, Sequence

from cluster.trace import Applied, Event
from harness.checkers.trace_views import once_per_trace
from harness.history.operation import Operation
from harness.run_result import RunResult
from reports.replica_lanes import PlannedHalt


def bug_with_title(bug: str) -> str:
    """Return the name of a seeded bug, with its title if the catalogue has it."""
    from cluster.reference.bugs.catalogue import CATALOGUE

    return f"{bug} ({CATALOGUE[bug].title})" if bug in CATALOGUE else bug


def named_crash_points() -> Mapping[str, str]:
    """Return the description of each crash point by its name."""
    from cluster.reference.node.crash_points import CATALOGUE

    return CATALOGUE


def halts_on_purpose(results: RunResult, trace: Sequence[Event]) -> list[PlannedHalt]:
    """Return the halts that the run planned and saw."""
    if not results.plan.get("poison"):
        return []
    from reports.reference.expected_halts import planned_halts

    return planned_halts(results, trace)


def entries_phrase(operation: Operation, invoked_ns: int, trace: Sequence[Event]) -> str:
    """Say which log entries hold the request of an operation; ``""`` if the trace shows none."""
    if not _has_log_entries(trace):
        return ""
    from reports.reference.log_entries import describe_entries

    return describe_entries(operation, invoked_ns, trace)


@once_per_trace
def _has_log_entries(trace: Sequence[Event]) -> bool:
    return any(type(event) is Applied for event in trace)
