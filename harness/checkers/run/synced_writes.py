"""A checker that only counts: the acknowledged writes that were read back after a majority of the
nodes had lost power at once.

The count is the evidence behind a pass's claim that synced writes survive. The verdict is always
valid: the checkers of the workloads find the writes that are lost.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from reprise.cluster.node_names import is_majority
from reprise.cluster.trace import Event, Started, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import NEMESIS, READ_BACK, Operation
from reprise.harness.history.promise_calls import is_call

SURVIVED: Final = "synced writes survived"


class MemoryLoss(NamedTuple):
    """A time at which these nodes have lost all that they had in memory."""

    at_ns: int
    nodes: set[str]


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
                "{writes_before_power_losses} read back after "
                "{power_losses_of_majorities:power loss/power losses} of a majority",
                counter="writes_before_power_losses",
            ),
        ),
    )

    def __init__(
        self, nodes: Collection[str], *, is_built_in: bool = True, counts_transfers: bool = True
    ) -> None:
        """Only a workload that `is_built_in` is known to read its writes back. Without
        `counts_transfers` the system promises just the total, which a lost transfer keeps.
        """
        self._nodes, self._is_built_in = nodes, is_built_in
        self._counts_transfers = counts_transfers

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick."""
        losses = losses_of_majorities(run.trace, self._nodes)
        writes = 0
        if self._is_built_in and losses:
            by_workload = defaultdict(list)
            for operation in filter(self._counts, run.history):
                by_workload[workload_of(operation.f)].append(operation)
            writes = sum(read_back(events, losses) for events in by_workload.values())
        facts = {"writes_before_power_losses": writes, "power_losses_of_majorities": len(losses)}
        return Verdict(valid=True, facts=facts)

    def _counts(self, event: Operation) -> bool:
        """The rules of a promise need not read its writes back."""
        if event.process == NEMESIS or is_call(event.value):
            return False
        is_here = event.type == "invoke" or (event.type == "ok" and event.node in self._nodes)
        return is_here and (self._counts_transfers or plain_name(event.f) != "transfer")


def losses_of_majorities(trace: Sequence[Event], nodes: Collection[str]) -> list[MemoryLoss]:
    """Return when a majority of `nodes` was without power at once."""
    off: set[str] = set()
    losses: list[MemoryLoss] = []
    for event in rare_events(trace):
        if isinstance(event, Started):
            off.discard(event.node)
        elif isinstance(event, Stopped) and event.cause == "power":
            was_majority = is_majority(off, nodes)
            off |= {event.node} & {*nodes}
            if is_majority(off, nodes) and not was_majority:
                losses.append(MemoryLoss(event.at_ns, set()))
            if is_majority(off, nodes):
                losses[-1].nodes.update(off)
    return losses


def read_back(events: Sequence[Operation], losses: Sequence[MemoryLoss]) -> int:
    """Count the writes that were acknowledged before a loss, and shown by a read begun after it.

    Only a node that has lost its power can show that: another may answer from its memory.
    """
    losses_ns = [loss.at_ns for loss in losses]
    fresh: Counter[str] = Counter()
    exposed: Counter[str] = Counter()
    invoked_since: set[int] = set()
    count = past = 0
    for event in events:
        if (past_now := bisect_right(losses_ns, event.time_ns)) > past:
            exposed, fresh, past = exposed + fresh, Counter(), past_now
            invoked_since.clear()
        overwrites = plain_name(event.f) in ("write", "cas")
        for item in written_by(event) if overwrites else ():
            del exposed[item], fresh[item]  # a read shows only the last write of a value
        if event.type == "invoke":
            invoked_since.add(event.process)
            continue
        if exposed and event.process in invoked_since and event.node in losses[past - 1].nodes:
            count += sum(exposed.pop(item, 0) for item in shown_by(event, exposed))
        fresh.update(written_by(event))
    return count


def written_by(event: Operation) -> list[str]:
    """Return a text for each item that `event` writes."""
    match plain_name(event.f), event.value:
        case ("write", [key, value, *_]) | ("cas", [key, [_, value]]):
            return [f"{key}={value}"]
        case "txn", [*steps]:
            return [f"{key}={value}" for f, key, value in steps if f != "r"]
        case "add", {"element": element}:
            return [str(element)]
        case "add" | "enqueue" | "transfer", element:
            return [str(element)]
    return []


def shown_by(event: Operation, exposed: Collection[str]) -> list[str]:
    """Return the items that `event` has read; for a sum, all that are `exposed`."""
    match plain_name(event.f), event.value:
        case f, [str(key), value] if f in ("read", READ_BACK):
            return [f"{key}={value}"]
        case "read", [*elements]:
            return [*map(str, elements)]
        case "read", int() | dict():  # a sum depends on every write
            return [*exposed]
        case "txn", [*steps]:
            return [
                f"{key}={element}" for f, key, seen in steps if f == "r" for element in seen or ()
            ]
        case "watch", {"events": changes}:
            return [f"{key}={value}" for _, key, value in changes]
    return [str(event.value)] if plain_name(event.f) == "dequeue" else []
