"""Pair each fault in a run's trace with the event that has ended it: a partition with its heal, a
kill with the next start.

Checkers and reports use the pairs to tell which faults were in force at some time. Each fault also
has a kind, such as ``network`` or ``processes``; to give a new fault its kind, add a word of its
name to `_KIND_OF_WORD`.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from reprise.cluster.trace import DRIFT_ENDED, LIMIT_LIFTED, Event, Fault, Started, Stopped
from reprise.harness.checkers.disk_faults import is_file_damage

_KIND_OF_WORD: Final = {
    "kill": "processes",
    "power": "processes",
    "pause": "processes",
    "stop": "processes",
    "cut": "network",
    "partition": "network",
    "connection": "network",
    "slice": "network",
    "loss": "network",
    "lose": "network",
    "delay": "network",
    "reorder": "network",
    "duplicate": "network",
    "duplication": "network",
    "disk": "disk",
    "fsync": "disk",
    "full": "disk",
    "eio": "disk",
    "rot": "disk",
    "damage": "disk",
    "clock": "clock",
    "skew": "clock",
    "member": "membership",
    "membership": "membership",
}
"""A word in the name of an action -> its kind."""

ENDING: Final = {
    "heal": "network",
    "resume": "processes",
    "start": "processes",
    "heal-disk": "disk",
    "disk-heal": "disk",
    "reset-clocks": "clock",
    "clock-right": "clock",
    DRIFT_ENDED: "clock",
}
"""Action that ends spans -> their kind. Those in `OF_TARGET` end only spans of their target."""

OF_TARGET: Final = frozenset({"resume", "start", "clock-right", DRIFT_ENDED, "disk-heal"})
LASTING: Final = frozenset({"processes", "network", "disk", "clock"})
CUTS: Final = frozenset({"cut", "cut-clients"})
"""Actions that replace the earlier one of their name."""
IGNORED: Final = frozenset({"dropped"})
"""Counts of a fault's effects; the fault itself has a span."""
_NO_FAULTS: Final = frozenset({*ENDING, *IGNORED, LIMIT_LIFTED, "catch-up", "disarm"})


def is_fault(action: str) -> bool:
    """Return whether an action of a world injects a fault, and does not undo one."""
    name = action.replace("_", "-")
    return name not in _NO_FAULTS and not name.startswith("stop-")


def is_lasting(name: str) -> bool:
    """Return whether the fault with this name is in force until something undoes it."""
    return kind_of(name) in LASTING and name != "kill-process"


class PairedFault(msgspec.Struct, eq=False):
    """The event with which a fault began, and that with which it ended. One that nothing can undo,
    such as a stalled thread, does not last.
    """

    begin: Event
    lasts: bool = True
    end: Event | None = None

    def touches(self, since_ns: int, until_ns: int) -> bool:
        """Return whether it was in force at some moment of this time."""
        last = self.end if self.lasts else self.begin
        return self.begin.at_ns <= until_ns and (last is None or since_ns <= last.at_ns)


def paired_faults(events: Iterable[Event]) -> list[PairedFault]:
    """Return all faults in the order of their beginnings. A kill lasts until the next start."""
    faults: list[PairedFault] = []
    active: list[PairedFault] = []
    for event in events:
        if not isinstance(event, (Fault, Started, Stopped)):
            continue
        for fault in active:
            if _ends(event, fault.begin):
                fault.end = event
        active = [fault for fault in active if fault.end is None]
        if isinstance(event, Stopped) and event.cause in {"kill", "power"}:
            lasts = True
        elif isinstance(event, Fault) and is_fault(event.action) and not _is_empty_cut(event):
            lasts = is_lasting(_name(event))
        else:
            continue
        faults.append(PairedFault(event, lasts))
        active += faults[-1:] if lasts else []
    return faults


def faults_in_force(events: Iterable[Event]) -> list[Fault]:
    """Return the faults that no later event undid, other than kills and power losses."""
    active = [fault.begin for fault in paired_faults(events) if fault.lasts and fault.end is None]
    return [begin for begin in active if isinstance(begin, Fault)]


def _ends(event: Event, begin: Event) -> bool:
    """Return whether `event` undoes the fault that has begun with `begin`, or replaces it."""
    if not isinstance(begin, Fault) or begin.action == "clean-stop":
        return isinstance(event, Started) and event.node == begin.node
    if not isinstance(event, Fault):
        return isinstance(event, Stopped) and (begin.action, begin.target) == ("pause", event.node)
    name = _name(event)
    if name in ENDING or name.startswith("stop-"):
        kind = ENDING.get(name) or kind_of(name.removeprefix("stop-"))
        target = event.target if name in OF_TARGET else ""
        hit = kind == kind_of(_name(begin)) and target in ("", begin.target)
        return hit and not is_file_damage(begin)
    return name == _name(begin) and (name in CUTS or event.target == begin.target)


def _name(fault: Fault) -> str:
    return fault.action.replace("_", "-")


def _is_empty_cut(fault: Fault) -> bool:
    return _name(fault) in CUTS and not fault.target


def kind_of(name: str) -> str:
    """Return the kind of the fault with this name."""
    return next((_KIND_OF_WORD[word] for word in name.split("-") if word in _KIND_OF_WORD), "other")
