"""`FindingContext`: all stored records of a run, such as history, trace, logs and stacks, from
which a report builds the *card* (the section that explains one finding of a checker).
"""

from collections.abc import Sequence

import msgspec

from reprise.cluster.trace import Event
from reprise.cluster.worlds.activity import Activity
from reprise.harness.history.operation import Operation
from reprise.harness.records.explanation import CodePlaces, CrashStack
from reprise.reports.node_log import NodeLog
from reprise.reports.replica_lanes import PlannedHalt


class FindingContext(msgspec.Struct, frozen=True, kw_only=True):
    """What the run has stored, and whether it tested a `system`."""

    history: Sequence[Operation]
    trace: Sequence[Event]
    system: bool = False
    simulated: bool = False
    logs: Sequence[NodeLog] = ()
    activity: Activity | None = None
    stacks: Sequence[CrashStack] = ()
    places: CodePlaces = CodePlaces()
    planned: Sequence[PlannedHalt] = ()
