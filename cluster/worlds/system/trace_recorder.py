"""Collects the trace of a system's run: starts, exits, faults and changes of leaders."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import force_setattr

from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.real_time.fault_times import FaultTimes
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.node_slots import NodeSlots


class TraceRecorder:
    """Stamps events with the time of the run, and passes each on to the `listeners`."""

    def __init__(self, slots: NodeSlots, timeline: WallTimeline) -> None:
        self._slots, self._timeline = slots, timeline
        self.events: list[Event] = []
        """An event that has its time already is appended here, and reaches no listener."""
        self.listeners: list[Callable[[Event], None]] = []
        self.fault_times = FaultTimes(self.record_fault, timeline)

    def record(self, event: Event) -> None:
        """Add an event that happens now."""
        force_setattr(event, "at_ns", self._timeline.now_ns())
        self.events.append(event)
        for listener in self.listeners:
            listener(event)

    def record_fault(self, action: str, target: str) -> Fault:
        """Add a fault that happens now, and return its event."""
        node = target if target in self._slots.members else ""
        fault = Fault(node=node, incarnation=0, action=action, target=target)
        self.record(fault)
        return fault

    def move_to_start(self) -> None:
        """Give all events so far the time 0, because the time of the run begins anew."""
        for event in self.events:
            force_setattr(event, "at_ns", 0)

    def in_order(self) -> list[Event]:
        """Return the events by their time."""
        self.events.sort(key=lambda event: event.at_ns)
        return self.events
