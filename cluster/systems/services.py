"""Queries about the services of a system under test: their nodes, clients and leaders.

A *service* is a group of nodes that run one program. A system has its *own* nodes, and may have
further services in `System.services`, such as the database of an application.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextvars import ContextVar

from reprise.cluster.node_names import OWN, names_in, service_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.dependency import dependency, may_name_database
from reprise.cluster.systems.system import Node, Service, System

_ASKS_FOR_VARIABLES = ContextVar("asks_for_variables", default=False)


def services_of(system: System | type[System]) -> Mapping[str, type[Service]]:
    """Return `System.services`. A file may use that name for something of its own."""
    found: object = system.services
    is_ours = isinstance(found, Mapping) and any(map(names_a_service, found.values()))
    given = system.services if is_ours else {}
    return {
        name: dependency(service) if isinstance(service, str) else service
        for name, service in given.items()
    }


def names_a_service(value: object) -> bool:
    """Return whether `value` can only be meant as a service, although perhaps in a wrong form."""
    return isinstance(value, type | Service) or may_name_database(value)


def all_nodes(system: System | type[System], own: int) -> tuple[str, ...]:
    """Return the names of all nodes of a run with so many `own` nodes; these come first."""
    return (*own_nodes(system, own), *further_nodes(system))


def own_nodes(system: System | type[System], count: int) -> tuple[str, ...]:
    """Return the names of so many own nodes."""
    return named_groups(system).get(OWN) or names_in(OWN, count)


def nodes_in(system: System | type[System], service: str) -> tuple[str, ...]:
    """Return the names of the nodes of a further service."""
    count = services_of(system)[service].nodes
    return named_groups(system).get(service) or names_in(service, count)


def named_groups(system: System | type[System]) -> Mapping[str, tuple[str, ...]]:
    """Return the nodes of each service of a compose file; nothing for another system."""
    return getattr(system, "node_groups", {}) if containers_of(system) else {}


def further_nodes(system: System | type[System]) -> tuple[str, ...]:
    """Return the names of the nodes of the further services."""
    return tuple(node for name in services_of(system) for node in nodes_in(system, name))


def kind_of(system: System, service: str) -> type[Service]:
    """Return the class of the service with this name."""
    return type(system) if service == OWN else services_of(system)[service]


def has_client(kind: type[Service]) -> bool:
    """Return whether clients go to the nodes of a service."""
    return kind.client is not Service.client


def is_worker(kind: type[Service]) -> bool:
    """Return whether nothing tells that the nodes of a service serve, except that they run."""
    return not kind.port and kind.ready is Service.ready


def tells_leader(kind: type[Service]) -> bool:
    """Return whether a service says which of its nodes leads."""
    return kind.leader is not Service.leader


def is_only_yaml(kind: type[System]) -> bool:
    """Return whether a system is a compose file alone, which has no attributes and no methods."""
    return bool(containers_of(kind)) and not kind.compose


def without_a_leader(kind: type[System]) -> str:
    """Return what to do about a fault that aims at a leader whom nobody tells."""
    if is_only_yaml(kind):
        return "name a node, or a protocol that tells the leader (docs/shipped-systems.md)"
    return "give it the method leader(nodes) in Python, or name a node"


def client_nodes(system: System, own: int) -> tuple[str, ...]:
    """Return those of `all_nodes` to which clients go."""
    left_out = getattr(system, "nodes_without_clients", ())
    nodes = [node for node in all_nodes(system, own) if node not in left_out]
    return tuple(node for node in nodes if has_client(kind_of(system, service_of(node))))


def stores_of(system: System | type[System]) -> Mapping[str, tuple[str, ...]]:
    """Return the `client_nodes` of each store of a compose file; nothing for another system."""
    return getattr(system, "node_stores", {}) if containers_of(system) else {}


def methods_of_stores(by_store: Mapping[str, Collection[str]]) -> frozenset[str]:
    """Return the methods that the client of any store has, each also as ``store/method``."""
    qualified = [f"{store}/{name}" for store, names in by_store.items() for name in names]
    return frozenset(qualified).union(*by_store.values())


def methods_at(store: str, methods: Collection[str]) -> frozenset[str]:
    """Return those of `methods_of_stores` that `store` has; all if they name no store."""
    own = [name.removeprefix(f"{store}/") for name in methods if name.startswith(f"{store}/")]
    return frozenset(own or methods)


def variables_for_commands(service: Service, node: Node) -> dict[str, str]:
    """Return the variables for `Node.run`; none while `environment` still lacks what a command
    makes, and none for a command of that method itself.
    """
    if _ASKS_FOR_VARIABLES.get():
        return {}
    before = _ASKS_FOR_VARIABLES.set(True)
    try:
        return dict(service.environment(node))
    except Exception:  # noqa: BLE001 - if it stays, the start of the node reports it
        return {}
    finally:
        _ASKS_FOR_VARIABLES.reset(before)


def make_services(system: System) -> dict[str, Service]:
    """Return the services with the options of `system`, in the order in which they start."""
    further = {name: kind() for name, kind in services_of(system).items()}
    for service in further.values():
        service.options = system.options
        service.value_bytes, service.slow = system.value_bytes, system.slow
    return {**further, OWN: system}
