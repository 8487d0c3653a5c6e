"""Tells who the members of a system's cluster must be, by the changes that Reprise has made, and
records beside that whom the nodes list. `harness.runner.member_lists` asks the nodes.
"""

from __future__ import annotations

from reprise.cluster.node_names import OWN
from reprise.cluster.trace import Identity, MembersListed
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder


class MemberRecord:
    """The members of the system's own nodes."""

    def __init__(self, slots: NodeSlots, trace: TraceRecorder) -> None:
        self._slots = slots
        self.record = trace.record
        self.is_known = True
        """Not in a run on a crash state, which may have cut off a change of members, and not once
        the lists were wrong.
        """

    def due(self) -> MembersListed | None:
        """Return a comparison that lacks only the answers; None while the members are open.

        They are during a change, and while a member is down: a store may strike that out itself.
        """
        slots = self._slots.of_service(OWN)
        members = [slot for slot in slots if not _is_removed(slot)]
        if not self.is_known or any(slot.wanted_back or not slot.running for slot in members):
            return None
        former = [identity for slot in slots for identity in slot.former_identities]
        return MembersListed(
            node="",
            incarnation=0,
            members={slot.name: _identity(slot) for slot in members},
            former=[*former, *map(_identity, filter(_is_removed, slots))],
        )


def _is_removed(slot: NodeSlot) -> bool:
    """Return whether the node is out, and nobody has begun to add it again."""
    return slot.is_out and slot.wanted_back is not None and not slot.wanted_back.is_set()


def _identity(slot: NodeSlot) -> Identity:
    return Identity(slot.node.name, slot.node.address)
