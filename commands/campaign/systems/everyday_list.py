"""The list of everyday faults, as it follows from the description of a system. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.node_names import OWN, service_of
from cluster.systems.compose.deployment import containers_of
from cluster.systems.compose.programs import is_database
from cluster.systems.dependency import Dependency
from cluster.systems.services import has_client, is_worker, kind_of, services_of, tells_leader
from cluster.systems.system import System
from nemesis.episodes import everyday
from nemesis.episodes.schedule import Scope


def is_application(system: System) -> bool:
    """Return whether a system has several services, and is no cluster with a leader."""
    return bool(services_of(system)) and not tells_leader(type(system))


def list_for(system: System, scopes: Iterable[Scope], settle_s: float) -> list[everyday.Entry]:
    """Return the entries for the services with these `scopes`, in the order of a search."""
    entries = []
    for scope in scopes:
        service = service_of(scope.nodes[0])
        kind = kind_of(system, service)
        is_dependency = _is_dependency(system, scope.nodes[0])
        faults = [*(everyday.OF_DEPENDENCIES if is_dependency else everyday.OF_OWN_SERVICES)]
        if service == OWN:
            faults.append(everyday.BURST)
        if not is_dependency and not is_worker(kind):  # others may depend on it all the same
            faults.append(everyday.POWER_LOSS)
            faults += [] if service == OWN else [everyday.PARTITION]
        target = everyday.Target(scope, is_dependency, has_client(kind))
        entries += everyday.entries_of(target, faults, settle_s)
    return everyday.cheapest_first(entries)


def _is_dependency(system: System, node: str) -> bool:
    if containers := containers_of(system):
        return bool(services_of(system)) and is_database(containers[node])
    return issubclass(kind_of(system, service_of(node)), Dependency)
