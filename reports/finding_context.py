"""`FindingContext`: all stored records of a run, such as history, trace, logs and stacks, from
which a report builds the *card* (the section that explains one finding of a checker).
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from reprise.cluster.trace import Event
from reprise.cluster.worlds.activity import Activity
from reprise.harness.history.operation import Operation
from reprise.harness.records.explanation import CodePlaces, CrashStack
from reprise.reports.node_log import NodeLog
from reprise.reports.replica_lanes import PlannedHalt


class LoggedRequest(NamedTuple):
    """An operation on the reference cluster, and the log entries that hold its request."""

    invoked: Operation
    ended: Operation
    group: int
    indexes: list[int]
    words: str

    @property
    def phrase(self) -> str:
        """Such as ``entry 3: put 5``."""
        numbers = " and ".join(f"{index:,}" for index in self.indexes)
        return f"{'entry' if len(self.indexes) == 1 else 'entries'} {numbers}: {self.words}"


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
    requests: Sequence[LoggedRequest] = ()
