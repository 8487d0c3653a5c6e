"""Build the planned faults of a system, and sort them in the order in which a search tries them.
Pure.

A search makes many runs within a budget of time. A *planned fault* is one thing that it wants to
have tried: a fault from `listed_faults` at one service or role, perhaps at a *crash site* (a file
operation, child process or maintenance operation) that earlier runs have seen. The budget may end
at any time, so cheap faults, and those most likely to find a bug, come first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from reprise.harness.list_entries import (
    BUSY,
    IDLE,
    OVERWRITE,
    RUNNING,
    SERVING,
    STARTING,
    STARTING_CLEANLY,
    ChildPlace,
    FilePlace,
    MaintenancePlace,
    Place,
    place_from,
)
from reprise.nemesis.episodes import listed_faults as listed
from reprise.nemesis.episodes.everyday import Entry, Fault, Seen, Target
from reprise.nemesis.episodes.random_names import with_random_names_joined

ROLES: Final = ("follower", "leader")
LATER: Final = 4
"""An entry that promises little waits as if it took so many times as long."""
_RANDOM_NAMES_MIN: Final = 3
_OF_THE_LOAD: Final = 10
"""The load goes on during maintenance. An operation is taken for the load's, unless the most
frequent one comes so many times as often.
"""
_CHANGES_FIRST: Final = ("rename", "truncate", "unlink", "link", "create", "write")
"""Of equally rare operations, those come first that replace or destroy something."""
_FIRST: Final = (
    listed.OLD_DISK,
    listed.SNAPSHOT_TRANSFER,
    listed.FIRST_POWER_LOSS,
    listed.CLOCK_WAS_AHEAD,
    listed.REPLAY,
    listed.MINORITY_IS_DOWN,
    listed.MEMBER_IS_OUT,
    listed.SILENCE_AFTER_MAINTENANCE,
    listed.RESTORE,
    listed.WIPE,
    listed.UPGRADE,
    listed.SILENCE_AFTER_NEW_MEMBERS,
    listed.SLOW_JOINER,
    listed.LIFE_OF_A_NEW_MEMBER,
    listed.ELECTION_IN_A_JOIN,
    listed.KILL_OF_A_JOINER,
    listed.REMOVAL_IN_A_FAILOVER,
    listed.DOWNGRADE,
)
"""What a replicated store must survive, and a random episode hardly ever brings about."""


def entries_of(service: Target, settle_s: float, seen: Seen) -> Iterator[Entry]:
    """Yield the entries of a service, with those for the places that were `seen`."""
    scope = service.scope
    has_roles = scope.tells_leader and len(scope.nodes) > 1 and not service.is_dependency
    for fault in listed.FAULTS:
        if not (fault.applies(service) and {*fault.needs} <= {*scope.verbs}):
            continue
        roles = [role for role in ROLES if has_roles and fault.roles in ("each", role)]
        for target in [service._replace(role=role) for role in roles] or [service]:
            for place in _places_of(fault, target, seen):
                entry = Entry(target, fault, 0.0 if place else settle_s, place)
                # Where each start is awaited, one that fails with its disk would hold up all.
                fails_at_start = entry.needs_absence and "arm-error" in fault.needs
                if scope.starts_in_parts or not fails_at_start:
                    yield entry


def _places_of(fault: Fault[Any], target: Target, seen: Seen) -> Sequence[Place | None]:
    if fault.at_maintenance:
        return [*map(MaintenancePlace, target.scope.maintenance)]
    if not (fault.at_files or fault.at_children):
        return [None]
    counts = {place_from(words): count for words, count in seen.get(target.name, {}).items()}
    if fault.at_files:
        files = {place: count for place, count in counts.items() if isinstance(place, FilePlace)}
        joined = with_random_names_joined(files, _RANDOM_NAMES_MIN)
        places = [place for place in _rare_first(joined) if place.operation != OVERWRITE]
        if fault is listed.FULL_DISK:  # which refuses only new blocks
            places = [place for place in places if not joined[place._replace(operation=OVERWRITE)]]
        return fault.at_files(places)
    numbers = sorted({place.number for place in counts if isinstance(place, ChildPlace)})
    return [ChildPlace(number, moment) for number in numbers for moment in (BUSY, IDLE)]


def _rare_first(counts: Counter[FilePlace]) -> list[FilePlace]:
    """Return the places that are worth a turn of their own. Logs are cut and snapshots are made at
    the rare ones.
    """
    totals: Counter[tuple[str, str]] = Counter()
    for place, count in counts.items():
        totals[place.operation, place.files] += count

    most = max((count for place, count in counts.items() if place.phase == SERVING), default=0)

    def is_own(place: FilePlace) -> bool:
        if place.phase.startswith(RUNNING):
            return _OF_THE_LOAD * counts[place._replace(phase=SERVING)] <= most
        return place.phase != STARTING_CLEANLY or not counts[place._replace(phase=STARTING)]

    def rank(place: FilePlace) -> tuple[int, int, FilePlace]:
        change = (*_CHANGES_FIRST, place.operation).index(place.operation)
        return totals[place.operation, place.files].bit_length(), change, place

    return sorted(filter(is_own, counts), key=rank)


def beside_crash_states(entries: Sequence[Entry]) -> list[Entry]:
    """Return those of `entries` that no crash of all nodes stands for.

    Each kind of file keeps the errors of its disk, one crash with a bare majority, and one crash of
    a follower that creates it while the leader sends a snapshot.
    """
    kept: dict[object, Entry] = {}
    for entry in entries:
        fault, place = entry.fault, entry.place
        if not isinstance(place, FilePlace) or fault in (listed.CUT_TRANSFER, listed.LARGE_STATE):
            kept[entry.name] = entry
        elif fault not in (listed.KILL_AT_FILES, listed.POWER_LOSS_AT_FILES):
            kept.setdefault((fault, place.files), entry)
        elif not entry.needs_absence or (entry.is_in_install and place.operation == "create"):
            kept.setdefault((entry.is_in_install, place.files), entry)
    return [*kept.values()]


def cheapest_first(entries: Collection[Entry]) -> list[Entry]:
    """Return `entries` in the order in which a search tries them.

    Each further place of a fault waits longer than the one before, so that a program with many
    files still gets its other faults soon.
    """
    with_files = {
        planned.target.name for planned in entries if isinstance(planned.place, FilePlace)
    }
    turns: Counter[tuple[str, Fault[Any], bool, bool]] = Counter()

    def weight(entry: Entry) -> float:
        target, fault = entry.target, entry.fault
        if fault == listed.FIRST_POWER_LOSS and target.scope.among_services:  # most keep no files
            return listed.POWER_LOSS.cost_s * LATER
        if fault in _FIRST and (target.role != "leader" or fault.roles == "leader"):
            return _FIRST.index(fault) / len(_FIRST)
        if entry.place:
            kind = (target.name, fault, entry.needs_absence, entry.is_in_install)
            turns[kind] += 1
            turn = turns[kind]
            if (
                entry.is_in_install
                and turn == 1
                and (fault in (listed.CUT_TRANSFER, listed.POWER_LOSS_AT_FILES))
            ):
                return 0
            # A cluster has time for few entries, so the first ones should not be near twins.
            is_twin = target.role == "leader" or (
                bool(target.role) and fault == listed.KILL_AT_FILES
            )
            return entry.cost_s * (2 * turn - 1) * (2 if is_twin else 1)
        if fault in (listed.BURST, listed.MAINTENANCE, listed.MISSED_WRITES):
            return 1  # they show the places
        if fault == listed.KILL and target.role == "follower":
            return 1
        if (
            fault in (listed.KILL, listed.IDLE_RESTARTS)
            and target.name in with_files
            and not target.role
        ):
            return entry.cost_s / 2  # and these the places of a start
        if fault == listed.PAUSE_AMONG_PEERS:  # its first turn is mostly enough
            return entry.outage_s
        if fault in (listed.LONG_OUTAGE, listed.REPLAY):  # they are late enough by their cost
            return entry.cost_s
        # A client learns that its request may be half done, but what a worker leaves half done was
        # acknowledged long ago.
        is_later = target.has_clients or fault in (listed.IDLE_RESTARTS, listed.WRONG_CLOCK)
        return entry.cost_s * (LATER if is_later else 1)

    return sorted(entries, key=weight)
