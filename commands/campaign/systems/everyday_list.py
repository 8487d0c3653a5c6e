"""The list of faults of a system: from its description, and the places that runs saw. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.node_names import OWN, service_of
from cluster.systems.compose.deployment import containers_of
from cluster.systems.compose.programs import is_database
from cluster.systems.dependency import Dependency
from cluster.systems.services import has_client, is_worker, kind_of, services_of, tells_leader
from cluster.systems.system import System
from nemesis.episodes import everyday
from nemesis.episodes.everyday import Entry, Fault, Seen, Target
from nemesis.episodes.schedule import Scope

ROLES = ("follower", "leader")


def is_application(system: System) -> bool:
    """Return whether a system has several services, and is no cluster with a leader."""
    return bool(services_of(system)) and not tells_leader(type(system))


def list_for(system: System, scopes: Iterable[Scope], settle_s: float, seen: Seen) -> list[Entry]:
    """Return the entries for the services with these `scopes`, in the order of a search."""
    entries: list[Entry] = []
    for scope in scopes:
        kind = kind_of(system, service_of(scope.nodes[0]))
        is_dependency = is_of_dependency(system, scope.nodes[0])
        service = Target(scope, is_dependency, has_client(kind), is_worker(kind))
        faults = [one for one in _faults_of(system, service) if service.allows(one)]
        targets = [service]
        if scope.tells_leader and len(scope.nodes) > 1 and not is_dependency:
            targets = [service._replace(role=role) for role in ROLES]
        for fault in faults:
            hit = [service] if fault in everyday.OF_ALL_NODES else targets
            hit = hit[:1] if fault in everyday.OF_FOLLOWERS else hit
            entries += [Entry(target, fault, settle_s) for target in hit]
        for target in () if is_dependency else targets:
            entries += everyday.entries_at_places(target, seen)
    return everyday.cheapest_first(entries)


def _faults_of(system: System, service: Target) -> Iterator[Fault]:
    """Yield the faults that a service gets wherever it may be."""
    is_own = service_of(service.scope.nodes[0]) == OWN
    is_cluster = is_own and len(service.scope.nodes) > 1 and not is_application(system)
    has_peers = service.is_worker and len(service.scope.nodes) > 1
    for fault in everyday.OF_DEPENDENCIES if service.is_dependency else everyday.OF_OWN_SERVICES:
        yield everyday.PAUSE_AMONG_PEERS if has_peers and fault == everyday.LONG_PAUSE else fault
    if is_own:
        yield everyday.BURST
    if service.is_dependency:
        return
    if not service.is_worker:  # others may depend on it all the same
        yield from (everyday.POWER_LOSS, everyday.FIRST_POWER_LOSS)
        if is_cluster or not is_own:
            yield everyday.PARTITION
    yield from (everyday.IDLE_RESTARTS, everyday.WRONG_CLOCK)
    if service.scope.maintenance:
        yield everyday.MAINTENANCE
    if is_application(system):
        yield everyday.LONG_OUTAGE
    if is_cluster:
        yield everyday.MISSED_WRITES
    if is_own:
        yield from _of_a_store(system, service.scope, is_cluster=is_cluster)


def _of_a_store(system: System, scope: Scope, *, is_cluster: bool) -> Iterator[Fault]:
    """Yield the faults that test replays, rollbacks and snapshots."""
    if system.on_old_disk:
        yield everyday.OLD_DISK
    if is_cluster:
        yield from (everyday.REPLAY, everyday.CLOCK_WAS_AHEAD)
    if is_cluster and scope.fails_over:
        yield everyday.SNAPSHOT_TRANSFER
    if is_cluster and scope.starts_in_parts:
        yield everyday.MEMBER_IS_OUT
    if system.majority_serves and len(scope.nodes) > 2:
        yield everyday.MINORITY_IS_DOWN


def is_of_dependency(system: System, node: str) -> bool:
    """Return whether `node` runs a database that the system only uses."""
    if containers := containers_of(system):
        return bool(services_of(system)) and is_database(containers[node])
    return issubclass(kind_of(system, service_of(node)), Dependency)
