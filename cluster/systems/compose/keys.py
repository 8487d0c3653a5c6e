"""Decides which keys of a compose file Reprise honours, which it ignores with a note, and which it
refuses. The file has been resolved by Compose. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from reprise.cluster.systems.compose.addresses import (
    fixed_addresses,
    is_used,
    networks_of,
    shared_network,
)
from reprise.cluster.systems.compose.left_out import how_to_leave_out

Keys = Mapping[str, Any]
SETTINGS = "x-reprise"

_HONOURED = {
    *("image", "command", "entrypoint", "environment", "env_file", "user", "group_add"),
    *("working_dir", "hostname", "domainname", "container_name", "links", "extra_hosts"),
    *("depends_on", "healthcheck", "volumes", "tmpfs", "configs", "secrets", "read_only"),
    *("stop_signal", "scale", "profiles", "extends", "expose", "restart"),
    "network_mode",
}
_HONOURED_BELOW = {
    "build": {
        *("context", "dockerfile", "dockerfile_inline", "args", "target", "network"),
        *("additional_contexts", "extra_hosts", "labels", "secrets", "shm_size"),
    },
    "deploy": {"replicas", "restart_policy"},
}
_REACHES_THE_HOST = (
    *("privileged", "devices", "device_cgroup_rules", "gpus", "use_api_socket"),
    *("external_links", "provider"),
)
_NAMESPACES = ("network_mode", "pid", "ipc", "uts", "userns_mode", "cgroup")
_OWN_NAMESPACE = ("", "bridge", "default", "private", "shareable")
_ADDRESSES = ("ipv4_address", "ipv6_address")
HOST_GATEWAY = "host-gateway"
"""Docker's word for the address of its machine. Builds get it, and nodes do not."""
_REASONS = {
    "ports": "no port is published",
    HOST_GATEWAY: "programs of this machine are no part of a run; add them as services",
    "networks": "all nodes share one network",
}


def refuse_what_cannot_run(project: Keys) -> None:
    """Raise ValueError for the first key that would reach the user's things, or without which the
    deployment would be another.
    """
    for name, service in project["services"].items():
        for problem in _problems(service, project):
            raise ValueError(f"service {name}: {problem}; {how_to_leave_out(name)}")


def _problems(service: Keys, project: Keys) -> Iterator[str]:
    if not service.get("image") and not service.get("build"):
        yield "image is empty; set the variable that it names"
    for key in filter(service.get, _REACHES_THE_HOST):
        yield f"{key} is refused, because it reaches outside the run; remove it"
    for key in _NAMESPACES:
        if key == "network_mode" and shared_network(service):
            continue
        if (value := service.get(key) or "") not in _OWN_NAMESPACE:
            yield f"{key}: {value} is refused, because each node has its own; remove it"
    if service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
        yield "deploy: devices are refused, because they reach outside the run; remove them"
    if service.get("volumes_from"):
        yield "volumes_from is not supported; name the volumes"
    for key, address in _addresses_without_effect(service, project):
        if is_used(address, project):
            yield (
                f"{key}: a run has one IPv4 subnet of those that ipam declares, "
                f"and {address} is outside it; write a name for that address"
            )


def _addresses_without_effect(service: Keys, project: Keys) -> Iterator[tuple[str, str]]:
    for network in networks_of(service).values():
        for key in filter(network.get, _ADDRESSES):
            if network[key] not in fixed_addresses(project)[1].values():
                yield key, network[key]


def builder_of(name: str, project: Keys) -> str:
    """Return the first service that builds the image of the service `name`; ``""``: none does."""
    services: Keys = project["services"]
    if "build" not in services[name]:
        return builder_of_image(services[name]["image"], project)
    return min(
        other for other in services if services[other].get("build") == services[name]["build"]
    )


def builder_of_image(image: str, project: Keys) -> str:
    """Return the first service whose build Compose would call `image`; ``""``: there is none."""
    for name, service in sorted(project["services"].items()):
        if "build" in service:
            generated = [f"{project.get('name')}{sign}{name}" for sign in "-_"]
            names = [service["image"]] if service.get("image") else generated
            if _short_name(image) in map(_short_name, [*names, *service["build"].get("tags", ())]):
                return str(name)
    return ""


def _short_name(image: str) -> str:
    return image.removeprefix("docker.io/").removeprefix("library/").removesuffix(":latest")


def extra_hosts_of(keys: Keys) -> dict[str, str]:
    """Return the ``extra_hosts`` of a service or a build: name -> address."""
    given = keys.get("extra_hosts", {})
    if isinstance(given, Mapping):
        return dict(given)
    return dict(re.split("[=:]", entry, maxsplit=1) for entry in given)


def passed_over(project: Keys) -> list[str]:
    """Return a sentence that names the keys without effect; none if all have one."""
    services = project["services"].values()
    keys = {key for service in services for key in _passed_over(service)}
    keys |= {key for service in services for key, _ in _addresses_without_effect(service, project)}
    if (
        len(
            {frozenset(networks_of(service)) for service in services if not shared_network(service)}
        )
        > 1
    ):
        keys.add("networks")
    for table in ("networks", "volumes"):
        for definition in (project.get(table) or {}).values():
            keys |= {
                f"{table}.{key}"
                for key, value in (definition or {}).items()
                if value and key != "name" and value not in ("bridge", "local")
            }
    if fixed_addresses(project)[1] and len(project["networks"]) == 1:
        keys.discard("networks.ipam")
    named = [f"{key} ({_REASONS[key]})" if key in _REASONS else key for key in sorted(keys)]
    return [f"keys without effect: {', '.join(named)}"] if named else []


def _passed_over(service: Keys) -> Iterator[str]:
    for key, value in service.items():
        if key == "networks":
            given = {option for keys in networks_of(service).values() for option in keys}
            yield from given - {"aliases", *_ADDRESSES}
        elif key in _HONOURED_BELOW:
            others = value.keys() - _HONOURED_BELOW[key]
            yield from (f"{key}.{option}" for option in others if value[option])
        elif key in ("configs", "secrets"):
            yield from (
                f"{key}.{option}" for keys in value for option in {*keys} - {"source", "target"}
            )
        elif key == "extra_hosts":
            yield from (
                address for address in extra_hosts_of(service).values() if address == HOST_GATEWAY
            )
        elif key == "tmpfs":
            yield from ("the options of tmpfs" for entry in value if ":" in entry)
        elif key == "volumes":
            long_forms = [entry for entry in value if not isinstance(entry, str)]
            yield from ("the options of tmpfs" for entry in long_forms if entry.get("tmpfs"))
        elif value and key not in _HONOURED and not key.startswith("x-"):
            yield key
