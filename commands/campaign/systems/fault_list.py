"""Build the list of *planned faults* of a system: the short scripts of faults that a search wants
to have tried on each of its services. It follows from the system's description, and from the *crash
sites* (file operations and messages) that earlier runs have seen. Pure.

A fault is left out where it cannot matter. For example, a worker gets no power loss, and a
dependency gets no crashes at its files.
"""

from __future__ import annotations

from collections.abc import Iterable

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.compose.programs import is_database
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.services import (
    has_client,
    is_worker,
    kind_of,
    services_of,
    tells_leader,
)
from reprise.cluster.systems.system import System
from reprise.nemesis.episodes.planned_fault_order import cheapest_first, planned_faults_of
from reprise.nemesis.episodes.planned_faults import FaultTarget, PlannedFault, SeenSites
from reprise.nemesis.episodes.schedule import Scope


def is_application(system: System) -> bool:
    """Return whether a system has several services, and is no cluster with a leader."""
    return bool(services_of(system)) and not tells_leader(type(system))


def list_for(
    system: System, scopes: Iterable[Scope], settle_s: float, seen: SeenSites
) -> list[PlannedFault]:
    """Return the planned faults for the services with these `scopes`, in the order of a search."""
    targets = [_target(system, scope) for scope in scopes]
    return cheapest_first(
        [planned for target in targets for planned in planned_faults_of(target, settle_s, seen)]
    )


def _target(system: System, scope: Scope) -> FaultTarget:
    service = service_of(scope.nodes[0])
    kind, is_dependency = kind_of(system, service), is_of_dependency(system, scope.nodes[0])
    return FaultTarget(
        scope,
        is_dependency=is_dependency,
        has_clients=has_client(kind),
        is_worker=is_worker(kind) and not is_dependency,
        is_in_application=is_application(system),
        is_majority_promised=system.majority_serves and service == OWN and not is_dependency,
    )


def is_of_dependency(system: System, node: str) -> bool:
    """Return whether `node` runs a database that the system only uses."""
    if containers := containers_of(system):
        return bool(services_of(system)) and is_database(containers[node])
    return issubclass(kind_of(system, service_of(node)), Dependency)
