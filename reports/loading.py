"""Read `ReportData` from a run folder and write the report into it.

A run that was killed may have a history and no trace; the report shows what exists. Missing
results.json and damaged files raise `harness.store.NotARunFolder`.
"""

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.trace import Reported
from reprise.cluster.worlds.activity import ACTIVITY, Activity
from reprise.harness.records.coverage_files import coverage_file
from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.run_copies import include_run
from reprise.harness.records.run_names import included_in, name_in_store
from reprise.harness.run_result import Summary
from reprise.harness.store import RunFolder
from reprise.reports.node_log import NodeLog
from reprise.reports.page import ReportData
from reprise.reports.short_stories import short_stories


def read_run(folder: RunFolder) -> ReportData:
    """Read a run. Raise NotARunFolder, and HistoryDamaged for a history that cannot be read."""
    results = folder.read_results()
    trace = folder.read_trace() if folder.trace.exists() else ()
    return ReportData(
        results=results.replace(started=results.started or folder.start_time),
        history=folder.read_history().operations if folder.history.exists() else (),
        trace=trace,
        scenario=folder.read_scenario(),
        coverage=coverage_file(folder).exists(),
        logs=_logs(folder, {event.node for event in trace if type(event) is Reported}),
        activity=_activity(folder),
        explanation=read_explanation(folder.path),
        short_stories=[*short_stories(folder)],
        included=included_in(folder.path),
    )


def _logs(folder: RunFolder, with_events: set[str]) -> list[NodeLog]:
    nodes = sorted(folder.path.glob("nodes/*"), key=lambda node: (len(node.name), node.name))
    logs = (NodeLog.read(node, has_events=node.name in with_events) for node in nodes)
    return [log for log in logs if log]


def _activity(folder: RunFolder) -> Activity | None:
    """Return None if the run has none, or a damaged one: the rest of the page does not need it."""
    try:
        return msgspec.msgpack.decode((folder.path / ACTIVITY).read_bytes(), type=Activity)
    except (OSError, msgspec.DecodeError):
        return None


def write_report(folder: RunFolder) -> None:
    """Write the report of a run into its folder, with the coverage and the other runs of its search
    if it stands for one.
    """
    search = folder.read_results().search or Summary()
    # A page for a run that was cut off is not worth more time after the budget.
    cut_off = {group["run"] for group in search.set_aside if group["outcome"] == "cut_off"}
    for run in search.kept_runs:
        # The store may have been moved.
        other = RunFolder(folder.path.parent.parent / name_in_store(run))
        if other.path != folder.path and other.results.exists():
            if not other.report.exists() and run not in cut_off:
                _write_pages(other)
            include_run(folder.path, other.path)
    _write_pages(folder)


def _write_pages(folder: RunFolder) -> None:
    from reprise.reports.coverage_page import write_coverage_page  # noqa: PLC0415 - imports jinja2
    from reprise.reports.page import render  # noqa: PLC0415

    write_coverage_page(folder)
    write_atomically(folder.report, render(read_run(folder)).encode())
