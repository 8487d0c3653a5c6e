"""Systems described in TOML, for programs that speak a known protocol or have a client program.

    [system]
    command = ["my-server", "--port", "{port}", "--dir", "{data}"]
    port = 6379
    protocol = "redis"

The keys are the attributes of `System`, and ``protocol`` selects the client; or ``client`` is the
command of a client program (docs/test-your-database.md). Commands may have the placeholders of
`cluster.systems.placeholders`, and the names of options.
"""

from __future__ import annotations

import asyncio
import tomllib
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Annotated, Any

import msgspec

from cluster.systems import maelstrom
from cluster.systems.attributes import check_values
from cluster.systems.placeholders import filled, unknown_placeholders
from cluster.systems.system import Node, System


def _redis(node: Node, options: Mapping[str, Any]) -> Any:
    from cluster.systems.redis_client import KeyValueClient  # noqa: PLC0415 - one protocol is used

    return KeyValueClient(node, value_bytes=options.get("value_bytes", 0))


def _postgresql(node: Node, _options: Mapping[str, Any]) -> Any:
    from cluster.systems.postgresql import Client  # noqa: PLC0415 - one protocol is used

    return Client(node)


PROTOCOLS: Mapping[str, tuple[int, Callable[[Node, Mapping[str, Any]], Any]]] = {
    "maelstrom": (maelstrom.PORT, maelstrom.make_client),
    "redis": (6379, _redis),
    "postgresql": (5432, _postgresql),
}
"""Protocol -> default port and client."""

_MAELSTROM = "maelstrom"
_FURTHER_PLACEHOLDERS = ("value_bytes", "slow", "rejoined", "member")

_Value = str | int | float | bool


class Description(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The table ``[system]``."""

    command: list[str]
    protocol: str = ""
    client: list[str] = []
    name: str = ""
    nodes: int = 1
    sizes: list[int] = []
    port: int = 0
    user: str = ""
    install: str = ""
    image: str = ""
    dockerfile: str = ""
    version: list[str] = []
    versions: dict[str, str | list[str]] = {}
    prepare: list[list[str]] = []
    setup: list[list[str]] = []
    after_start: list[list[str]] = []
    remove_member: list[list[str]] = []
    add_member: list[list[str]] = []
    environment: dict[str, str] = {}
    options: dict[str, _Value | Annotated[list[_Value], msgspec.Meta(min_length=1)]] = {}
    draws: dict[str, list[_Value]] = {}
    maintenance: list[str] = []
    promises: dict[str, str] = {}
    source: str = ""
    log_errors: list[str] | None = None
    assertions: bool = True
    faults: list[str] | None = None
    settle_s: float | None = None
    may_exit: bool = False
    in_order: bool = False
    timeout_s: float = System.timeout_s
    final_timeout_s: float | None = None
    ready_timeout_s: float = System.ready_timeout_s
    recovery_timeout_s: float | None = None


class _File(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    system: Description


class _Described(System):
    """A system that does what its description says; its client is a program."""

    description: Description
    here: Path
    unknown_placeholders: Sequence[str]
    """Words in braces that the program gets as they stand, unless they name a node."""

    def prepare(self, node: Node) -> None:
        for command in self.description.prepare:
            node.run(self._filled(command, node))

    def command(self, node: Node) -> Sequence[str]:
        return self._filled(self.description.command, node)

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Run the commands of the key `setup` on the first node."""
        for command in self.description.setup:
            await asyncio.to_thread(nodes[0].run, self._filled(command, nodes[0]))

    def _after_start(self, node: Node) -> None:
        for command in self.description.after_start:
            node.run(self._filled(command, node))

    def _remove_member(self, node: Node, members: Sequence[Node]) -> None:
        """Run the commands on another member, with the placeholders of `node`."""
        for command in self.description.remove_member:
            members[0].run(self._filled(command, node, member=members[0].address))

    def add_member(self, node: Node, members: Sequence[Node]) -> None:
        for command in self.description.add_member:
            members[0].run(self._filled(command, node, member=members[0].address))

    def launcher(self, node: Node) -> Sequence[str]:
        with_relay = self.description.protocol == _MAELSTROM
        return maelstrom.relay(node, self.options) if with_relay else ()

    def environment(self, node: Node) -> Mapping[str, str]:
        names = self.description.environment
        return dict(zip(names, self._filled(list(names.values()), node), strict=True))

    def client(self, node: Node) -> Any:
        return self._filled(self.description.client, node)

    def _filled(self, words: Sequence[str], node: Node, **more: str) -> list[str]:
        load = {"value_bytes": self.value_bytes, "slow": str(self.slow).lower()}
        more["rejoined"] = str(node.rejoined).lower()
        values = {"here": self.here, **load, **more, **self.options}
        return [filled(word, node, values) for word in words]


class _WithProtocol(_Described):
    """The same with a client that ships."""

    async def ready(self, node: Node) -> None:
        """Connect, and read a key."""
        async with aclosing(self._client(node)) as client:
            await client.ready()

    async def setup(self, nodes: Sequence[Node]) -> None:
        async with aclosing(self._client(nodes[0])) as client:
            await client.setup()
        await super().setup(nodes)

    async def client(self, node: Node) -> Any:
        client = self._client(node)
        await client.connect()
        return client

    def _client(self, node: Node) -> Any:
        return PROTOCOLS[self.description.protocol][1](
            node, {**self.options, "value_bytes": self.value_bytes}
        )


def described(text: str, path: Path) -> type[System]:
    """Return the class for the description in `text`, which stands in the file `path`.

    Raises ValueError for a mistake in it.
    """
    tables = tomllib.loads(text)
    if isinstance(keys := tables.get("system"), dict):
        check_values({key: keys[key] for key in keys if key in Description.__struct_fields__})
    try:
        found = msgspec.convert(tables, _File).system
    except msgspec.ValidationError as error:
        raise ValueError(str(error).replace("`", "").replace("$.", "")) from None
    if bool(found.client) == bool(found.protocol):
        raise ValueError("[system] needs a protocol or a client, and not both")
    if found.protocol and found.protocol not in PROTOCOLS:
        known = ", ".join(PROTOCOLS)
        raise ValueError(f"protocol: {found.protocol!r} is unknown; allowed: {known}")
    steps = [found.command, *found.prepare, *found.setup]
    steps += [*found.after_start, *found.remove_member, *found.add_member]
    if not all(steps):
        raise ValueError("a command is empty")
    words = [*found.client, *(word for step in steps for word in step)]
    options = [*found.options, *(maelstrom.OPTIONS if found.protocol == _MAELSTROM else ())]
    fields: dict[str, Any] = {
        "description": found,
        "here": path.absolute().parent,
        "name": found.name or path.stem,
        "port": found.port or (PROTOCOLS[found.protocol][0] if found.protocol else 0),
        "options": found.options,
        "unknown_placeholders": unknown_placeholders(
            [*words, *found.environment.values()], [*options, *_FURTHER_PLACEHOLDERS]
        ),
    }
    same = ("nodes", "user", "install", "image", "dockerfile", "promises", "source", "assertions")
    more = ("may_exit", "in_order", "timeout_s", "ready_timeout_s", "sizes", "draws", "maintenance")
    fields |= {field: getattr(found, field) for field in (*same, *more)}
    fields["version"] = [word.replace("{here}", str(fields["here"])) for word in found.version]
    fields["versions"] = {
        name: program.replace("{here}", str(fields["here"]))
        if isinstance(program, str)
        else [word.replace("{here}", str(fields["here"])) for word in program]
        for name, program in found.versions.items()
    }
    if found.protocol == _MAELSTROM:
        usual = maelstrom.Maelstrom
        fields |= {"faults": usual.faults, "settle_s": usual.settle_s}
        fields |= {"options": {**maelstrom.OPTIONS, **found.options}}
        fields |= {"promises": {**usual.promises, **found.promises}}
    for field in ("log_errors", "faults", "settle_s", "final_timeout_s", "recovery_timeout_s"):
        if (given := getattr(found, field)) is not None:
            fields[field] = given
    for hook in ("after_start", "remove_member"):  # it matters whether a system has these
        if getattr(found, hook):
            fields[hook] = getattr(_Described, f"_{hook}")
    kind = _WithProtocol if found.protocol else _Described
    return type("Described", (kind,), fields)
