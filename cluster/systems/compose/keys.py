"""Which keys of a resolved compose file are honoured, passed over with a note, or refused. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from cluster.systems.compose.left_out import how_to_leave_out

Keys = Mapping[str, Any]

_HONOURED = {
    *("image", "command", "entrypoint", "environment", "env_file", "user", "group_add"),
    *("working_dir", "hostname", "domainname", "container_name", "links", "extra_hosts"),
    *("depends_on", "healthcheck", "volumes", "tmpfs", "configs", "secrets", "read_only"),
    *("stop_signal", "scale", "profiles", "extends", "expose", "restart"),
    "network_mode",
}
_HONOURED_BELOW = {
    "build": {"context", "dockerfile", "dockerfile_inline", "args", "target", "network"},
    "deploy": {"replicas", "restart_policy"},
}
_REACHES_THE_HOST = (
    *("privileged", "devices", "device_cgroup_rules", "gpus", "use_api_socket"),
    *("external_links", "provider"),
)
_NAMESPACES = ("network_mode", "pid", "ipc", "uts", "userns_mode", "cgroup")
_OWN_NAMESPACE = ("", "bridge", "default", "private", "shareable")
_REASONS = {
    "ports": "no port is published",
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
        if (value := service.get(key) or "") not in _OWN_NAMESPACE:
            yield f"{key}: {value} is refused, because each node has its own; remove it"
    if service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
        yield "deploy: devices are refused, because they reach outside the run; remove them"
    if service.get("volumes_from"):
        yield "volumes_from is not supported; name the volumes"
    used = str(
        [
            one.get(key)
            for one in project["services"].values()
            for key in ("command", "entrypoint", "environment", "extra_hosts", "healthcheck")
        ]
    )
    for network in networks_of(service).values():
        for key in filter(network.get, ("ipv4_address", "ipv6_address")):
            if re.search(rf"(?<!\d){re.escape(network[key])}(?!\d)", used):
                yield f"{key}: a run chooses the addresses; write a name for {network[key]}"


def builder_of(name: str, project: Keys) -> str:
    """Return the first service that builds the image of the service `name`; ``""``: none does."""
    services = project["services"]
    key = "build" if "build" in services[name] else "image"
    builders = sorted(one for one in services if "build" in services[one])
    return next((one for one in builders if services[one].get(key) == services[name][key]), "")


def networks_of(service: Keys) -> dict[str, Keys]:
    """Return the keys of a service in each of its networks."""
    given = service.get("networks") or {"default": None}
    return {name: keys or {} for name, keys in given.items()}


def passed_over(project: Keys) -> list[str]:
    """Return a sentence that names the keys without effect; none if all have one."""
    services = project["services"].values()
    keys = {key for service in services for key in _passed_over(service)}
    if len({frozenset(networks_of(service)) for service in services}) > 1:
        keys.add("networks")
    for table in ("networks", "volumes"):
        for one in (project.get(table) or {}).values():
            keys |= {
                f"{table}.{key}"
                for key, value in (one or {}).items()
                if value and key != "name" and value not in ("bridge", "local")
            }
    named = [f"{key} ({_REASONS[key]})" if key in _REASONS else key for key in sorted(keys)]
    return [f"keys without effect: {', '.join(named)}"] if named else []


def _passed_over(service: Keys) -> Iterator[str]:
    for key, value in service.items():
        if key == "networks":
            yield from {one for keys in networks_of(service).values() for one in keys} - {"aliases"}
        elif key in _HONOURED_BELOW:
            others = value.keys() - _HONOURED_BELOW[key]
            yield from (f"{key}.{one}" for one in others if value[one])
        elif key in ("configs", "secrets"):
            yield from (f"{key}.{one}" for keys in value for one in {*keys} - {"source", "target"})
        elif key == "tmpfs":
            yield from ("the options of tmpfs" for one in value if ":" in one)
        elif key == "volumes":
            long_forms = [one for one in value if not isinstance(one, str)]
            yield from ("the options of tmpfs" for one in long_forms if one.get("tmpfs"))
        elif value and key not in _HONOURED and not key.startswith("x-"):
            yield key
