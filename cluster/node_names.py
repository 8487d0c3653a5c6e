"""The names of nodes, and the service to which each belongs. A *service* is a group of nodes that
run the same program, such as the database beside an application.

The nodes of the reference cluster and a system's own nodes are ``n1``, ``n2`` ... Those of a
further service ``etcd`` are ``etcd-1``, ``etcd-2`` ... So histories, traces and messages name the
service, and a run needs no separate list of its services. The own nodes always come first.

Only the nodes of a compose file have names that tell nothing. A process tests one system at a time,
and `name_services` is called whenever that is loaded.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

OWN = "system"
"""The service of the system's own nodes."""

_named: dict[str, str] = {}
"""Node -> its service."""


def name_services(groups: Mapping[str, Iterable[str]]) -> None:
    """Register which nodes each service has. That replaces what was registered before."""
    global _named  # noqa: PLW0603 - replaced in one step, because threads read it
    _named = {node: service for service, nodes in groups.items() for node in nodes}


def names_in(service: str, count: int) -> tuple[str, ...]:
    """Return the names of so many nodes of `service`."""
    prefix = "n" if service == OWN else f"{service}-"
    return tuple(f"{prefix}{number}" for number in range(1, count + 1))


def service_of(node: str) -> str:
    """Return the service of the node with this name."""
    return _named.get(node) or node.rpartition("-")[0] or OWN


def by_service(nodes: Iterable[str]) -> dict[str, list[str]]:
    """Return the `nodes` of each service, in their order."""
    found: dict[str, list[str]] = {}
    for node in nodes:
        found.setdefault(service_of(node), []).append(node)
    return found


def first_service(nodes: Sequence[str]) -> list[str]:
    """Return those of `nodes` that are in the service of the first."""
    return next(iter(by_service(nodes).values()), [])


def beside(node: str, nodes: Iterable[str]) -> list[str]:
    """Return those of `nodes` that are in the service of `node`."""
    return by_service(nodes).get(service_of(node), [])


def is_majority(some: Collection[str], nodes: Iterable[str], *, or_half: bool = False) -> bool:
    """Return whether `some` are more than half of the `nodes` of any service."""
    return any(
        2 * sum(node in some for node in members) + or_half > len(members)
        for members in by_service(nodes).values()
    )
