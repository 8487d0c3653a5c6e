"""Choose where ``replay --debug`` stops a system if the user gives no time: at the node and the
moment of a finding.

If the finding quotes an event of Raft, the replay stops at the call that prints it; with a map in
``raft_events``, at the first print of that moment. If the node is down then, the replay stops just
before its last process ended. If the finding names no node, it stops at the last crash of the run.

A store that buffers its events therefore stops where it flushes them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from reprise.cluster.raft_lines import Found
from reprise.cluster.trace import Event, Reported
from reprise.commands.campaign.repeating.interface import RepeatJob
from reprise.commands.campaign.run.replay import chosen_cause
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.raft.violations import with_quotes
from reprise.harness.records.failure_cause import findings_of
from reprise.reports.finding_operations import compared_operations, named_operations


class BlamedMoment(NamedTuple):
    """A finding, with its node and its time of the load."""

    found: Finding
    node: str
    time_ns: int
    printed: Found | None
    """The event of Raft that breaks a rule."""


def blamed_moment(job: RepeatJob, trace: Sequence[Event], only: str) -> BlamedMoment | None:
    """Return the earliest finding of the job's cause that names a node, or the node `only`."""
    if (cause := chosen_cause(job.run, job.cause)) is None:
        return None
    results = job.run.read_results()
    history = job.run.read_history().operations
    moments = []
    for found in findings_of(cause.signature, results):
        node, time_ns = found.node, found.time_ns
        if not node and (named := named_operations(found, history)):
            wrong_answer = (compared_operations(found, named) or named)[-1].ended
            node, time_ns = wrong_answer.node, wrong_answer.time_ns
        if node in results.nodes and only in ("", node) and time_ns is not None:
            moments.append(BlamedMoment(found, node, max(0, time_ns), _quoted(found, trace)))
    return min(moments, key=lambda moment: moment.time_ns, default=None)


def _quoted(found: Finding, trace: Sequence[Event]) -> Found | None:
    """Many events may have the time of the finding. The one that it quotes last breaks the rule."""
    events = [
        event
        for event in trace
        if isinstance(event, Reported)
        and (event.node, event.at_ns) == (found.node, found.time_ns)
        and event.at_ns > 1  # all events before the load have this time
    ]
    last = max(events, key=lambda event: found.what.rfind(with_quotes("", event)), default=None)
    return last.body if last and found.event == Reported.__struct_config__.tag else None
