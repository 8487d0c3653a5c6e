"""`Protocol` is the base of the adapters that let Reprise test a server which the user has
configured, such as a container in a compose file.

A protocol reuses the client, the ready check and the search for the leader of a *shipped* system:
one of the databases for which Reprise has a built-in description.
"""

from __future__ import annotations

import asyncio
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any, ClassVar, Final

from reprise.cluster.systems import maelstrom
from reprise.cluster.systems.protocols.ports import PortSettings
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.shipped import ANSWER_S
from reprise.cluster.systems.system import Node, System
from reprise.cluster.weakness import Weakness

LOGIN: Final = ("user", "password", "database")

_IN_EACH_FOLDER: Final = """
for top; do
    for folder in "$top" "$top"/* "$top"/*/* "$top"/*/*/*; do
        if [ -d "$folder" ]; then repair "$folder" || exit; fi
    done
done
"""


@dataclass(frozen=True)
class Protocol(ABC):
    """How to talk to the nodes of one service. Its hooks are those of `Service`."""

    shipped: ClassVar[type[System]]
    """The system whose port, promises, maintenance, faults and weaknesses it brings."""
    signs: ClassVar[str]
    """A regular expression that finds that system's program in a command, or in the name of an
    image or a variable. Other programs may speak only a part of the protocol.
    """
    login_keys: ClassVar[Sequence[str]] = LOGIN
    port_settings: ClassVar[PortSettings] = PortSettings()

    server: ServerSettings
    nodes: int = 1
    login: Mapping[str, str] = field(default_factory=dict)
    own_logins: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """By node, for those that have a password of their own."""
    is_shared: bool = False
    """Whether an application may have data in the same server."""
    options: Mapping[str, Any] = field(default_factory=dict)
    value_bytes: int = 0
    slow: bool = False

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:  # noqa: ARG003 - for subclasses
        """Return the login that the official or the Bitnami image sets up. Parts may be empty."""
        return {}

    @classmethod
    def port_of(cls, server: ServerSettings) -> int:
        """Return the port that the settings of a server state, or else the usual one."""
        return cls.port_settings.port_of(server) or cls.shipped.port

    @property
    def is_original(self) -> bool:
        """Whether the server is the program of the shipped system."""
        names = " ".join([*self.server.command, self.server.image, *self.server.environment])
        return bool(re.search(self.signs, names))

    @property
    def prefix(self) -> str:
        """How the names of our tables and keys begin."""
        return "reprise_" if self.is_shared else ""

    def login_at(self, node: Node) -> Mapping[str, str]:
        """Return the login for a node."""
        return self.own_logins.get(node.name, self.login)

    def hooks(self) -> list[str]:
        """Return the names of the methods that a service takes over, beside `setup`."""
        found = ["ready", "client"]
        if self.is_original and self.nodes > 1 and type(self).term is not Protocol.term:
            found.append("leader")
        if self.is_original and hasattr(self, "repair"):
            found.append("repair")
        return found

    def maintenance(self) -> tuple[str, ...]:
        """Return the maintenance that these nodes can do."""
        names = self.shipped.maintenance if self.is_original else ()
        return tuple(name for name in names if self.nodes > 1 or name != "hand_over")

    def weaknesses(self) -> Sequence[Weakness]:
        """Return the documented ways in which the original fails with this configuration."""
        return self.shipped.known_weaknesses

    def warning(self) -> str:
        """Return what even a valid run should say about the configuration, if anything."""
        return ""

    def methods(self, node: Node) -> frozenset[str] | None:
        """Return the names that a client has; None if only the server can tell."""
        return None

    @abstractmethod
    def client(self, node: Node) -> Any:
        """Return a connected client."""

    @abstractmethod
    def ready(self, node: Node) -> Any:
        """Raise an exception unless the node serves."""

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Use the first node that accepts it; replicas refuse, and get it from their primary."""
        errors = []
        for node in nodes:
            try:
                await self.create(node)
            except Exception as error:  # noqa: BLE001 - the first one is raised below
                errors.append(error)
            else:
                return
        if not all("read-only" in str(error) for error in errors):
            raise errors[0]

    @abstractmethod
    async def create(self, node: Node) -> None:
        """Create what the clients need, unless it exists."""

    async def term(self, node: Node) -> int:
        """Return 0 unless the node believes that it leads. A newer leader has a higher number."""
        return 0

    async def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node with the highest `term` among those that answer soon."""
        asked = [asyncio.wait_for(self.term(node), ANSWER_S) for node in nodes]
        answers = await asyncio.gather(*asked, return_exceptions=True)
        terms = [answer if isinstance(answer, int) else 0 for answer in answers]
        return nodes[terms.index(max(terms))].name if any(terms) else ""

    def _repair_folders(self, node: Node, script: str, *usual: str) -> None:
        """Run `script` with each folder that may have the node's data as ``$1``.

        Outside a container the `usual` folders are those of this machine, and are left alone.
        """
        folders = [*self.server.folders, *usual] if self.server.folders else [str(node.data)]
        tops = sorted({*folders} - {"", "/"})
        node.run(["sh", "-c", f"repair() ({script}){_IN_EACH_FOLDER}", "sh", *tops])


class ConnectsLater(Protocol):
    """A protocol whose client has ``connect``, ``ready`` and ``setup`` itself."""

    @abstractmethod
    def unconnected(self, node: Node) -> Any:
        """Return a client that has not connected yet."""

    def methods(self, node: Node) -> frozenset[str]:
        return frozenset(dir(self.unconnected(node)))

    async def client(self, node: Node) -> Any:
        client = self.unconnected(node)
        try:
            await client.connect()
        except BaseException:
            await client.aclose()
            raise
        return client

    async def ready(self, node: Node) -> None:
        async with aclosing(self.unconnected(node)) as client:
            await client.ready()

    async def create(self, node: Node) -> None:
        async with aclosing(self.unconnected(node)) as client:
            await client.setup()


class MaelstromProtocol(ConnectsLater):
    """Messages on standard input and output, behind a relay."""

    shipped = maelstrom.Maelstrom
    login_keys = ()
    is_original = False

    def unconnected(self, node: Node) -> Any:
        return maelstrom.make_client(node, {**self.options, "value_bytes": self.value_bytes})
