"""The state of each replica over time, for the replica chart: role and term, applied index, and
marks for events.

States are the Raft roles, or ``running`` for a system that tells none, and ``down``, ``paused``,
``halted`` and ``planned`` (a halt that the run wanted), which take precedence. A lane is built from
the events of one node and group in order. Events of a process apply to all groups of its node.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.node_names import service_of
from reprise.cluster.raft_events import SnapshotInstalled, SnapshotSaved
from reprise.cluster.trace import (
    Applied,
    Event,
    FalseClaim,
    Fault,
    Halted,
    HitPoint,
    Installed,
    Reported,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
    VersionStarted,
    effective_ns,
)
from reprise.harness.checkers.invariant_names import DURABLE_WRITES
from reprise.reports.reported_replicas import (
    ReportedReplica,
    applied_after,
    reported_replicas,
    role_after,
)
from reprise.reports.wording import CRASH_POINT_ACTIONS, event_phrase

APPLIED_POINTS_MAX: Final = 4_000
"""Maximum points of an applied line. Longer lines are thinned, but keep the first and last point of
each process.
"""

_MARKED: Final = {
    Started: "start",
    Stopped: "stop",
    Halted: "halt",
    HitPoint: "hit",
    SnapshotTaken: "snapshot",
    Installed: "install",
    FalseClaim: "claim",
    VersionStarted: "start",
}
"""Events that are drawn as marks -> the sign of the mark."""
_MARKED_BODIES: Final[dict[type, str]] = {SnapshotSaved: "snapshot", SnapshotInstalled: "install"}
"""The same for the events that a system prints."""
PRINTED_MARKS_MAX: Final = 300
"""Of each of these signs in a lane. More are thinned."""

_HALTED: Final = ("halted", "planned")


class LaneSpan(msgspec.Struct, frozen=True, array_like=True):
    """A period in one state; `term` is 0 if unknown."""

    start_us: int
    end_us: int
    state: str
    term: int


class LaneMark(msgspec.Struct, frozen=True, array_like=True):
    """An event. `label` is short enough to be drawn, `text` is a sentence."""

    at_us: int
    sign: str
    label: str
    text: str


class PlannedHalt(msgspec.Struct, frozen=True, kw_only=True):
    """An entry planted to halt every replica of `group`. `nodes` did so, at each of
    their starts.
    """

    group: int
    index: int
    error_class: str
    nodes: list[str]
    text: str

    def caused(self, event: Halted) -> bool:
        here = (self.group, self.index, self.error_class)
        return (event.group, event.index, event.error_class) == here


class Lane(msgspec.Struct, frozen=True, kw_only=True):
    """The chart data of one replica. `applied` alternates time (µs) and index; an index of -1 ends
    the line of a process. It is empty for a system that prints no applies.
    """

    node: str
    group: int | str
    spans: list[LaneSpan]
    marks: list[LaneMark]
    applied: list[int]


def lanes(
    trace: Sequence[Event],
    nodes: Sequence[str],
    end_ns: int,
    planned: Callable[[Halted], bool] = lambda _: False,
    wanted_groups: Collection[str] = (),
) -> list[Lane]:
    """Return the lanes of `nodes` in order, group by group. A node without events was never up.

    `planned` says whether a halt was wanted. A system with too many groups keeps `wanted_groups`.
    """
    groups: dict[str, list[int]] = {node: [] for node in nodes}
    for event in trace:
        if type(event) is Started and event.group not in groups.setdefault(event.node, []):
            groups[event.node].append(event.group)
    # Other systems report no applied entries, and perhaps who leads.
    applies = any(isinstance(event, Applied) for event in trace)
    led = {service_of(event.node) for event in trace if isinstance(event, RoleChanged)}
    first = {
        node: "follower" if applies or service_of(node) in led else "running" for node in groups
    }
    builders: dict[str, dict[int | str, _Builder]] = {
        node: {
            group: _Builder(
                node, group, first[node], planned, alone=len(found) < 2, applies=applies
            )
            for group in sorted(found) or [0]
        }
        for node, found in groups.items()
    }
    printed = reported_replicas(trace, wanted_groups)
    for node, replicas in printed.items():
        builders[node] = {
            group: _PrintedBuilder(node, group, first.get(node, "running"), replica)
            for group, replica in replicas.items()
        }
    for event in trace:
        of_node = builders.get(event.target if type(event) is Fault else event.node, {})
        if type(event) is Reported:
            if (name := str(event.body.group)) in of_node:
                of_node[name].take(event)
        elif isinstance(event, (Stopped, Fault)) or event.node in printed:
            for builder in of_node.values():
                builder.take(event)
        elif event.group in of_node:
            of_node[event.group].take(event)
    return [
        builder.finished(end_ns // 1000)
        for of_node in builders.values()
        for builder in of_node.values()
    ]


class _Builder:
    """Builds the lane of one replica from its events."""

    def __init__(
        self,
        node: str,
        group: int | str,
        first: str,
        planned: Callable[[Halted], bool],
        *,
        alone: bool,
        applies: bool,
    ) -> None:
        self._planned = planned
        self._alone = alone
        self._applies = applies
        self._first = first
        self._node = node
        self._group = group
        self._state = "down"
        self._role = first
        self._term = 0
        self._since_us = 0
        self._spans: list[LaneSpan] = []
        self._marks: list[LaneMark] = []
        self._applied: list[int] = []

    def take(self, event: Event) -> None:
        """Process the next event of this replica or of its process."""
        handler = _HANDLERS.get(type(event))
        if handler is not None:
            handler(self, event)
        if type(event) in _MARKED:
            self._mark(event)

    def applied(self, event: Applied) -> None:
        if event.decision != "halt":
            self._applied += (event.at_ns // 1000, event.index)

    def role_changed(self, event: RoleChanged) -> None:
        self._role = event.role
        if self._state not in {*_HALTED, "paused"}:
            self._become(event.at_ns, event.role, event.term)

    def started(self, event: Started) -> None:
        self._role = self._first
        self._become(event.at_ns, self._first, self._term)
        if self._applies:
            applied = event.snapshot_index if event.restored else event.have
            self._applied += (event.at_ns // 1000, applied)

    def stopped(self, event: Stopped) -> None:
        if self._applied:
            self._applied += (event.at_ns // 1000, -1)
        # Another group of the node may have halted.
        halted = self._state if self._state in _HALTED else "halted" if self._alone else "down"
        self._become(event.at_ns, halted if event.cause == "halt" else "down", self._term)

    def halted(self, event: Halted) -> None:
        self._become(event.at_ns, "planned" if self._planned(event) else "halted", self._term)

    def installed(self, event: Installed) -> None:
        self._applied += (event.at_ns // 1000, event.index)

    def fault(self, event: Fault) -> None:
        if event.action == "pause" and self._state not in {"down", *_HALTED}:
            self._become(event.at_ns, "paused", self._term)
        elif event.action == "resume" and self._state == "paused":
            self._become(effective_ns(event), self._role, self._term)

    def finished(self, end_us: int) -> Lane:
        """End the last span at the end of the run and return the lane."""
        self._become(end_us * 1000, "end", self._term)
        return Lane(
            node=self._node,
            group=self._group,
            spans=self._spans,
            marks=self._marks,
            applied=_thinned(self._applied),
        )

    def _become(self, at_ns: int, state: str, term: int) -> None:
        at_us = at_ns // 1000
        if (state, term) == (self._state, self._term):
            return
        if at_us > self._since_us:
            self._spans.append(LaneSpan(self._since_us, at_us, self._state, self._term))
        self._state, self._term, self._since_us = state, term, at_us

    def _mark(self, event: Event) -> None:
        sign = _MARKED[type(event)]
        if isinstance(event, Halted) and self._planned(event):
            sign = "planned"
        label = ""
        if isinstance(event, HitPoint):
            label = CRASH_POINT_ACTIONS[event.action]
        elif isinstance(event, Halted):
            label = f"halt at {event.index}"
        elif isinstance(event, FalseClaim):
            label = f"{DURABLE_WRITES.get(event.durable_id, event.durable_id)} not durable"
        elif isinstance(event, VersionStarted):
            label = event.version
        elif isinstance(event, Stopped) and event.cause not in {"halt", "stop"}:
            label = event.cause
        self._marks.append(LaneMark(event.at_ns // 1000, sign, label, event_phrase(event)))


class _PrintedBuilder(_Builder):
    """Builds the lane of a system's replica, also from the events that it prints.

    Their lines may come before its start is noted, and after its exit.
    """

    def __init__(self, node: str, group: str, first: str, replica: ReportedReplica) -> None:
        first = "follower" if replica.has_leaders else first
        shown = 0 if group == "0" else group
        super().__init__(node, shown, first, lambda _: False, alone=True, applies=False)
        self._replica = replica
        self._begun = self._ended = 0
        """The last incarnations that have."""
        self._marked: dict[str, list[Reported]] = {sign: [] for sign in _MARKED_BODIES.values()}

    def take(self, event: Event) -> None:
        if isinstance(event, Reported):
            self._printed(event)
        elif isinstance(event, RoleChanged):
            # What the node answers when it is asked has no term, and comes later than its events.
            if not self._replica.has_leaders:
                super().take(msgspec.structs.replace(event, term=self._term))
        elif isinstance(event, Started) and event.incarnation == self._begun:
            self._mark(event)
        else:
            if isinstance(event, Started):
                self._begun = event.incarnation
            elif isinstance(event, Stopped):
                self._ended = event.incarnation
            super().take(event)

    def finished(self, end_us: int) -> Lane:
        for sign, events in self._marked.items():
            step = -(-len(events) // PRINTED_MARKS_MAX) or 1
            self._marks += [
                LaneMark(event.at_ns // 1000, sign, "", event_phrase(event))
                for event in events[::step]
            ]
        self._marks.sort(key=lambda mark: mark.at_us)
        return super().finished(end_us)

    def _printed(self, event: Reported) -> None:
        body, replica = event.body, self._replica
        if sign := _MARKED_BODIES.get(type(body)):
            self._marked[sign].append(event)
        if event.incarnation <= self._ended:
            return
        if event.incarnation > self._begun:
            self._begun, self._role = event.incarnation, self._first
        if replica.has_applies and (index := applied_after(body)) is not None:
            self._applied += (event.at_ns // 1000, index)
        role, term = role_after(body, replica.name, self._role, self._term)
        self._role = role if replica.has_leaders else self._role
        self._become(event.at_ns, "paused" if self._state == "paused" else self._role, term)


_HANDLERS: Final[dict[type, Callable[[_Builder, Any], None]]] = {
    Applied: _Builder.applied,
    Fault: _Builder.fault,
    Halted: _Builder.halted,
    Installed: _Builder.installed,
    RoleChanged: _Builder.role_changed,
    Started: _Builder.started,
    Stopped: _Builder.stopped,
}


def _thinned(applied: list[int]) -> list[int]:
    """Keep every n-th point, and all points next to the start or end of a process, where the line
    would change.
    """
    points = len(applied) // 2
    if points <= APPLIED_POINTS_MAX:
        return applied
    step = -(-points // APPLIED_POINTS_MAX)
    kept: list[int] = []
    for position in range(points):
        index = applied[2 * position + 1]
        before = applied[2 * position - 1] if position else -1
        after = applied[2 * position + 3] if position + 1 < points else -1
        if position % step == 0 or -1 in (index, before, after) or after < index:
            kept += (applied[2 * position], index)
    return kept
