"""Counts the writes that have had to survive a power loss of a cluster. Always valid: the checkers
of the workloads find those that are lost.
"""

from collections.abc import Collection
from typing import Final

from cluster.node_names import is_majority
from cluster.trace import Started, Stopped
from harness.checkers.checker import Run, Verdict
from harness.checkers.trace_views import rare_events
from harness.checkers.traits import Tick, Traits
from harness.history.joint import plain_name
from harness.history.operation import Operation
from harness.history.promised import is_call

SURVIVED: Final = "synced writes survived"
_WRITES: Final = ("write", "cas", "add", "enqueue", "transfer")


class SyncedWrites:
    """Only a majority of `nodes` that are without power at once counts, since the others could give
    a minority back what it has lost.
    """

    name = "synced writes"
    traits = Traits(
        promise="none",
        scope="the run",
        is_main=True,
        rests_on_data=True,
        ticks=(
            Tick(
                SURVIVED,
                "{writes_before_power_losses} before "
                "{power_losses_of_majorities:power loss/power losses} of a majority",
            ),
        ),
    )

    def __init__(self, nodes: Collection[str], *, is_built_in: bool = True) -> None:
        """Only a workload that `is_built_in` is known to read its writes back."""
        self._nodes, self._is_built_in = nodes, is_built_in

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick."""
        off: set[str] = set()
        losses_ns = []
        for event in rare_events(run.trace):
            if isinstance(event, Started):
                off.discard(event.node)
            elif isinstance(event, Stopped) and event.cause == "power":
                was_majority = is_majority(off, self._nodes)
                off |= {event.node} & {*self._nodes}
                if is_majority(off, self._nodes) and not was_majority:
                    losses_ns.append(event.at_ns)
        last_ns = max(losses_ns, default=0)
        before = (one for one in run.history if one.time_ns < last_ns and one.node in self._nodes)
        writes = sum(map(_is_acknowledged_write, before)) if self._is_built_in else 0
        facts = {"writes_before_power_losses": writes, "power_losses_of_majorities": len(losses_ns)}
        return Verdict(valid=True, facts=facts)


def _is_acknowledged_write(operation: Operation) -> bool:
    """The rules of a promise need not read its writes back, so these do not count."""
    if operation.type != "ok" or is_call(operation.value):
        return False
    f = plain_name(operation.f)
    return f in _WRITES or (f == "txn" and any(step[0] != "r" for step in operation.value))
