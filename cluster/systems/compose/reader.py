"""Converts a compose file, as Compose has resolved it, into a `Deployment`: one container for each
node, with its command, variables, ports and mounts by Docker's rules. Pure.

Compose 1 leaves short forms as they were written, later versions expand them.
"""

from __future__ import annotations

import posixpath
import re
import shlex
import signal
from collections.abc import Iterator, Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import Any

from msgspec.structs import replace

from reprise.cluster.durations import seconds_in
from reprise.cluster.long_waits import WAIT_S_MAX
from reprise.cluster.systems.attributes import NODES_MAX
from reprise.cluster.systems.compose.addresses import networks_of, shared_network, with_addresses
from reprise.cluster.systems.compose.deployment import BUILT, Container, Deployment, Health, Mount
from reprise.cluster.systems.compose.keys import (
    SETTINGS,
    Keys,
    builder_of,
    extra_hosts_of,
    passed_over,
    refuse_what_cannot_run,
)
from reprise.cluster.systems.compose.left_out import how_to_leave_out
from reprise.cluster.systems.compose.overlaps import with_overlaps
from reprise.cluster.systems.compose.restarts import restart_policy

_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_HEALTH_S = 30.0
"""Docker's default for both the interval and the timeout."""
_OF_THE_MACHINE = re.compile(r"/|(/var)?/run|/(dev|proc|sys|var/lib/docker)(/.*)?")


def check(project: Keys) -> None:
    """Raise ValueError for a file that cannot run, whatever its images are."""
    containers = sum(max(0, _count_of(name, project)) for name in project["services"])
    if not containers:
        raise ValueError("it has no services")
    if containers > NODES_MAX:
        raise ValueError(
            f"it has {containers:,} containers, and a run has at most {NODES_MAX} nodes; "
            "give fewer replicas, or leave services out"
        )
    refuse_what_cannot_run(project)
    for name, service in project["services"].items():
        try:
            _mounts(service, {}, project)
        except ValueError as error:
            raise ValueError(f"service {name}: {error}; {how_to_leave_out(name)}") from None


def deployment_of(project: Keys, images: Mapping[str, Keys]) -> Deployment:
    """Return what a `project` means that passes `check`. Raises ValueError.

    `images` has for each service what ``docker image inspect`` says about its image.
    """
    containers: dict[str, Container] = {}
    for name in _in_order(project["services"]):
        for node in _nodes_of(name, project):
            try:
                own = _container(node, name, images[name], project)
                containers[node] = _in_shared_network(own, containers, project)
            except ValueError as error:
                raise ValueError(f"service {name}: {error}; {how_to_leave_out(name)}") from None
    containers = with_addresses(with_overlaps(_with_shared_mounts(containers)), project)
    return Deployment(
        containers=containers,
        settings=_settings(project),
        notes=tuple(passed_over(project)),
    )


def _in_shared_network(
    own: Container, earlier: Mapping[str, Container], project: Keys
) -> Container:
    """Follow ``network_mode: service:``, which also shares the host name and /etc/hosts."""
    if not (service := shared_network(project["services"][own.service])):
        return own
    if not (nodes := _nodes_of(service, project)):
        raise ValueError(f"network_mode: the service {service} does not run")
    owner = earlier[nodes[0]]
    return replace(
        own,
        network_of=owner.network_of or nodes[0],
        names=(owner.names[0], *own.names),
        environment={**own.environment, "HOSTNAME": owner.names[0]},
        extra_hosts=owner.extra_hosts,
    )


def _in_order(services: Keys) -> list[str]:
    graph = {name: sorted(_dependencies(services[name])) for name in services}
    depths: dict[str, int] = {}
    try:
        for name in TopologicalSorter(graph).static_order():
            depths[name] = 1 + max(
                (depths[dependency] for dependency in graph.get(name, ())), default=0
            )
    except CycleError as error:
        raise ValueError(f"depends_on has a cycle: {', '.join(error.args[1])}") from None
    return sorted(services, key=lambda name: (depths[name], name))


def _count_of(name: str, project: Keys) -> int:
    service = project["services"].get(name, {"scale": 0})  # its profile is not active
    return int(service.get("scale", service.get("deploy", {}).get("replicas", 1)))


def _nodes_of(name: str, project: Keys) -> list[str]:
    count = _count_of(name, project)
    return [name] if count == 1 else [f"{name}-{number}" for number in range(1, count + 1)]


def _dependencies(service: Keys) -> dict[str, Any]:
    given = service.get("depends_on", {})
    linked = [link.partition(":")[0] for link in service.get("links", ())]
    linked += filter(None, [shared_network(service)])
    found = dict.fromkeys([*linked, *given], "service_started")
    if isinstance(given, Mapping):
        found |= {name: keys["condition"] for name, keys in given.items()}
    return found


def _settings(keys: Keys) -> dict[str, Any]:
    given = keys.get(SETTINGS) or {}
    if not isinstance(given, dict):
        raise ValueError(f"{SETTINGS} must have keys, such as {{protocol: redis}}")  # noqa: TRY004 - the user's mistake
    return given


def _container(node: str, name: str, image: Keys, project: Keys) -> Container:
    service, usual = project["services"][name], image.get("Config") or {}
    variables = {"PATH": _PATH, "HOSTNAME": service.get("hostname", node)}
    variables |= dict(entry.partition("=")[::2] for entry in usual.get("Env") or ())
    variables |= service.get("environment") or {}
    awaited = [_dependencies(other).get(name) for other in project["services"].values()]
    health, settings = _health(service, usual), _settings(service)
    if "service_healthy" in awaited and health is None:
        raise ValueError("another waits until it is healthy, but it has no healthcheck")
    return Container(
        image=BUILT + builder if (builder := builder_of(name, project)) else service["image"],
        image_id=image["Id"],
        command=_command(service, usual),
        environment={key: str(value) for key, value in variables.items() if value is not None},
        user=str(service.get("user") or usual.get("User") or ""),
        further_groups=tuple(map(str, service.get("group_add", ()))),
        folder=service.get("working_dir") or usual.get("WorkingDir") or "/",
        names=tuple(dict.fromkeys(_names(node, name, project))),
        generated_names=_generated_names(node, name, project),
        image_command=tuple(usual.get("Cmd") or ()),
        extra_hosts=extra_hosts_of(service),
        mounts=_mounts(service, usual, project),
        read_only=bool(service.get("read_only")),
        stop_signal=_signal(str(service.get("stop_signal") or usual.get("StopSignal") or "TERM")),
        health=health,
        service=name,
        ports=_ports(service, usual),
        depends_on={
            other: condition
            for its_service, condition in _dependencies(service).items()
            for other in _nodes_of(its_service, project)
        },
        restarts=restart_policy(service),
        is_job="service_completed_successfully" in awaited or settings.get("job") is True,
        settings=settings,
    )


def _ports(service: Keys, usual: Keys) -> tuple[int, ...]:
    """Return the declared TCP ports inside the container; of a range, the first."""
    declared = [*service.get("expose", ()), *(usual.get("ExposedPorts") or ())]
    declared.append(_settings(service).get("port"))
    for published in service.get("ports", ()):
        is_long = isinstance(published, Mapping)
        declared.append(
            f"{published['target']}/{published.get('protocol') or 'tcp'}" if is_long else published
        )
    found = (re.fullmatch(r"(?:.*:)?(\d+)(?:-\d+)?(?:/tcp)?", str(port)) for port in declared)
    return tuple(sorted({int(match[1]) for match in found if match}))


def _command(service: Keys, usual: Keys) -> tuple[str, ...]:
    entrypoint, command = service.get("entrypoint"), service.get("command")
    if entrypoint is None:  # else the image's command is dropped too
        entrypoint, command = usual.get("Entrypoint"), command or usual.get("Cmd")
    arguments = (*_split_command(entrypoint), *_split_command(command))
    if not arguments:
        raise ValueError("neither it nor its image has a command")
    return arguments


def _split_command(given: str | Sequence[str] | None) -> Sequence[str]:
    if not given or given == [""]:
        return ()
    return shlex.split(given) if isinstance(given, str) else [*map(str, given)]


def _names(node: str, name: str, project: Keys) -> Iterator[str]:
    service = project["services"][name]
    host = service.get("hostname", node)
    yield from (host, node, name, service.get("container_name", node))
    if "domainname" in service:
        yield f"{host}.{service['domainname']}"
    for network in networks_of(service).values():
        yield from network.get("aliases", ())
    for other in project["services"].values():
        links = (link.split(":") for link in other.get("links", ()))
        yield from (link[-1] for link in links if link[0] == name)


def _generated_names(node: str, name: str, project: Keys) -> tuple[str, ...]:
    if "name" not in project or "container_name" in project["services"][name]:
        return ()
    parts = (project["name"], name, str(_nodes_of(name, project).index(node) + 1))
    return "-".join(parts), "_".join(parts)


def _signal(word: str) -> int:
    try:
        return int(word) if word.isdecimal() else signal.Signals[_signal_name(word)].value
    except KeyError:
        raise ValueError(f"stop_signal: {word} is unknown; write its number") from None


def _signal_name(word: str) -> str:
    return "SIG" + word.upper().removeprefix("SIG")


def _health(service: Keys, usual: Keys) -> Health | None:
    given, of_image = service.get("healthcheck", {}), usual.get("Healthcheck") or {}
    test = given.get("test") or of_image.get("Test") or ["NONE"]
    kind, *arguments = ["CMD-SHELL", test] if isinstance(test, str) else test
    if kind == "NONE" or given.get("disable"):
        return None

    def seconds(key: str) -> float:
        written = seconds_in(str(given.get(key, 0)))
        return min(written or of_image.get(key.title(), 0) / 1e9 or _HEALTH_S, WAIT_S_MAX)

    shell = (usual.get("Shell") or ["/bin/sh", "-c"]) if kind == "CMD-SHELL" else []
    return Health(
        command=(*shell, *arguments), interval_s=seconds("interval"), timeout_s=seconds("timeout")
    )


# -- mounts ----------------------------------------------------------------------------------------


def _mounts(service: Keys, usual: Keys, project: Keys) -> tuple[Mount, ...]:
    mounts = [Mount(kind="volume", target=target) for target in usual.get("Volumes") or ()]
    mounts += [_volume(volume, project) for volume in service.get("volumes", ())]
    mounts += [
        Mount(kind="tmpfs", target=entry.split(":")[0]) for entry in service.get("tmpfs", ())
    ]
    for table, folder in (("configs", "/"), ("secrets", "/run/secrets")):
        mounts += [_file(table, folder, entry, project) for entry in service.get(table, ())]
    by_target = {posixpath.normpath("/" + mount.target.lstrip("/")): mount for mount in mounts}
    if "/" in by_target:
        raise ValueError("volumes: nothing can be mounted at /")
    return tuple(replace(by_target[target], target=target) for target in sorted(by_target))


def _volume(given: str | Keys, project: Keys) -> Mount:
    keys = _long_form(given) if isinstance(given, str) else given
    kind, source, options = keys["type"], keys.get("source") or "", keys.get("volume") or {}
    if kind not in ("volume", "bind", "tmpfs") or options.get("subpath"):
        raise ValueError(f"volumes: {'subpath' if options else f'type {kind}'} is not supported")
    if kind == "bind" and (source.endswith(".sock") or _OF_THE_MACHINE.fullmatch(source)):
        what = "the Docker socket " if source.endswith("docker.sock") else ""
        raise ValueError(
            f"volumes: {what}{source} is refused, because it reaches outside the run; remove it"
        )
    if kind == "volume":
        _declared("volumes", source, project)
    return Mount(
        kind=kind,
        target=keys["target"],
        source=source,
        read_only=bool(keys.get("read_only")),
        begins_empty=bool(options.get("nocopy")),
    )


def _long_form(short: str) -> Keys:
    source, target, *rest = short.split(":") if ":" in short else ("", short)
    options = ",".join(rest).split(",")
    return {
        "type": "bind" if source.startswith("/") else "volume",
        "source": source,
        "target": target,
        "read_only": "ro" in options,
        "volume": {"nocopy": "nocopy" in options},
    }


def _file(table: str, folder: str, given: Keys, project: Keys) -> Mount:
    name = given["source"]
    declared = _declared(table, name, project)
    target = posixpath.join(folder, given.get("target") or name)
    if "file" in declared:
        return Mount(kind="bind", target=target, source=declared["file"], read_only=True)
    if "content" in declared:
        return Mount(kind="text", target=target, source=declared["content"], read_only=True)
    raise ValueError(f"{table}: {name}: environment is not supported; name a file")


def _declared(table: str, name: str, project: Keys) -> Keys:
    keys: Keys = (project.get(table) or {}).get(name) or {}
    if keys.get("external"):
        raise ValueError(
            f"{table}: {name} is external, which is refused, because a run has its own; "
            "remove external"
        )
    return keys


def _with_shared_mounts(containers: Mapping[str, Container]) -> dict[str, Container]:
    """Put what several mount, and one may change, on the disk of the first that serves."""

    def rank(node: str) -> tuple[bool, bool]:
        candidate = containers[node]
        return candidate.is_job, {"protocol", "client", "port"}.isdisjoint(candidate.settings)

    keepers: dict[str, tuple[str, str]] = {}
    for node in sorted(containers, key=rank):
        for mount in containers[node].mounts:
            if mount.source and not mount.read_only:
                keepers.setdefault(mount.source, (node, mount.target))

    def placed(node: str, mount: Mount) -> Mount:
        keeper = keepers.get(mount.source) if mount.kind != "text" else None
        return mount if keeper == (node, mount.target) else replace(mount, kept_by=keeper)

    return {
        node: replace(container, mounts=tuple(placed(node, mount) for mount in container.mounts))
        for node, container in containers.items()
    }
