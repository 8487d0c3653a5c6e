"""Build the planned faults of a system, and sort them in the order in which a search tries them.
Pure.

A search makes many runs within a budget of time. A *planned fault* is one thing that it wants to
have tried: a fault from `listed_faults` at one service or role, perhaps at a *crash site* (a file
operation, child process, maintenance operation or Raft event) that earlier runs have seen. The
budget may end at any time, so cheap faults, and those most likely to find a bug, come first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from reprise.harness.planned_fault_names import (
    BUSY,
    IDLE,
    OVERWRITE,
    RUNNING,
    SERVING,
    STARTING,
    STARTING_CLEANLY,
    ChildSite,
    CrashSite,
    EventSite,
    FileSite,
    MaintenanceSite,
    site_from,
)
from reprise.nemesis.episodes import lasting_faults, late_requests, log_faults
from reprise.nemesis.episodes import listed_faults as listed
from reprise.nemesis.episodes.planned_faults import (
    FaultTarget,
    FaultTemplate,
    PlannedFault,
    SeenSites,
)
from reprise.nemesis.episodes.random_names import with_random_names_joined

ROLES: Final = ("follower", "leader")
LATER: Final = 4
"""A planned fault that promises little waits as if it took so many times as long."""
_RANDOM_NAMES_MIN: Final = 3
_OF_THE_LOAD: Final = 10
"""The load goes on during maintenance. An operation is taken for the load's, unless the most
frequent one comes so many times as often.
"""
_CHANGES_FIRST: Final = ("rename", "truncate", "unlink", "link", "create", "write")
"""Of equally rare operations, those come first that replace or destroy something."""
_FIRST_WITH_EVENTS: Final = (
    listed.POWER_LOSS_AT_EVENTS,
    listed.INTERRUPTED_INSTALLS,
    log_faults.OLD_LEADER,
    log_faults.SECOND_CRASH,
    log_faults.INTERRUPTED_SNAPSHOTS,
    listed.KILL_AT_EVENTS,
    listed.MEMBER_IS_OUT,
)
"""Events show a mistake at the first restart or install, and these have the most of both."""
_FIRST: Final = (
    listed.OLD_DISK,
    listed.SNAPSHOT_TRANSFER,
    listed.FIRST_POWER_LOSS,
    listed.CLOCK_WAS_AHEAD,
    listed.REPLAY,
    listed.MINORITY_IS_DOWN,
    listed.MEMBER_IS_OUT,
    listed.SILENCE_AFTER_MAINTENANCE,
    late_requests.LATE_REQUEST,
    lasting_faults.HUNG_DISK,
    listed.RESTORE,
    listed.WIPE,
    listed.UPGRADE,
    listed.NEW_MEMBER,
    late_requests.LATE_SNAPSHOT,
    listed.RESTORE_ELSEWHERE,
    listed.SNAPSHOT_WITHOUT_A_MEMBER,
    listed.SILENCE_AFTER_NEW_MEMBERS,
    listed.SLOW_JOINER,
    listed.LIFE_OF_A_NEW_MEMBER,
    listed.ELECTION_IN_A_JOIN,
    listed.KILL_OF_A_JOINER,
    listed.REMOVAL_IN_A_FAILOVER,
    listed.DOWNGRADE,
    lasting_faults.MIXED_VERSIONS,
)
"""What a replicated store must survive, and a random episode hardly ever brings about. A search of
a few minutes has time for a third of them, so each kind of fault comes once before its variants.
"""


def planned_faults_of(
    service: FaultTarget, settle_s: float, seen: SeenSites
) -> Iterator[PlannedFault]:
    """Yield the planned faults of a service, with those for the crash sites that were `seen`."""
    scope = service.scope
    has_roles = scope.tells_leader and len(scope.nodes) > 1 and not service.is_dependency
    for fault in listed.FAULTS:
        if not (fault.applies(service) and {*fault.needs} <= {*scope.verbs}):
            continue
        roles = [role for role in ROLES if has_roles and fault.roles in ("each", role)]
        for target in [service._replace(role=role) for role in roles] or [service]:
            for site in _sites_of(fault, target, seen):
                planned = PlannedFault(target, fault, 0.0 if site else settle_s, site)
                # Where each start is awaited, one that fails with its disk would hold up all.
                fails_at_start = planned.needs_absence and "arm-error" in fault.needs
                if scope.starts_in_parts or not fails_at_start:
                    yield planned


def _sites_of(
    fault: FaultTemplate[Any], target: FaultTarget, seen: SeenSites
) -> Sequence[CrashSite | None]:
    if fault.at_maintenance:
        return [*map(MaintenanceSite, target.scope.maintenance)]
    if fault.at_events:
        events = map(EventSite, fault.at_events)
        return [site for site in events if str(site) in seen.get(target.name, {})]
    if not (fault.at_files or fault.at_children):
        return [None]
    counts = {site_from(words): count for words, count in seen.get(target.name, {}).items()}
    if fault.at_files:
        files = {site: count for site, count in counts.items() if isinstance(site, FileSite)}
        joined = with_random_names_joined(files, _RANDOM_NAMES_MIN)
        sites = [site for site in _rare_first(joined) if site.operation != OVERWRITE]
        if fault is listed.FULL_DISK:  # which refuses only new blocks
            sites = [site for site in sites if not joined[site._replace(operation=OVERWRITE)]]
        return fault.at_files(sites)
    numbers = sorted({site.number for site in counts if isinstance(site, ChildSite)})
    return [ChildSite(number, moment) for number in numbers for moment in (BUSY, IDLE)]


def _rare_first(counts: Counter[FileSite]) -> list[FileSite]:
    """Return the crash sites that are worth a turn of their own. Logs are cut and snapshots are
    made at the rare ones.
    """
    totals: Counter[tuple[str, str]] = Counter()
    for site, count in counts.items():
        totals[site.operation, site.files] += count

    most = max((count for site, count in counts.items() if site.phase == SERVING), default=0)

    def is_own(site: FileSite) -> bool:
        if site.phase.startswith(RUNNING):
            return _OF_THE_LOAD * counts[site._replace(phase=SERVING)] <= most
        return site.phase != STARTING_CLEANLY or not counts[site._replace(phase=STARTING)]

    def rank(site: FileSite) -> tuple[int, int, FileSite]:
        change = (*_CHANGES_FIRST, site.operation).index(site.operation)
        return totals[site.operation, site.files].bit_length(), change, site

    return sorted(filter(is_own, counts), key=rank)


def cheapest_first(planned_faults: Collection[PlannedFault]) -> list[PlannedFault]:
    """Return `planned_faults` in the order in which a search tries them.

    Each further crash site of a fault waits longer than the one before, so that a program with many
    files still gets its other faults soon.
    """
    with_files = {
        planned.target.name for planned in planned_faults if isinstance(planned.site, FileSite)
    }
    has_events = any(planned.fault.at_events for planned in planned_faults)
    turns: Counter[tuple[str, FaultTemplate[Any], bool, bool]] = Counter()

    def weight(planned: PlannedFault) -> float:
        target, fault = planned.target, planned.fault
        if has_events and fault in _FIRST_WITH_EVENTS:
            # To come to an install takes as long as several other crashes.
            like = listed.KILL_AT_EVENTS if planned.site == EventSite("installed") else fault
            return _FIRST_WITH_EVENTS.index(like) - len(_FIRST_WITH_EVENTS)
        if fault == listed.FIRST_POWER_LOSS and target.scope.among_services:  # most keep no files
            return listed.POWER_LOSS.cost_s * LATER
        # A follower's disk may hang unnoticed, but a leader must be replaced then.
        first_role = "leader" if fault is lasting_faults.HUNG_DISK else "follower"
        if fault in _FIRST and (target.role in ("", first_role) or fault.roles != "each"):
            return _FIRST.index(fault) / len(_FIRST)
        if planned.site:
            kind = (target.name, fault, planned.needs_absence, planned.is_in_install)
            turns[kind] += 1
            turn = turns[kind]
            if (
                planned.is_in_install
                and turn == 1
                and (fault in (listed.CUT_TRANSFER, listed.POWER_LOSS_AT_FILES))
            ):
                return 0
            # A cluster has time for few planned faults, so the first ones should not be near twins.
            is_twin = target.role == "leader" or (
                bool(target.role) and fault == listed.KILL_AT_FILES
            )
            return planned.cost_s * (2 * turn - 1) * (2 if is_twin else 1)
        if fault in (listed.BURST, listed.MAINTENANCE, listed.MISSED_WRITES):
            return 1  # they show the crash sites
        if fault == listed.KILL and target.role == "follower":
            return 1
        if (
            fault in (listed.KILL, listed.IDLE_RESTARTS)
            and target.name in with_files
            and not target.role
        ):
            return planned.cost_s / 2  # and these the crash sites of a start
        if fault == listed.PAUSE_AMONG_PEERS:  # its first turn is mostly enough
            return planned.outage_s
        if fault in (listed.LONG_OUTAGE, listed.REPLAY):  # they are late enough by their cost
            return planned.cost_s
        # A client learns that its request may be half done, but what a worker leaves half done was
        # acknowledged long ago.
        is_later = target.has_clients or fault in (listed.IDLE_RESTARTS, listed.WRONG_CLOCK)
        return planned.cost_s * (LATER if is_later else 1)

    return sorted(planned_faults, key=weight)
