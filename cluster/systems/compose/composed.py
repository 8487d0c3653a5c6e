"""Builds the `System` class with which Reprise tests a compose project.

It starts from the `Deployment`, the parsed form of the compose file. Each group of like containers
becomes one service, with a client and a ready check as if it were described in TOML.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Any

from msgspec.structs import replace

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.compose.deployment import Container, Deployment
from reprise.cluster.systems.compose.logins import login_of, server_of
from reprise.cluster.systems.compose.programs import likely_database, likely_protocol
from reprise.cluster.systems.compose.settings import (
    AS_IN_TOML,
    check_settings,
    groups_of,
    is_reached,
    python_client,
    settings_of,
    stores_among,
)
from reprise.cluster.systems.described import (
    DescribedService,
    ServiceDescription,
    fields_of,
    protocol_named,
    system_defaults,
)
from reprise.cluster.systems.protocols import PROTOCOLS
from reprise.cluster.systems.protocols.protocol import LOGIN, Protocol
from reprise.cluster.systems.system import Node, Service, System

_Clients = Mapping[str, Callable[[Node], Any]]


class ComposedService(DescribedService):
    """A service whose commands run in containers. The world knows the rest of the deployment."""

    deployment: Deployment
    node_ports: Mapping[str, int] = {}
    """The nodes of one cluster often have different ports."""

    def command(self, node: Node) -> Sequence[str]:
        return self.deployment.containers[node.name].command

    def environment(self, node: Node) -> Mapping[str, str]:
        """Return nothing: every command in a container has its variables."""
        return {}

    async def ready(self, node: Node) -> None:
        """Connect, if a port is known. The world runs the health check."""
        await super().ready(node)


def composed(
    deployment: Deployment,
    path: Path,
    base: type[System] = System,
    *,
    clients: _Clients = MappingProxyType({}),
) -> type[System]:
    """Return the system of the compose file at `path`. Raises ValueError.

    `base` is the class that names the file; what it defines holds for the system's own nodes.
    `clients` has the class in each Python file that a service names.
    """
    check_settings(deployment)
    groups = groups_of(deployment.containers)
    fields = {name: _fields(deployment, nodes, path, clients) for name, nodes in groups.items()}
    warnings = [
        f"{', '.join(groups[name])}: {warning}"
        for name, attributes in fields.items()
        if attributes["stated_protocol"] and (warning := attributes["stated_protocol"].warning())
    ]
    own = fields.pop(OWN)
    own["deployment"] = replace(deployment, notes=(*deployment.notes, *warnings))
    services = {
        name: type("Composed", (ComposedService,), attributes)
        for name, attributes in fields.items()
    }
    if base.client is System.client and "client" not in own:
        if not deployment.templates and not any(
            "client" in attributes for attributes in fields.values()
        ):
            raise ValueError(_how_to_reach(deployment.containers, groups))
        own["client"] = Service.client
    is_usual = path.stem in ("compose", "docker-compose")
    name = (path.parent.name if is_usual else path.stem) if base is System else base.__name__
    own = {"name": name.lower(), **_with_defaults(own, services.values(), deployment.settings)}
    defined = {key for kind in base.__mro__ if kind not in System.__mro__ for key in vars(kind)}
    if "client" in defined:
        own["description"] = _description(
            {key: getattr(own["description"], key) for key in ("setup", "repair")}, ["-"]
        )
    if "port" in defined:
        own["node_ports"] = {}
    if "faults" in defined:
        own["faults_in_searches"] = ()
    own = {key: value for key, value in own.items() if key not in defined}
    own |= {"services": services, "nodes": len(groups[OWN]), "__module__": base.__module__}
    own |= {"node_groups": groups, "nodes_without_clients": _without_clients(deployment, groups)}
    asked = groups[OWN] if "client" in defined else ()
    own["node_stores"] = _stores(deployment, groups, asked)
    own["maintenance"] = own.get("maintenance", base.maintenance)
    bases = (_ComposedSystem,) if base is System else (base, _ComposedSystem)
    return type(base.__name__, bases, own)


class _ComposedSystem(ComposedService, System):
    """The system's own nodes."""

    node_groups: Mapping[str, Sequence[str]]
    nodes_without_clients: Sequence[str]
    node_stores: Mapping[str, Sequence[str]] = {}


def _with_defaults(
    own: Mapping[str, Any], services: Collection[type[ComposedService]], top: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the system's attributes: those of its `own` nodes, or else those at the `top` of the
    file, or else those that the protocols bring.
    """
    description = own["description"]
    of_store = [
        service for service in services if service.description.protocol == description.protocol
    ]
    found = {**system_defaults(own["stated_protocol"], services, of_store), **top, **own}
    faults = top.get("faults") if description.faults is None else description.faults
    return found if faults is None else found | {"faults": faults, "faults_in_searches": ()}


def _protocol(members: Mapping[str, Container], settings: Mapping[str, Any]) -> Protocol | None:
    name = settings.get("protocol", "")
    kind = protocol_named(name, [key for key in LOGIN if settings.get(key)])
    if kind is None:
        return None
    logins = {node: login_of(member, name) for node, member in members.items()}
    # A replica has the users of its primary, but often not all of the variables.
    shared = max(logins.values(), key=lambda login: ("password" in login, len(login)))
    own = {
        node: login
        for node, login in logins.items()
        if login.get("password") not in (None, shared.get("password"))
    }
    server = server_of(next(filter(is_reached, members.values())))
    return kind(server, len(members), shared, own, is_shared=True)


def _stores(
    deployment: Deployment, groups: Mapping[str, Sequence[str]], asked: Sequence[str]
) -> dict[str, tuple[str, ...]]:
    """Return the nodes of each store. A class in Python has the client of those `asked`."""
    without_clients = _without_clients(deployment, groups)
    reached = {}
    for nodes in groups.values():
        members = {node: deployment.containers[node] for node in nodes}
        for node, member in members.items():
            if (is_reached(member) or node in asked) and node not in without_clients:
                reached[node] = replace(member, settings=settings_of(members))
    return stores_among(reached)


def _without_clients(deployment: Deployment, groups: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the nodes that name no client although another of their group does."""
    reached = {name for name, container in deployment.containers.items() if is_reached(container)}
    served = [nodes for nodes in groups.values() if reached.intersection(nodes)]
    return [node for nodes in served for node in nodes if node not in reached]


def _fields(
    deployment: Deployment, nodes: Sequence[str], path: Path, clients: _Clients
) -> dict[str, Any]:
    members = {name: deployment.containers[name] for name in nodes}
    settings = {"log_errors": deployment.settings.get("log_errors"), **settings_of(members)}
    ports = members[nodes[0]].ports
    if file := python_client(settings):
        del settings["client"]
        if "port" not in settings and len(ports) != 1:
            raise ValueError(
                f"service {nodes[0]}: x-reprise: give the port that {file} connects to"
            )
        settings["port"] = settings.get("port") or ports[0]
    try:
        if settings.get("protocol") == "maelstrom":
            raise ValueError("protocol: maelstrom is not spoken over a port")  # noqa: TRY301 - named below
        protocol = _protocol(members, settings)
        fields = fields_of(_description(settings, members[nodes[0]].command), path.parent, protocol)
    except ValueError as error:
        raise ValueError(f"service {nodes[0]}: x-reprise: {error}") from None
    if protocol and "port" not in settings:
        fields["node_ports"] = {name: _port(protocol, member) for name, member in members.items()}
        fields["port"] = fields["node_ports"][nodes[0]]
    if file:
        fields["client"] = lambda _service, node: clients[file](node)
    stated = deployment.settings.get("promises", {}) | settings.get("promises", {})
    fields["promises"] = {**fields.get("promises", {}), **stated}
    return fields | {"deployment": deployment, "nodes": len(nodes)}


def _port(protocol: Protocol, container: Container) -> int:
    """The options of another program may name a port for something else, such as its web pages."""
    if not protocol.is_original and protocol.shipped.port in container.ports:
        return protocol.shipped.port
    return protocol.port_of(server_of(container))


def _description(settings: Mapping[str, Any], command: Sequence[str]) -> ServiceDescription:
    given = {key: settings[key] for key in AS_IN_TOML if key in settings}
    return ServiceDescription(command=[*command], **given)


def _how_to_reach(containers: Mapping[str, Container], groups: Mapping[str, Sequence[str]]) -> str:
    """Return the line that a file lacks: for its database, or else for a service with a port."""
    if node := likely_database(containers):
        line = f"x-reprise: {{protocol: {likely_protocol(containers[node])}}}"
    else:
        node = next(
            (member for member in (*groups[OWN], *containers) if containers[member].ports),
            groups[OWN][0],
        )
        port = min(containers[node].ports, default=7000)
        line = f"x-reprise: {{client: ./client.py, port: {port}}}"
    group = next(nodes for nodes in groups.values() if node in nodes)
    services = ", ".join(dict.fromkeys(containers[member].service for member in group))
    known = ", ".join(name for name in PROTOCOLS if name != "maelstrom")
    return (
        f"no service says how clients reach it; add to {services} the line `{line}` "
        f"(protocols: {known}; see docs/compose.md)"
    )
