"""Collects the trace of a simulated run of the reference cluster, and computes its *fingerprint*: a
hash by which two runs of one seed are seen to be the same.

Times and the `replay` field are set here, because only the world knows its time and a node's
earlier incarnations.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from hashlib import blake2b

import msgspec

from reprise.cluster.trace import DRIFT_ENDED, Applied, Event, Fault
from reprise.cluster.worlds.reference.simulator.kernel import Kernel
from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot

_stamp = msgspec.structs.force_setattr


class SimRecorder:
    """Stores the events in `trace` and passes each to the `observers`."""

    def __init__(
        self,
        kernel: Kernel,
        slots: Mapping[str, SimSlot],
        observers: Sequence[Callable[[Event], None]],
    ) -> None:
        self.trace: list[Event] = []
        self._kernel = kernel
        self._slots = slots
        self._observers = observers
        self._highest_applied: dict[tuple[str, int], int] = {}
        self._mix = 0

    def record(self, event: Event) -> None:
        """Set the event's time, store it, and pass it to the observers."""
        now_ns = self._kernel.now_ns
        slot = self._slots.get(event.node)
        if slot is not None:
            now_ns += slot.disk.elapsed_ns
        _stamp(event, "at_ns", now_ns)
        if type(event) is Applied:
            key = (event.node, event.group)
            highest = self._highest_applied.get(key, 0)
            if event.index <= highest:
                _stamp(event, "replay", True)
            elif event.decision != "halt":
                self._highest_applied[key] = event.index
        self.trace.append(event)
        for observe in self._observers:
            observe(event)

    def fault(self, action: str, target: str, amount: int = 0) -> Fault:
        """Record that the world did `action` to a node or to links; see `Fault`."""
        node = target if target in self._slots else ""
        fault = Fault(node=node, incarnation=0, action=action, target=target, amount=amount)
        self.record(fault)
        return fault

    def delivered(self, slot: SimSlot, what: int) -> None:
        """Add the arrival of a message (`what`: its term) or request (its number) to the
        fingerprint only.
        """
        self._mix = hash((self._mix, self._kernel.now_ns, slot.number, what))

    def fingerprint(self) -> str:
        """Return a hash of all events and deliveries; equal runs have equal fingerprints."""
        digest = blake2b(self._mix.to_bytes(8, "big", signed=True), digest_size=16)
        # The end of a drift is hashed as a change of the rate. Its name must not change what a seed
        # is known by.
        events = [
            msgspec.structs.replace(event, action="clock-rate")
            if type(event) is Fault and event.action == DRIFT_ENDED
            else event
            for event in self.trace
        ]
        digest.update(msgspec.msgpack.encode(events))
        return digest.hexdigest()
