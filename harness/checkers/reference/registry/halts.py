"""Find in the trace the halts that took effect. A replica of the reference cluster *halts* at a log
entry that it must not apply, such as an invalid encryption entry.

A replica reports `Halted` when it refuses an entry. It then makes its commit index durable, and its
process exits. A crash in between leaves a replica that has not halted, and may never do so.
"""

from collections.abc import Sequence

from reprise.cluster.trace import Event, Halted, HitPoint, Stopped
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.checkers.trace_views import rare_events


def completed_halts(trace: Sequence[Event]) -> list[Halted]:
    """Return the halts with which a process has ended.

    A process with several Raft groups goes on to serve the others if a replica halts during its
    start. There a halt counts unless the process crashed in the middle of it.
    """
    events = rare_events(trace)
    halts = [event for event in events if type(event) is Halted]
    if any(event.group for event in events):
        crashed = {
            (event.node, event.incarnation)
            for event in events
            if type(event) is HitPoint and event.point == "eng.halt" and event.action in CRASHES
        }
        return [halt for halt in halts if (halt.node, halt.incarnation) not in crashed]
    ended_so = {
        (event.node, event.incarnation)
        for event in events
        if type(event) is Stopped and event.cause == "halt"
    }
    return [halt for halt in halts if (halt.node, halt.incarnation) in ended_so]
