"""Poll a run for triggers: pass new trace events and recorded operations to a `TriggerMatcher`, in
order of time.

A real world collects the trace files of its nodes, so an event may arrive after a later one and the
trace is sorted again; new events are found by counting. A simulated node carries out a step at once
and charges its duration to the disk, so an event may be traced before its time and is kept until
then. Polling ends when every trigger has fired.
"""

from collections.abc import Sequence

from reprise.cluster.trace import Event
from reprise.cluster.worlds.world import World
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.triggers import Trigger, TriggerMatcher, trigger_event

LOOK_NS = {True: 1_000_000, False: 20_000_000}
"""Polling interval, by whether time is simulated. Polling a real world reads files."""


class TriggerPoller:
    """Polls one run for `triggers`."""

    def __init__(self, world: World, triggers: Sequence[Trigger]) -> None:
        self._world = world
        self._lookout = TriggerMatcher(triggers)
        self._seen: set[int] = set()
        """Identities of the events already handled. The world keeps all events, so identities are
        not reused.
        """
        self._ahead: list[Event] = []
        self._recorded: list[Operation] = []
        self.interval_ns = LOOK_NS["simulated-time" in world.capabilities] if triggers else 0

    @property
    def active(self) -> bool:
        """Whether any trigger has not fired yet."""
        return self._lookout.watching

    def record(self, operation: Operation) -> None:
        """Remember an operation of the history for the next poll."""
        if self.active:
            self._recorded.append(operation)

    def look(self, now_ns: int) -> list[Operation]:
        """Return an event for the generator for each trigger that has fired since the last poll."""
        recorded, self._recorded = self._recorded, []
        events = [*self._ahead, *self._new_events()]
        self._ahead = [event for event in events if event.at_ns > now_ns]
        new: list[tuple[int, Event | Operation]] = [
            (event.at_ns, event) for event in events if event.at_ns <= now_ns
        ]
        new += [(operation.time_ns, operation) for operation in recorded]
        new.sort(key=lambda pair: pair[0])
        return [
            Operation(
                time_ns=now_ns, process=NEMESIS, type="info", f=trigger_event(number), node=node
            )
            for _, event in new
            for number, node in self._lookout.see(event)
        ]

    def _new_events(self) -> list[Event]:
        trace = self._world.trace()
        missing = len(trace) - len(self._seen)
        new: list[Event] = []
        for event in reversed(trace):
            if len(new) == missing:
                break
            if id(event) not in self._seen:
                new.append(event)
        self._seen.update(map(id, new))
        return new[::-1]
