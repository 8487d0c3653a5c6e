"""Records in the trace the faults that take real time to apply or to undo, such as 100 ms for a
partition.

Checkers excuse what a fault may have caused, so `Fault.at_ns` spans all the time in which any part
of it was in force. Pages show when all of it was, see `cluster.trace.effective_ns`.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from msgspec.structs import force_setattr

from reprise.cluster.trace import Fault
from reprise.cluster.worlds.real_time.timeline import WallTimeline


class FaultTimes:
    """A simulation takes no second time: each reading of its clock would change the run."""

    def __init__(self, record_fault: Callable[[str, str], Fault], timeline: WallTimeline) -> None:
        """`record_fault` adds an action and its target to the trace, with the present time."""
        self._record_fault, self._timeline = record_fault, timeline

    @contextmanager
    def applying(self, action: str, target: str) -> Iterator[Fault]:
        """Record a fault before the block that applies it. Without a target it only ends one."""
        fault = self._record_fault(action, target)
        yield fault
        if target and self._timeline.name != "sim":
            force_setattr(fault, "amount", self._timeline.now_ns() - fault.at_ns)

    @contextmanager
    def undoing(self, action: str, target: str) -> Iterator[None]:
        """Record the end of a fault after the block that undoes it."""
        began_ns = None if self._timeline.name == "sim" else self._timeline.now_ns()
        yield
        end = self._record_fault(action, target)
        if began_ns is not None:
            force_setattr(end, "amount", began_ns - end.at_ns)
