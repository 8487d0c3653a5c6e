"""Triggers: moments defined by events, such as "the 2nd `snap.renamed` on a follower after the
leader changed".

    [faults.when]
    kind = "event"
    event = "point"
    point = "snap.renamed"
    nth = 2
    on = "follower"
    after = { event = "leader-changed" }

A `Trigger` names a kind of event, conditions on its fields and a count; it may start counting only
after another trigger has fired. A `TriggerMatcher` sees all events in order and returns the
triggers that fire. The result depends on the events only, so it is the same in every world. Add a
kind of event to `EVENTS`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, Any, Final

import msgspec

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.trace import (
    Applied,
    Event,
    Fault,
    Halted,
    HitPoint,
    Installed,
    Passed,
    Reconfigured,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
)
from reprise.harness.generator.schedule import TRIGGER_PREFIX
from reprise.harness.history.operation import Kind, Operation

ROLES: Final = ("leader", "follower", "candidate", "pre_candidate")
DECISIONS: Final = (
    "noop_entry",
    "configuration",
    "kv",
    "lease",
    "rejected",
    "insert",
    "advance",
    "noop",
    "noop_older",
    "keys",
    "halt",
)


class Trigger(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True
):
    """The `nth` event of a kind (see `EVENTS`), counted from the moment at which `after` fired,
    else from the start of the run.

    `on` is the node or role where the event happens. The other fields are conditions for kinds that
    have them; ``""`` matches everything.
    """

    event: str
    nth: Annotated[int, msgspec.Meta(ge=1)] = 1
    on: str = ""
    point: str = ""
    action: str = ""
    role: str = ""
    cause: str = ""
    decision: str = ""
    f: str = ""
    type: Kind = "ok"
    after: Trigger | None = None


class _Kind(msgspec.Struct, frozen=True):
    """A kind of event. `fields` are the conditions that a trigger may have, with their allowed
    values (empty: any).

    `needed` is the condition that a trigger must have, or ``""``.
    """

    matches: Callable[[Any], bool]
    fields: Mapping[str, tuple[str, ...]] = {}
    needed: str = ""


def _is(*kinds: type) -> Callable[[Any], bool]:
    return lambda event: type(event) in kinds


EVENTS: Final[dict[str, _Kind]] = {
    "point": _Kind(_is(Passed), {"point": ()}, "point"),
    "struck": _Kind(_is(HitPoint), {"point": (), "action": ("kill", "power", "stall", "error")}),
    "role": _Kind(_is(RoleChanged), {"role": ROLES}, "role"),
    "leader-changed": _Kind(lambda _event: False),  # `TriggerMatcher` compares leaders instead
    "restarted": _Kind(lambda event: type(event) is Started and event.incarnation > 1),
    "stopped": _Kind(_is(Stopped), {"cause": ("kill", "power", "halt", "error", "stop")}),
    "halted": _Kind(_is(Halted)),
    "snapshot": _Kind(_is(SnapshotTaken)),
    "installed": _Kind(_is(Installed)),
    "applied": _Kind(_is(Applied), {"decision": DECISIONS}),
    "reconfigured": _Kind(_is(Reconfigured)),
    "fault": _Kind(_is(Fault), {"action": ()}),
    "operation": _Kind(_is(Operation), {"f": (), "type": ()}, "f"),
}
"""The kinds of events.

In order: a crash point reached, or acted on; a new role; a leader that replaces another; a node
restarted, or stopped; a halt; a snapshot taken, or installed; an entry applied; a configuration in
force; a fault of the world; an operation.
"""


class _Watch:
    """The state of one trigger: the conditions that are left, the first of them last, and how many
    events that one still needs.
    """

    def __init__(self, number: int, trigger: Trigger) -> None:
        self.number = number
        self._chain = chain_of(trigger)
        self._left = self._chain[-1].nth

    def see(self, event: Any, *, changed: bool, role: str) -> bool:
        """Return whether the trigger fires with this event."""
        if not _matches(self._chain[-1], event, changed=changed, role=role):
            return False
        self._left -= 1
        if self._left:
            return False
        self._chain.pop()
        if not self._chain:
            return True
        self._left = self._chain[-1].nth
        return False


class TriggerMatcher:
    """Matches events against `triggers`."""

    def __init__(self, triggers: Sequence[Trigger]) -> None:
        self._watches = [_Watch(number, trigger) for number, trigger in enumerate(triggers)]
        self._roles: dict[str, str] = {}
        self._leaders: dict[str, bool] = {}
        """The leaders that were not replaced -> whether they still lead."""

    @property
    def watching(self) -> bool:
        """Whether any trigger has not fired yet."""
        return bool(self._watches)

    def see(self, event: Event | Operation) -> list[tuple[int, str]]:
        """Record the next event and return the triggers that fire with it: number, and the node of
        the event.
        """
        changed = self._update_roles(event)
        role = self._roles.get(event.node, "follower")
        fired = [
            watch.number for watch in self._watches if watch.see(event, changed=changed, role=role)
        ]
        self._watches = [watch for watch in self._watches if watch.number not in fired]
        return [(number, event.node) for number in fired]

    def _update_roles(self, event: Event | Operation) -> bool:
        """Update roles and leaders; return whether a leader replaces another node."""
        if type(event) is RoleChanged:
            self._roles[event.node] = event.role
            if event.role == "leader" and service_of(event.node) == OWN:
                return self._add_leader(event)
        elif type(event) is Started:
            self._roles.pop(event.node, None)
        if type(event) in (RoleChanged, Started, Stopped) and event.node in self._leaders:
            self._leaders[event.node] = False
        return False

    def _add_leader(self, event: RoleChanged) -> bool:
        """Return whether the node replaces a leader. A system has no terms and may have several
        leaders, so there it replaces only those that have stopped or stepped down.
        """
        comes_back = not self._leaders.pop(event.node, True)
        before = len(self._leaders)
        if event.term:
            self._leaders.clear()
        elif not comes_back:
            self._leaders = {node: leads for node, leads in self._leaders.items() if leads}
        has_replaced = len(self._leaders) < before
        self._leaders[event.node] = True
        return has_replaced


def _role_of(event: Any, role: str) -> str:
    """Return the role of the event's node; roles mean no nodes of a system's further services."""
    return getattr(event, "role", role) if service_of(event.node) == OWN else ""


def _matches(trigger: Trigger, event: Any, *, changed: bool, role: str) -> bool:
    if trigger.event == "leader-changed":
        happened = changed
    else:
        happened = EVENTS[trigger.event].matches(event)
    return (
        happened
        and trigger.on in ("", event.node, _role_of(event, role))
        and all(
            getattr(trigger, field) in ("", getattr(event, field))
            for field in EVENTS[trigger.event].fields
        )
    )


def trigger_event(number: int) -> str:
    """Return the `f` of the event that tells a generator that trigger `number` fired. No operation
    has this name.
    """
    return f"{TRIGGER_PREFIX}{number}"


def conditions_of(trigger: Trigger) -> Mapping[str, Any]:
    """Return the conditions of `trigger` that differ from their defaults."""
    defaults = dict(zip(Trigger.__struct_fields__[1:], Trigger.__struct_defaults__, strict=True))
    given = {
        name: getattr(trigger, name) for name in defaults if name not in ("nth", "on", "after")
    }
    return {name: value for name, value in given.items() if value != defaults[name]}


def chain_of(trigger: Trigger) -> list[Trigger]:
    """Return `trigger` and all that it waits for, the first to fire last."""
    chain = [trigger]
    while chain[-1].after is not None:
        chain.append(chain[-1].after)
    return chain
