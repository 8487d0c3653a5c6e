"""Builds a `System` class from a description in TOML. That serves programs under test which speak a
known protocol, or have a client program:

    [system]
    command = ["my-server", "--port", "{port}", "--dir", "{data}"]
    port = 6379
    protocol = "redis"

The keys are the attributes of `System`, and ``protocol`` selects the client; or ``client`` is the
command of a client program (docs/test-your-database.md). Commands may have the placeholders of
`cluster.systems.placeholders`, and the names of options.

Each table ``[services.NAME]`` is a further `Service`, and so is ``services.NAME = "postgresql"``.
"""

from __future__ import annotations

import asyncio
import tomllib
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from operator import attrgetter
from pathlib import Path
from typing import Annotated, Any

import msgspec

from reprise.cluster.node_names import OWN
from reprise.cluster.systems import maelstrom
from reprise.cluster.systems.attributes import (
    HOOKS,
    check_backups,
    check_service_name,
    check_values,
)
from reprise.cluster.systems.dependency import dependency
from reprise.cluster.systems.placeholders import filled, unknown_placeholders
from reprise.cluster.systems.protocols import PROTOCOLS
from reprise.cluster.systems.protocols.protocol import Protocol
from reprise.cluster.systems.protocols.redis import with_commands
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.system import Node, Service, System
from reprise.cluster.systems.weaknesses import OF_ANY_SERVICE

OF_REPLICAS = (
    *("snapshot_received", "on_old_disk", "old_disk_message", "majority_serves"),
    *("one_log", "files_without_data", "on_wiped_disk", "wiped_disk_message"),
)
_OF_OPERATORS = (
    *("restores_online", "upgrades_after_crash", "may_downgrade"),
    *("joins_as_new_node", "restores_to_new_nodes"),
)
_OPTIONAL_HOOKS = ("remove_member", "promote_member", "save_backup", "restore_backup")
_MAELSTROM = "maelstrom"
_FURTHER_PLACEHOLDERS = ("value_bytes", "slow", "rejoined", "member", "backup")

_Value = str | int | float | bool
_Convert = Callable[[Any, Any], Any]


class ServiceDescription(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A table ``[services.NAME]``."""

    command: list[str]
    protocol: str = ""
    login: dict[str, str] = {}
    redis_commands: list[str] = []
    client: list[str] = []
    nodes: int = 1
    port: int = 0
    user: str = ""
    install: str = ""
    image: str = ""
    dockerfile: str = ""
    version: list[str] = []
    prepare: list[list[str]] = []
    ready: list[list[str]] = []
    setup: list[list[str]] = []
    after_start: list[list[str]] = []
    repair: list[list[str]] = []
    environment: dict[str, str] = {}
    log_errors: list[str] | None = None
    raft_events: str | dict[str, Any] | None = None
    unset_variables: list[str] | None = None
    assertions: bool = True
    faults: list[str] | None = None
    may_exit: bool = False
    in_order: bool = False


class Description(ServiceDescription, frozen=True, kw_only=True):
    """The table ``[system]``."""

    name: str = ""
    sizes: list[int] = []
    versions: dict[str, str | list[str]] = {}
    remove_member: list[list[str]] = []
    add_member: list[list[str]] = []
    promote_member: list[list[str]] = []
    save_backup: list[list[str]] = []
    restore_backup: list[list[str]] = []
    restores_online: bool = False
    joins_as_new_node: bool = False
    restores_to_new_nodes: bool = False
    upgrades_after_crash: bool = False
    may_downgrade: bool = False
    options: dict[str, _Value | Annotated[list[_Value], msgspec.Meta(min_length=1)]] = {}
    draws: dict[str, list[_Value]] = {}
    maintenance: list[str] | None = None
    snapshot_received: str = ""
    on_old_disk: str = ""
    old_disk_message: str = ""
    on_wiped_disk: str = ""
    wiped_disk_message: str = ""
    majority_serves: bool = False
    one_log: bool = False
    files_without_data: list[str] = []
    shares_data: list[str] = []
    keep_variables: list[str] = []
    workloads: list[str] = []
    promises: dict[str, str] = {}
    source: str = ""
    settle_s: float | None = None
    timeout_s: float = System.timeout_s
    final_timeout_s: float | None = None
    ready_timeout_s: float | None = None
    recovery_timeout_s: float | None = None
    failover_timeout_s: float = System.failover_timeout_s
    stop_timeout_s: float = System.stop_timeout_s


class _File(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    system: Description
    services: dict[str, Any] = {}


class DescribedService(Service):
    """A service that does what its description says.

    It matters whether a service has some methods. Those begin with ``_`` here, and `fields_of`
    gives them their names if the description has them.
    """

    description: ServiceDescription
    here: Path
    stated_protocol: Protocol | None = None
    known_weaknesses = OF_ANY_SERVICE
    faults_in_searches: Sequence[str] = ()
    """See `Shipped`."""

    @property
    def protocol_of_run(self) -> Protocol:
        """The protocol of a service that has one, with the options of this run."""
        assert self.stated_protocol is not None
        return replace(
            self.stated_protocol,
            options=self.options,
            value_bytes=self.value_bytes,
            slow=self.slow,
        )

    def prepare(self, node: Node) -> None:
        self._run(self.description.prepare, node)

    def command(self, node: Node) -> Sequence[str]:
        return self._filled(self.description.command, node)

    def launcher(self, node: Node) -> Sequence[str]:
        with_relay = self.description.protocol == _MAELSTROM
        return maelstrom.relay(node, self.options) if with_relay else ()

    def environment(self, node: Node) -> Mapping[str, str]:
        names = self.description.environment
        return dict(zip(names, self._filled(list(names.values()), node), strict=True))

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Let the protocol's client create what it needs; run the commands on the first node."""
        if self.description.protocol:
            await self.protocol_of_run.setup(nodes)
        for command in self.description.setup:
            await asyncio.to_thread(nodes[0].run, self._filled(command, nodes[0]))

    def _after_start(self, node: Node) -> None:
        self._run(self.description.after_start, node)

    def _repair(self, node: Node) -> None:
        self._run(self.description.repair, node)

    def _ready(self, node: Node) -> None:
        self._run(self.description.ready, node)

    def _client(self, node: Node) -> Any:
        return self._filled(self.description.client, node)

    def _run(self, commands: Sequence[Sequence[str]], node: Node, **more: str) -> None:
        for command in commands:
            node.run(self._filled(command, node, **more))

    def _filled(self, words: Sequence[str], node: Node, **more: str) -> list[str]:
        load = {"value_bytes": self.value_bytes, "slow": str(self.slow).lower()}
        more["rejoined"] = str(node.rejoined).lower()
        values = {"here": self.here, **load, **more, **self.options}
        return [filled(word, node, values) for word in words]


class _Described(DescribedService, System):
    """A `DescribedService` for the system's own nodes."""

    description: Description
    unknown_placeholders: Sequence[str]
    """Words in braces that the programs get as they stand, unless they name a node."""

    def _remove_member(self, node: Node, members: Sequence[Node]) -> None:
        self._run_at(members[0], self.description.remove_member, node)

    def add_member(self, node: Node, members: Sequence[Node]) -> None:
        self._run_at(members[0], self.description.add_member, node)

    def _promote_member(self, node: Node, members: Sequence[Node]) -> None:
        self._run_at(members[0], self.description.promote_member, node)

    def _save_backup(self, node: Node, path: Path) -> None:
        self._run(self.description.save_backup, node, backup=str(path))

    def _restore_backup(self, node: Node, path: Path) -> None:
        self._run(self.description.restore_backup, node, backup=str(path))

    def _run_at(self, member: Node, commands: Sequence[Sequence[str]], node: Node) -> None:
        """Run the commands on another member, with the placeholders of `node`."""
        for command in commands:
            member.run(self._filled(command, node, member=member.address))


def described(text: str, path: Path, *, convert: _Convert = msgspec.convert) -> type[System]:
    """Return the class for the description in `text`, which stands in the file `path`.

    Raises ValueError for a mistake in it. `convert` turns a table into a struct, and so words the
    mistakes of types.
    """
    tables = tomllib.loads(text)
    if isinstance(keys := tables.get("system"), dict):
        check_values({key: keys[key] for key in keys if key in Description.__struct_fields__})
    file: _File = convert(tables, _File)
    found, here = file.system, path.absolute().parent
    if bool(found.client) == bool(found.protocol):
        raise ValueError("[system] needs a protocol or a client, and not both")
    is_shared = bool(file.services)
    services = {
        name: _service(name, keys, found, here, is_shared=is_shared, convert=convert)
        for name, keys in file.services.items()
    }
    fields = fields_of(found, here, _protocol_in_toml(found, is_shared=is_shared))
    fields |= system_defaults(fields["stated_protocol"], services.values(), services.values())
    fields |= {"name": found.name or path.stem, "options": found.options}
    same = ("sizes", "draws", "shares_data", "workloads", *_OF_OPERATORS)
    timeouts = ("timeout_s", "failover_timeout_s", "stop_timeout_s")
    fields |= {field: getattr(found, field) for field in (*same, *timeouts, *OF_REPLICAS)}
    fields["keep_variables"] = found.keep_variables
    fields["promises"] = fields.get("promises", {}) | found.promises
    fields["source"] = found.source or fields.get("source", "")
    if found.faults is not None:
        fields["faults_in_searches"] = ()
    fields["versions"] = {
        name: program.replace("{here}", str(here))
        if isinstance(program, str)
        else [word.replace("{here}", str(here)) for word in program]
        for name, program in found.versions.items()
    }
    if found.protocol == _MAELSTROM:
        usual = maelstrom.Maelstrom
        fields = {"faults": usual.faults, "settle_s": usual.settle_s} | fields
        fields |= {"options": {**maelstrom.OPTIONS, **found.options}}
        fields |= {"promises": {**usual.promises, **found.promises}}
    times = ("settle_s", "final_timeout_s", "ready_timeout_s", "recovery_timeout_s")
    for field in ("maintenance", *times):
        if (given := getattr(found, field)) is not None:
            fields[field] = given
    hooks = [name for name in _OPTIONAL_HOOKS if getattr(found, name)]
    check_backups(hooks)
    fields |= {name: vars(_Described)[f"_{name}"] for name in hooks}
    further = [
        service.description
        for service in services.values()
        if issubclass(service, DescribedService)
    ]
    words = [
        word
        for table in (found, *further)
        for words in (table.client, *_commands(table), table.environment.values())
        for word in words
    ]
    fields["services"] = services
    fields["unknown_placeholders"] = unknown_placeholders(
        words, [*fields["options"], *_FURTHER_PLACEHOLDERS], [OWN, *services] if services else ()
    )
    return type("Described", (_Described,), fields)


def _service(
    name: str,
    keys: Any,
    system: Description,
    here: Path,
    *,
    is_shared: bool,
    convert: _Convert,
) -> type[Service]:
    """Return the class for the table ``[services.NAME]``. Raises ValueError."""
    check_service_name(name, system.options)
    if isinstance(keys, str):
        return dependency(keys)
    try:
        found = _service_description(keys, convert)
        fields = fields_of(found, here, _protocol_in_toml(found, is_shared=is_shared))
    except ValueError as error:
        raise ValueError(f"[services.{name}]: {error}") from None
    return type("DescribedService", (DescribedService,), fields)


def _service_description(keys: Any, convert: _Convert) -> ServiceDescription:
    known = ServiceDescription.__struct_fields__
    if isinstance(keys, dict):
        if unknown := [key for key in keys if key not in known]:
            raise ValueError(f"it has no key {unknown[0]!r}; allowed: {', '.join(known)}")
        check_values(keys)
    found: ServiceDescription = convert(keys, ServiceDescription)
    if found.client and found.protocol:
        raise ValueError("it may have a protocol or a client, but not both")
    return found


def _commands(found: ServiceDescription) -> list[list[str]]:
    return [found.command, *(command for name in HOOKS for command in getattr(found, name, ()))]


def protocol_named(name: str, login: Collection[str]) -> type[Protocol] | None:
    """Return the protocol, if there is a `name`. Raises ValueError if it is unknown, or if it has
    no use for one of these keys of a `login`.
    """
    if name and name not in PROTOCOLS:
        raise ValueError(f"protocol: {name!r} is unknown; allowed: {', '.join(PROTOCOLS)}")
    kind = PROTOCOLS.get(name)
    for key in login:
        if kind is None:
            raise ValueError(f"{key} needs a protocol")
        if key not in kind.login_keys:
            allowed = ", ".join(kind.login_keys) or "nothing"
            raise ValueError(f"the login of {name} has no {key!r}; allowed: {allowed}")
    return kind


def _protocol_in_toml(found: ServiceDescription, *, is_shared: bool) -> Protocol | None:
    kind = protocol_named(found.protocol, found.login)
    server = ServerSettings(found.command, found.environment, found.image)
    return kind(server, found.nodes, found.login, is_shared=is_shared) if kind else None


def system_defaults(
    own: Protocol | None, services: Collection[type[Service]], of_store: Collection[type[Service]]
) -> dict[str, Any]:
    """Return what the protocols bring to the whole system, unless its file says otherwise.

    `own` is that of its own nodes, and `of_store` are the `services` that may hold the same data.
    """
    protocols = [own, *(getattr(service, "stated_protocol", None) for service in services)]
    shipped = [protocol.shipped for protocol in protocols if protocol and protocol.is_original]
    found: dict[str, Any] = {}
    if shipped:
        found["ready_timeout_s"] = max(system.ready_timeout_s for system in shipped)
    if stated := [system.recovery_timeout_s for system in shipped if system.recovery_timeout_s]:
        found["recovery_timeout_s"] = max(*stated, found["ready_timeout_s"])
    if own is None or not own.is_original:
        return found
    # A store has only the methods that all its clients have.
    reached = [service for service in of_store if service.client is not Service.client]
    others = [getattr(service, "stated_protocol", None) for service in reached]
    if all(isinstance(protocol, type(own)) and protocol.is_original for protocol in others):
        found["maintenance"] = own.maintenance()
    if not services:  # the vendor promises nothing for other programs
        found["source"] = own.shipped().source
        found["faults_in_searches"] = getattr(own.shipped, "faults_in_searches", ())
    return found


def _fields_of_protocol(protocol: Protocol) -> dict[str, Any]:
    fields: dict[str, Any] = {
        name: property(attrgetter(f"protocol_of_run.{name}")) for name in protocol.hooks()
    }
    if protocol.is_original:
        shipped = protocol.shipped()
        fields["promises"] = {**shipped.promises}
        fields["known_weaknesses"] = (*OF_ANY_SERVICE, *protocol.weaknesses())
        if shipped.faults != System.faults:
            fields["faults"] = shipped.faults
    return fields


def fields_of(found: ServiceDescription, here: Path, protocol: Protocol | None) -> dict[str, Any]:
    """Return the attributes and methods that systems and services have alike. Raises ValueError."""
    if not all(_commands(found)):
        raise ValueError("a command is empty")
    protocol = with_commands(protocol, found.redis_commands)
    fields: dict[str, Any] = {
        **(_fields_of_protocol(protocol) if protocol else {}),
        "stated_protocol": protocol,
        "description": found,
        "here": here,
        "port": found.port or (protocol.shipped.port if protocol else 0),
        "version": [word.replace("{here}", str(here)) for word in found.version],
    }
    same = (
        "nodes",
        "user",
        "install",
        "image",
        "dockerfile",
        "assertions",
        "may_exit",
        "in_order",
        "log_errors",
        "raft_events",
        "unset_variables",
        "faults",
    )
    fields |= {name: value for name in same if (value := getattr(found, name)) is not None}
    if protocol and protocol.is_original and not found.port:
        fields["port"] = protocol.port_of(protocol.server)
    methods = vars(DescribedService)
    for name in ("client", "ready", "after_start", "repair"):
        if getattr(found, name):
            fields[name] = methods[f"_{name}"]
    return fields
