"""List the faults that *fired* in a run, that is, really took effect, from the events of its trace.

Results store this record as ``faults_struck``. The counts of faults, the chart of the report and
the check that a scenario's listed faults happened all come from it. Undoing a fault is no fault,
and neither is one that was seen to change nothing (`fault_effects`).
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from reprise.cluster.trace import Event, Fault, HitPoint, Reconfigured, Stopped
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.fault_effects import idle_faults
from reprise.harness.checkers.run.paired_faults import is_fault
from reprise.harness.checkers.trace_views import rare_events

FIRED: Final = "faults_struck"
"""The field of the results with the record, and the fact that counts it by kind."""
AT_POINTS: Final = "crashes_at_points"
"""The fact that says how many of the kills and power losses happened at a crash point."""

CRASHES: Final = ("kill", "power")
MEMBERSHIP_CHANGE: Final = "membership-change"
AT_POINT_ONLY: Final = {"stall": "point-stall", "error": "store-error"}
"""Action of a crash point that ends no process -> the name of its fault."""


class FiredFault(msgspec.Struct, frozen=True, omit_defaults=True):
    """One fault. `fault` is the action of a `Fault` of the trace, or one of the names above."""

    fault: str
    at_ns: int
    target: str = ""
    """A node, or links such as ``n1>n2 n2>n1``."""
    point: str = ""
    """The crash point of the reference cluster at which it fired."""


def fired_faults(run: Run) -> list[FiredFault]:
    """Return the record of `run`, in the order of time."""
    events = rare_events(run.trace)
    # Equal events may differ in their effect, so each idle one takes away only one.
    idle = Counter([*idle_faults(run), *failed_stops(events)])
    points: dict[tuple[str, int], str] = {}
    changes: dict[tuple[int, int], FiredFault] = {}  # every replica reports each of them
    record = []
    for event in events:
        if type(event) is Fault and idle[event]:
            idle[event] -= 1
        elif type(event) is Fault and is_fault(event.action) and event.target:
            # Without a target it is a cut of no links, which is how a world ends one.
            record.append(FiredFault(event.action, event.at_ns, event.target))
        elif type(event) is HitPoint and event.action in CRASHES:
            points[event.node, event.incarnation] = event.point
        elif type(event) is HitPoint:
            fault = AT_POINT_ONLY[event.action]
            record.append(FiredFault(fault, event.at_ns, event.node, event.point))
        elif type(event) is Stopped and event.cause in CRASHES:
            point = points.get((event.node, event.incarnation), "")
            record.append(FiredFault(event.cause, event.at_ns, event.node, point))
        elif type(event) is Reconfigured and event.applied and not event.outgoing:
            change = FiredFault(MEMBERSHIP_CHANGE, event.at_ns)
            if changes.setdefault((event.group, event.index), change) is change:
                record.append(change)
    return record


def failed_stops(trace: Iterable[Event]) -> Iterator[Fault]:
    """Yield each request for a clean stop whose process was killed or lost its power instead."""
    asked: dict[str, Fault] = {}
    for event in trace:
        if isinstance(event, Fault) and event.action == "clean-stop":
            asked[event.node] = event
        elif isinstance(event, Stopped):
            request = asked.pop(event.node, None)
            if request is not None and event.cause != "stop":
                yield request


def fired_counts(facts: Mapping[str, Any]) -> Counter[str]:
    """Return how many faults of each kind a run or a search with these `facts` has had."""
    return Counter(facts.get(FIRED, {}))
