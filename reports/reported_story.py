"""Choose, of the events that a Raft store has printed, the few that belong to a finding's story.

These are the events that the finding quotes, what their processes began with, the changes of the
leader, and each acknowledgement of entries that a crash then took from the log.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from msgspec import UNSET

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesAcknowledged,
    EntriesAppended,
    NodeStarted,
    SnapshotInstalled,
    SnapshotSaved,
    first_of,
    is_below,
    last_held,
)
from reprise.cluster.trace import Event, Fault, Repaired, Reported, RestoreBegun, Stopped, WorkLost
from reprise.harness.checkers.disk_faults import is_disk_fault
from reprise.harness.checkers.raft.violations import with_quotes
from reprise.harness.checkers.trace_views import once_per_trace, rare_events
from reprise.reports.raft_wording import reported_phrase

REPORTED: Final = "reported"
"""The sign of their lines."""
NOT_SYNCED: Final = ", before the fsync: the power loss took"
"""What the line of an acknowledgement says, if that is what happened."""

_QUOTE: Final = re.compile(r"^(\S+) at (\d+\.\d+) s: \{", re.MULTILINE)
_ROUNDING_NS: Final = 1_000_000
_LEADERS_MAX: Final = 4
_LOSSES_MAX: Final = 3
_MILESTONES: Final = (NodeStarted, SnapshotSaved, SnapshotInstalled, BecameLeader)


class ReportedStory(NamedTuple):
    """`events` include the crashes that belong to them. `phrases` has the words for some by their
    id. Of the `quoted` ones, `wrong` is that at which the finding was made.
    """

    events: Sequence[Event] = ()
    phrases: Mapping[int, str] = {}
    quoted: Sequence[Reported] = ()
    wrong: Reported | None = None

    @property
    def has_leaders(self) -> bool:
        """Whether it tells who has led, more exactly than asking the nodes does."""
        return any(
            isinstance(event, Reported) and isinstance(event.body, BecameLeader)
            for event in self.events
        )


class _LostEntries(NamedTuple):
    """After its `crash`, a node has `started` without the entries from `first` on, which it had
    `acknowledged`. None: without any entry.
    """

    acknowledged: Reported
    crash: Stopped
    started: Reported
    first: int | None
    last: int


def reported_story(
    found: Mapping[str, Any], since_ns: int, at_ns: int, trace: Sequence[Event]
) -> ReportedStory:
    """Return the story of a finding at `at_ns`. At `since_ns` all was still right; 0: unknown."""
    if not _printed(trace):
        return ReportedStory()
    quoted = [*_quoted(str(found.get("what")), trace)]
    groups = {str(event.body.group) for event in quoted}
    until_ns = max([at_ns, *(event.at_ns for event in quoted)])
    since_ns = since_ns or min((event.at_ns for event in quoted), default=0)

    def matters(event: Reported) -> bool:
        return event.at_ns <= until_ns and (not groups or str(event.body.group) in groups)

    milestones = [*filter(matters, _milestones(trace))]
    losses = [
        loss for loss in _losses(trace) if matters(loss.started) and loss.crash.at_ns >= since_ns
    ][:_LOSSES_MAX]
    events: list[Event] = [*quoted, *_leaders(milestones, since_ns)]
    moments = [(event.node, event.at_ns) for event in quoted] or [(found.get("node", ""), at_ns)]
    for node, moment_ns in moments:
        own = [event for event in milestones if event.node == node and event.at_ns <= moment_ns]
        events += _origin_of_state(own)
    for loss in losses:
        events += (loss.acknowledged, loss.crash, loss.started)
    wrong = [event for event in quoted if (event.node, event.at_ns) == (found.get("node"), at_ns)]
    phrases = {id(loss.acknowledged): _loss_phrase(loss, trace) for loss in losses}
    return ReportedStory(events, phrases, quoted, wrong[-1] if wrong else None)


def quoted_group(what: str, trace: Sequence[Event]) -> str:
    """Return the Raft group of the events that a finding quotes; without any, the default one."""
    return next((str(event.body.group) for event in _quoted(what, trace)), "0")


@once_per_trace
def _printed(trace: Sequence[Event]) -> list[Reported]:
    return [event for event in trace if type(event) is Reported]


@once_per_trace
def _milestones(trace: Sequence[Event]) -> list[Reported]:
    return [event for event in _printed(trace) if isinstance(event.body, _MILESTONES)]


def _quoted(what: str, trace: Sequence[Event]) -> Iterator[Reported]:
    """Yield the events for which `what` has a line."""
    moments = [(node, float(seconds) * 1e9) for node, seconds in _QUOTE.findall(what)]
    lines = what.split("\n")[1:]
    for event in _printed(trace) if moments else ():
        is_near = any(
            event.node == node and abs(event.at_ns - at_ns) < _ROUNDING_NS
            for node, at_ns in moments
        )
        if is_near and (line := with_quotes("", event).strip()) in lines:
            lines.remove(line)
            yield event


def _leaders(milestones: Sequence[Reported], since_ns: int) -> list[Reported]:
    """Return who led at `since_ns`, and the last changes after that."""
    led = [event for event in milestones if isinstance(event.body, BecameLeader)]
    before = [event for event in led if event.at_ns <= since_ns]
    return [*before[-1:], *led[len(before) :][-_LEADERS_MAX:]]


def _origin_of_state(own: Sequence[Reported]) -> list[Reported]:
    """Return the last restart of a node and the snapshot before it, or the install since then."""
    snapshot: list[Reported] = []
    origin: list[Reported] = []
    for event in own:
        if isinstance(event.body, SnapshotSaved):
            snapshot = [event]
        elif isinstance(event.body, SnapshotInstalled):
            origin = snapshot = [event]
        elif isinstance(event.body, NodeStarted) and event.incarnation > 1:
            origin = [*snapshot, event]
    return origin


@once_per_trace
def _losses(trace: Sequence[Event]) -> list[_LostEntries]:
    """Return the restarts without acknowledged entries, unless a fault has changed that disk."""
    promised: dict[str, dict[str, tuple[Reported, int]]] = {}
    crashes: dict[str, Stopped] = {}
    losses = []
    for event in trace:
        if isinstance(event, Stopped):
            crashes[event.node] = event
        elif isinstance(event, Repaired | RestoreBegun) or (
            isinstance(event, Fault) and (is_disk_fault(event) or event.action == "remove")
        ):
            promised.pop(event.node, None)
        if not isinstance(event, Reported):
            continue
        own, group = promised.setdefault(event.node, {}), str(event.body.group)
        match body := event.body:
            case EntriesAcknowledged(index=int(index)) if group not in own or index > own[group][1]:
                own[group] = event, index
            case EntriesAppended() if group in own and first_of(body) <= own[group][1]:
                del own[group]  # a later leader has replaced these entries
            case NodeStarted() if body.last_index is not UNSET and group in own:
                (acknowledged, last), end = own.pop(group), last_held(body)
                if is_below(end, last) and (crash := crashes.get(event.node)):
                    first = None if end is None else end + 1
                    losses.append(_LostEntries(acknowledged, crash, event, first, last))
    return losses


def _loss_phrase(loss: _LostEntries, trace: Sequence[Event]) -> str:
    """Only a power loss that has taken something from the disk shows that an fsync was missing."""
    process = loss.crash.node, loss.crash.incarnation
    was_unsynced = any(
        isinstance(event, WorkLost) and (event.node, event.incarnation) == process
        for event in rare_events(trace)
    )
    entries = f"entry {loss.last:,}"
    if loss.first is None:
        entries = f"the entries up to {loss.last:,}"
    elif loss.first < loss.last:
        entries = f"entries {loss.first:,} to {loss.last:,}"
    fate = NOT_SYNCED if was_unsynced else ", but then restarted without"
    return f"{reported_phrase(loss.acknowledged)}{fate} {entries}"
