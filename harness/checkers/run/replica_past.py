"""List the faults that one node has had in a span of time, from the trace of a run.

When a replica differs from its peers, the finding names what happened to it since it last agreed,
such as "a partition, a kill". The other functions tell which nodes crashed or lost their disks.
"""

import re
from itertools import groupby
from typing import Final

from reprise.cluster.old_disks import OLD_DISK, WIPED_DISK
from reprise.cluster.trace import Event, Fault, Repaired, Restored, Stopped
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.disk_faults import is_disk_fault
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.checkers.trace_views import rare_events

_STOPS: Final = {
    "kill": "a kill",
    "power": "a power loss",
    "stop": "a clean stop",
    "error": "an exit",
}
_FAULTS: Final = {
    "cut": "a partition",
    "degrade": "bad links",
    "hold-connection": "a late request",
    "slice-messages": "sliced messages",
    "pause": "a pause",
    "clock-set": "a wrong clock",
    "kill-process": "a kill of one process",
    "remove": "its removal",
    "new-identity": "a new name and address",
    "disk-slow": "a slow disk",
    OLD_DISK: "an old disk",
    WIPED_DISK: "a wiped disk",
}
_DELAYS: Final = ("pause", "disk-slow")
_OF_OPERATORS: Final = {Repaired: "a repair", Restored: "a restore"}
_NAMED_MAX: Final = 8


def _between(since_ns: int, until_ns: int, run: Run) -> list[Event]:
    return [event for event in rare_events(run.trace) if since_ns < event.at_ns <= until_ns]


def removed(since_ns: int, until_ns: int, run: Run) -> set[str]:
    """Return the nodes that have lost their disks in this time, as by leaving the cluster."""
    return {
        event.node
        for event in _between(since_ns, until_ns, run)
        if isinstance(event, Restored)
        or (isinstance(event, Fault) and event.action in ("remove", WIPED_DISK))
    }


def crashes_between(since_ns: int, until_ns: int, run: Run) -> dict[str, int]:
    """Return when each node has last crashed in this time, if it has kept its disk."""
    stops = (event for event in _between(since_ns, until_ns, run) if isinstance(event, Stopped))
    wiped = removed(since_ns, until_ns, run)
    return {
        stop.node: stop.at_ns for stop in stops if stop.cause in CRASHES and stop.node not in wiped
    }


def has_only_restarted(node: str, since_ns: int, until_ns: int, run: Run) -> bool:
    """Return whether `node` was stopped in this time, and no other fault can have changed it."""
    events = [event for event in _between(since_ns, until_ns, run) if _phrase(event, node)]
    harmful = [
        event for event in events if not (isinstance(event, Fault) and event.action in _DELAYS)
    ]
    return bool(harmful) and all(isinstance(event, Stopped) for event in harmful)


def gone_through(node: str, since_ns: int, until_ns: int, run: Run) -> list[str]:
    """Describe, in order, the faults that have hit `node` in this time; of many, the last."""
    events = _between(since_ns, until_ns, run)
    past = [
        phrase for phrase, _ in groupby(filter(None, (_phrase(event, node) for event in events)))
    ]
    if len(past) > _NAMED_MAX:
        return [f"{len(past) - _NAMED_MAX + 1} earlier faults", *past[1 - _NAMED_MAX :]]
    return past


def _phrase(event: Event, node: str) -> str:
    if isinstance(event, Fault) and node in re.split("[ >]", event.target):
        return _FAULTS.get(event.action) or ("a failing disk" if is_disk_fault(event) else "")
    if isinstance(event, Stopped) and event.node == node and event.cause in _STOPS:
        is_at_a_site = event.cause in CRASHES and event.message
        return f"{_STOPS[event.cause]} {event.message}" if is_at_a_site else _STOPS[event.cause]
    return _OF_OPERATORS.get(type(event), "") if event.node == node else ""
