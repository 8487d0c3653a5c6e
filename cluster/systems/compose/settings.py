"""Validates and reads ``x-reprise``, the section of a compose file with Reprise's own settings, and
groups the containers into services and stores. Pure; mistakes raise ValueError.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Collection, Mapping
from typing import Any

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.attributes import TAKEN, check_values
from reprise.cluster.systems.compose.deployment import Container, Deployment
from reprise.cluster.systems.compose.left_out import LEAVE_OUT
from reprise.cluster.systems.compose.programs import code_of, program_of
from reprise.cluster.systems.described import OF_REPLICAS
from reprise.cluster.systems.protocols.protocol import LOGIN

KEEP_VARIABLES = "keep_variables"
AS_IN_TOML = (
    *("protocol", "client", "port", "ready", "setup", "after_start", "repair"),
    *("faults", "may_exit", "log_errors", "assertions", "redis_commands", "raft_events"),
)
"""The keys of a service that mean the same as in a system's TOML file."""
_OF_SERVICES = {
    **dict.fromkeys(("group", "store", *LOGIN), str),
    **dict.fromkeys(("job", "spare", LEAVE_OUT), bool),
}
"""Its other keys, with their types."""
_TYPES = {str: "text, in quotes", bool: "true or false", list: "a list of names"}
_AT_THE_TOP = (
    *("name", "faults", "promises", "source", "maintenance", "log_errors", "settle_s", "timeout_s"),
    *("shares_data", "workloads", *OF_REPLICAS),
    *("final_timeout_s", "ready_timeout_s", "recovery_timeout_s", "failover_timeout_s"),
    "stop_timeout_s",
)


def check_settings(deployment: Deployment) -> None:
    """Raise ValueError for the first key that is unknown or has a wrong value."""
    _check("x-reprise at the top", deployment.settings, _AT_THE_TOP, {KEEP_VARIABLES: list})
    for name, container in deployment.containers.items():
        where = f"service {name}: x-reprise"
        types = _OF_SERVICES | ({"client": str} if python_client(container.settings) else {})
        _check(where, container.settings, (*AS_IN_TOML, "promises"), types)
        if not re.fullmatch(r"[\w-]*", container.settings.get("store", "")):
            raise ValueError(f"{where}: store may have only letters, digits, _ and -")
        if {"protocol", "client"} <= container.settings.keys():
            raise ValueError(f"{where}: it may have a protocol or a client, but not both")
        if container.is_job and is_reached(container):
            raise ValueError(f"{where}: a job ends, so it cannot have a protocol or a client")
        if name == "clients" or not name.strip("."):
            raise ValueError(f"service {name}: this name means something else here; choose another")


def _check(
    where: str, given: Mapping[str, Any], as_in_toml: Collection[str], others: Mapping[str, type]
) -> None:
    for key, value in given.items():
        if key in others and not isinstance(value, others[key]):
            allowed = _TYPES[others[key]]
            raise ValueError(f"{where}: {key}: {value!r} is not allowed; allowed: {allowed}")
        if key not in (known := (*as_in_toml, *others)):
            raise ValueError(f"{where} has no key {key!r}; allowed: {', '.join(known)}")
    try:
        check_values({key: given[key] for key in given if key not in others})
    except ValueError as error:
        raise ValueError(f"{where}: {error}") from None


def python_client(settings: Mapping[str, Any]) -> str:
    """Return the Python file that a service names as its client; ``""`` if it names none."""
    client = settings.get("client")
    return client if isinstance(client, str) and client.endswith(".py") else ""


def is_reached(container: Container) -> bool:
    """Return whether the file says how clients reach a node."""
    return bool(container.settings.get("protocol") or container.settings.get("client"))


def is_spared(container: Container) -> bool:
    """Return whether no random fault is aimed at a node."""
    settings = container.settings
    return container.is_job or settings.get("spare", False) or settings.get("faults") == []


def groups_of(containers: Mapping[str, Container]) -> dict[str, tuple[str, ...]]:
    """Return the nodes of each service. The first is `OWN`: the largest that clients reach,
    and one with the user's own client before a database.
    """
    alike: dict[object, list[str]] = {}
    for name, container in containers.items():
        # A protocol tells the program better than a command, which differs for a replica.
        has_protocol = "protocol" in container.settings
        program = () if has_protocol else (program_of(container), code_of(container))
        usual = (
            container.image_id,
            program,
            json.dumps(container.settings, sort_keys=True),
            container.is_job,
        )
        alike.setdefault(container.settings.get("group") or usual, []).append(name)

    def rank(key: object) -> tuple[int, ...]:
        members = [containers[name] for name in alike[key]]
        has_port = any("port" in member.settings for member in members)
        is_hit = not any(map(is_spared, members))
        is_application = any("client" in member.settings for member in members)
        has_clients = any(map(is_reached, members))
        return key == OWN, is_hit, is_application, has_clients, has_port, len(members)

    groups = {OWN: tuple(alike.pop(max(alike, key=rank)))}
    for key, nodes in alike.items():
        common = os.path.commonprefix(nodes).rstrip("-_.") or nodes[0]  # noqa: RUF071 - no paths
        name = key if isinstance(key, str) else common
        while name in (*TAKEN, *groups) or (name in containers and nodes != [name]):
            name += "-nodes"
        groups[name] = tuple(nodes)
    return groups


def stores_among(reached: Mapping[str, Container]) -> dict[str, tuple[str, ...]]:
    """Return the nodes of each *store*: those that hold or serve the same data.

    Unless the file names it, a store is called after its protocol, or after the first service with
    its client.
    """
    stores: dict[str, tuple[str, ...]] = {}
    by_client: dict[str, str] = {}
    for node, container in reached.items():
        name = (
            container.settings.get("store")
            or container.settings.get("protocol")
            or by_client.setdefault(json.dumps(container.settings.get("client")), container.service)
        )
        stores[name] = (*stores.get(name, ()), node)
    return stores


def settings_of(members: Mapping[str, Container]) -> dict[str, Any]:
    """Return the keys of a service: those of all its nodes, which must not contradict."""
    found: dict[str, Any] = {}
    for name, container in members.items():
        for key, value in container.settings.items():
            if found.setdefault(key, value) != value:
                raise ValueError(f"service {name}: x-reprise: {key} differs within its group")
    if any(map(is_spared, members.values())):
        found["faults"] = []
    return found
