"""A checker that only counts: the faults, crashes, elections and snapshot installs in a run's
trace.

The counts are *facts*, named numbers in the results. A scenario may require some of them to be
above zero, so that a pass rests on faults that really happened. The functions read from such facts
which kinds of fault have fired, and which were tried without effect.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from reprise.cluster.node_names import service_of
from reprise.cluster.trace import (
    Event,
    Fault,
    Halted,
    HitPoint,
    Installed,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
    Transferred,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.memberships import joined_by_change
from reprise.harness.checkers.run.fault_effects import (
    TEAR,
    WITHOUT_EFFECT,
    WRITES_TORN,
    effects_of,
    without_effect,
)
from reprise.harness.checkers.run.fired_faults import (
    AT_POINT_ONLY,
    AT_POINTS,
    CRASHES,
    FIRED,
    MEMBERSHIP_CHANGE,
    fired_counts,
    fired_faults,
)
from reprise.harness.checkers.run.paired_faults import is_fault
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Traits

_EXIT_FACTS = {"halt": "halted_exits", "error": "error_exits"}

KINDS_OF_FAULT = {
    "kill": ("kill",),
    "power": ("power",),
    "pause": ("pause",),
    "partition": ("cut",),
    "packet": ("degrade",),
    "clients": ("cut-clients",),
    "clock": ("clock-rate",),
    "realtime": ("clock-set",),
    "disk": ("disk-eio", "disk-full", "disk-short", "disk-small"),
    "damage": ("disk-flip",),
}
"""Nemesis -> the names of its kind of fault in the record of `fired_faults`."""
_IN_VAIN = {
    "partition": "no partition had an effect: none separated nodes that talk to each other",
    "disk": "no call got an error of its disk: nothing was written or synced while it failed",
    TEAR: "no write was torn (left half done by a crash): that needs a write across two disk "
    "sectors; write longer values (-o value_bytes=N, if the client pads to it)",
}


def fired_kinds(facts: Mapping[str, Any]) -> set[str]:
    """Return the nemeses whose kind of fault a run or a search with these `facts` has had,
    whichever nemesis made it.
    """
    counts = fired_counts(facts)
    seen = {name for name, own in KINDS_OF_FAULT.items() if any(map(counts.get, own))}
    return seen | {name for name, count in facts.get("named_faults", {}).items() if count}


def has_fired_alike(facts: Mapping[str, Any], failed: Mapping[str, Any]) -> bool:
    """Return whether a run with these `facts` had the exact faults of the run that has `failed`.

    A run also passes if the program never reaches an armed crash point, for example because a file
    has another name now. That says nothing about the bug.
    """

    def crash_points(of: Mapping[str, Any]) -> int:
        return int(of.get("disk_crashes", 0) + sum(of.get("crash_points_hit", {}).values()))

    kinds = fired_kinds(facts)
    if failed.get("counts_idle_faults"):
        # Its counts include the correction of a clock, and disks that failed no call.
        kinds |= {"clock", *kinds_without_effect(facts)}
    has_all_kinds = kinds >= fired_kinds(failed)
    return has_all_kinds and crash_points(facts) >= crash_points(failed)


def kinds_without_effect(facts: Mapping[str, Any]) -> list[str]:
    """Return the nemeses whose kind of fault was made, but never with an effect."""
    idle, faults = facts.get(WITHOUT_EFFECT, {}), fired_counts(facts)
    return [
        name
        for name, own in KINDS_OF_FAULT.items()
        if any(map(idle.get, own)) and not any(map(faults.get, own))
    ]


def in_vain(facts: Mapping[str, Any]) -> list[str]:
    """Describe the kinds of fault that were tried, and never had an effect."""
    kinds = kinds_without_effect(facts)
    if facts.get(WITHOUT_EFFECT, {}).get(TEAR) and not facts.get(WRITES_TORN):
        kinds.append(TEAR)
    return [_IN_VAIN[kind] for kind in kinds]


class CrashFacts:
    """Counts events of the trace."""

    name = "crashes"
    traits = Traits(promise="none", judges_part=True, scope="the run")

    def check(self, run: Run) -> Verdict:
        """See `Checker`. `restores` counts stores rebuilt from a snapshot, `installs` snapshots
        received from a leader.

        `membership_changes` counts applied configurations (a joint one when it was left),
        `leader_transfers` leaders that the previous leader asked to take over, `joins_by_snapshot`
        new members that received a snapshot.
        """
        counts = Counter(dict.fromkeys(_FACTS, 0))
        points: Counter[str] = Counter()
        undone: Counter[str] = Counter()
        started: dict[tuple[str, int], int] = {}
        joining = dict(joined_by_change(run.trace))
        events = rare_events(run.trace)
        counts["leader_changes"] = _leader_changes(events)
        for event in events:
            if isinstance(event, HitPoint):
                points[event.point] += 1
            elif isinstance(event, Stopped) and event.cause not in CRASHES:
                counts[_EXIT_FACTS.get(event.cause, "clean_stops")] += 1
            elif isinstance(event, Started):
                first = started.setdefault((event.node, event.group), event.incarnation)
                counts["restarts"] += event.incarnation != first and event.group == 0
                counts["restores"] += event.restored
                counts["torn_tails_cut"] += event.torn_bytes > 0
            elif isinstance(event, SnapshotTaken):
                counts["snapshots"] += 1
            elif isinstance(event, Installed):
                counts["installs"] += 1
                if (event.node, event.group) in joining:
                    del joining[event.node, event.group]
                    counts["joins_by_snapshot"] += 1
            elif isinstance(event, Transferred):
                counts["leader_transfers"] += 1
            elif isinstance(event, Halted):
                counts["halts"] += 1
            elif isinstance(event, Fault) and event.action == "dropped":
                counts["packets_dropped"] += event.amount
            elif isinstance(event, Fault) and not is_fault(event.action):
                undone[event.action] += 1
        facts = {**counts, "crash_points_hit": dict(sorted(points.items()))}
        return Verdict(valid=True, facts=facts | _of_faults(run, undone))


def _of_faults(run: Run, undone: Counter[str]) -> dict[str, Any]:
    """Return the facts that count the faults which fired, and those which had no effect.

    The table ``faults`` has the `Fault` events among them, and the actions that have `undone` some.
    """
    record = fired_faults(run)
    fired = Counter(fault.fault for fault in record)
    of_other_events = {*CRASHES, *AT_POINT_ONLY.values(), MEMBERSHIP_CHANGE}
    of_world = {name: count for name, count in fired.items() if name not in of_other_events}
    at_points = Counter(fault.fault for fault in record if fault.point and fault.fault in CRASHES)
    facts = {
        "kills": fired["kill"],
        "power_losses": fired["power"],
        "membership_changes": fired[MEMBERSHIP_CHANGE],
        "links_cut": sum(len(fault.target.split()) for fault in record if fault.fault == "cut"),
        "faults": dict(sorted((of_world | undone).items())),
        FIRED: dict(sorted(fired.items())),
    }
    optional = {
        AT_POINTS: dict(at_points),
        WRITES_TORN: sum(effects.writes_torn for effects in effects_of(run).values()),
        WITHOUT_EFFECT: dict(sorted(without_effect(run).items())),
    }
    return facts | {name: value for name, value in optional.items() if value}


_FACTS = (
    "kills",
    "power_losses",
    *_EXIT_FACTS.values(),
    "clean_stops",
    "halts",
    "installs",
    "joins_by_snapshot",
    "leader_changes",
    "leader_transfers",
    "membership_changes",
    "links_cut",
    "packets_dropped",
    "restarts",
    "restores",
    "snapshots",
    "torn_tails_cut",
)


def _leader_changes(events: Iterable[Event]) -> int:
    """Count the new leaders. A system has no terms, and may have several leaders from its start; so
    one is new only after a node of its service has stopped or stepped down.
    """
    changes = 0
    leaders: dict[tuple[str, int], tuple[str, int]] = {}
    disturbed: set[str] = set()
    for event in events:
        if isinstance(event, RoleChanged) and event.role == "leader":
            service, leader = service_of(event.node), (event.node, event.term)
            is_other = leaders.get((service, event.group), leader) != leader
            changes += is_other and (event.term > 0 or service in disturbed)
            leaders[service, event.group] = leader
        elif isinstance(event, RoleChanged | Stopped):
            disturbed.add(service_of(event.node))
    return changes
