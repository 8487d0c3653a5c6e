"""Systems described in TOML, for programs that speak a known protocol or have a client program.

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
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Annotated, Any, TypeVar

import msgspec

from cluster.node_names import OWN
from cluster.systems import maelstrom
from cluster.systems.attributes import check_service_name, check_values
from cluster.systems.dependency import dependency
from cluster.systems.placeholders import filled, unknown_placeholders
from cluster.systems.system import Node, Service, System
from cluster.systems.weaknesses import OF_ANY_SERVICE


def _etcd(node: Node, options: Mapping[str, Any]) -> Any:
    from cluster.systems.etcd import Client  # noqa: PLC0415 - one protocol is used

    return Client(node, value_bytes=options.get("value_bytes", 0))


def _redis(node: Node, options: Mapping[str, Any], **login: str) -> Any:
    from cluster.systems.redis_client import KeyValueClient  # noqa: PLC0415 - one protocol is used

    return KeyValueClient(node, value_bytes=options.get("value_bytes", 0), login=login)


def _postgresql(node: Node, _options: Mapping[str, Any], **login: Any) -> Any:
    from cluster.systems.postgresql import Client  # noqa: PLC0415 - one protocol is used

    return Client(node, **login)


PROTOCOLS: Mapping[str, tuple[int, Callable[..., Any]]] = {
    "maelstrom": (maelstrom.PORT, maelstrom.make_client),
    "redis": (6379, _redis),
    "postgresql": (5432, _postgresql),
    "etcd": (2379, _etcd),
}
"""Protocol -> default port and client."""

_MAELSTROM = "maelstrom"
_FURTHER_PLACEHOLDERS = ("value_bytes", "slow", "rejoined", "member")

_Value = str | int | float | bool
_Table = TypeVar("_Table")


class ServiceDescription(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A table ``[services.NAME]``."""

    command: list[str]
    protocol: str = ""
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
    options: dict[str, _Value | Annotated[list[_Value], msgspec.Meta(min_length=1)]] = {}
    draws: dict[str, list[_Value]] = {}
    maintenance: list[str] = []
    shares_data: list[str] = []
    workloads: list[str] = []
    promises: dict[str, str] = {}
    source: str = ""
    settle_s: float | None = None
    timeout_s: float = System.timeout_s
    final_timeout_s: float | None = None
    ready_timeout_s: float = System.ready_timeout_s
    recovery_timeout_s: float | None = None
    failover_timeout_s: float = System.failover_timeout_s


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
    known_weaknesses = OF_ANY_SERVICE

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
            await self._set_up_protocol(nodes)
        for command in self.description.setup:
            await asyncio.to_thread(nodes[0].run, self._filled(command, nodes[0]))

    async def _set_up_protocol(self, nodes: Sequence[Node]) -> None:
        async with aclosing(self._unconnected(nodes[0])) as client:
            await client.setup()

    def _after_start(self, node: Node) -> None:
        self._run(self.description.after_start, node)

    def _repair(self, node: Node) -> None:
        self._run(self.description.repair, node)

    def _ready(self, node: Node) -> None:
        self._run(self.description.ready, node)

    def _client(self, node: Node) -> Any:
        return self._filled(self.description.client, node)

    async def _ready_by_protocol(self, node: Node) -> None:
        """Connect, and read a key."""
        async with aclosing(self._unconnected(node)) as client:
            await client.ready()

    async def _client_of_protocol(self, node: Node) -> Any:
        client = self._unconnected(node)
        await client.connect()
        return client

    def _unconnected(self, node: Node) -> Any:
        return PROTOCOLS[self.description.protocol][1](
            node, {**self.options, "value_bytes": self.value_bytes}
        )

    def _run(self, commands: Sequence[Sequence[str]], node: Node) -> None:
        for command in commands:
            node.run(self._filled(command, node))

    def _filled(self, words: Sequence[str], node: Node, **more: str) -> list[str]:
        load = {"value_bytes": self.value_bytes, "slow": str(self.slow).lower()}
        more["rejoined"] = str(node.rejoined).lower()
        values = {"here": self.here, **load, **more, **self.options}
        return [filled(word, node, values) for word in words]


class _Described(DescribedService, System):
    """The same for the system's own nodes."""

    description: Description
    unknown_placeholders: Sequence[str]
    """Words in braces that the programs get as they stand, unless they name a node."""

    def _remove_member(self, node: Node, members: Sequence[Node]) -> None:
        """Run the commands on another member, with the placeholders of `node`."""
        for command in self.description.remove_member:
            members[0].run(self._filled(command, node, member=members[0].address))

    def add_member(self, node: Node, members: Sequence[Node]) -> None:
        for command in self.description.add_member:
            members[0].run(self._filled(command, node, member=members[0].address))


def described(text: str, path: Path) -> type[System]:
    """Return the class for the description in `text`, which stands in the file `path`.

    Raises ValueError for a mistake in it.
    """
    tables = tomllib.loads(text)
    if isinstance(keys := tables.get("system"), dict):
        check_values({key: keys[key] for key in keys if key in Description.__struct_fields__})
    file = _converted(tables, _File)
    found, here = file.system, path.absolute().parent
    if bool(found.client) == bool(found.protocol):
        raise ValueError("[system] needs a protocol or a client, and not both")
    services = {name: _service(name, keys, found, here) for name, keys in file.services.items()}
    fields = fields_of(found, here) | {"name": found.name or path.stem, "options": found.options}
    same = ("promises", "source", "sizes", "draws", "maintenance", "shares_data", "workloads")
    times = ("timeout_s", "ready_timeout_s", "failover_timeout_s")
    fields |= {field: getattr(found, field) for field in (*same, *times)}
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
    for field in ("settle_s", "final_timeout_s", "recovery_timeout_s"):
        if (given := getattr(found, field)) is not None:
            fields[field] = given
    if found.remove_member:
        fields["remove_member"] = vars(_Described)["_remove_member"]
    further = [one.description for one in services.values() if issubclass(one, DescribedService)]
    words = [
        word
        for one in (found, *further)
        for words in (one.client, *_commands(one), one.environment.values())
        for word in words
    ]
    fields["services"] = services
    fields["unknown_placeholders"] = unknown_placeholders(
        words, [*fields["options"], *_FURTHER_PLACEHOLDERS], [OWN, *services] if services else ()
    )
    return type("Described", (_Described,), fields)


def _service(name: str, keys: Any, system: Description, here: Path) -> type[Service]:
    """Return the class for the table ``[services.NAME]``. Raises ValueError."""
    check_service_name(name, system.options)
    if isinstance(keys, str):
        return dependency(keys)
    try:
        fields = fields_of(_service_description(keys), here)
    except ValueError as error:
        raise ValueError(f"[services.{name}]: {error}") from None
    return type("DescribedService", (DescribedService,), fields)


def _service_description(keys: Any) -> ServiceDescription:
    known = ServiceDescription.__struct_fields__
    if isinstance(keys, dict):
        if unknown := [key for key in keys if key not in known]:
            raise ValueError(f"it has no key {unknown[0]!r}; allowed: {', '.join(known)}")
        check_values(keys)
    found = _converted(keys, ServiceDescription)
    if found.client and found.protocol:
        raise ValueError("it may have a protocol or a client, but not both")
    return found


def _converted(table: Any, kind: type[_Table]) -> _Table:
    try:
        return msgspec.convert(table, kind)
    except msgspec.ValidationError as error:
        raise ValueError(str(error).replace("`", "").replace("$.", "")) from None


def _commands(found: ServiceDescription) -> list[list[str]]:
    commands = [found.command, *found.prepare, *found.ready, *found.setup, *found.after_start]
    commands += found.repair
    if isinstance(found, Description):
        commands += [*found.remove_member, *found.add_member]
    return commands


def fields_of(found: ServiceDescription, here: Path) -> dict[str, Any]:
    """Return the attributes and methods that systems and services have alike. Raises ValueError."""
    if found.protocol and found.protocol not in PROTOCOLS:
        known = ", ".join(PROTOCOLS)
        raise ValueError(f"protocol: {found.protocol!r} is unknown; allowed: {known}")
    if not all(_commands(found)):
        raise ValueError("a command is empty")
    fields: dict[str, Any] = {
        "description": found,
        "here": here,
        "port": found.port or (PROTOCOLS[found.protocol][0] if found.protocol else 0),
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
        "faults",
    )
    fields |= {name: value for name in same if (value := getattr(found, name)) is not None}
    methods = vars(DescribedService)
    if found.protocol:
        fields |= {"ready": methods["_ready_by_protocol"], "client": methods["_client_of_protocol"]}
    for name in ("client", "ready", "after_start", "repair"):
        if getattr(found, name):
            fields[name] = methods[f"_{name}"]
    return fields
