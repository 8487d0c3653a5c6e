"""dqlite, through the HTTP API of its program dqlite-demo. A deposed leader may answer reads."""

from __future__ import annotations

import json
from typing import Any

from web import Connection

from reprise import Node, System, decoding

_RAFT_PORT = 9001


class Client(Connection):
    """Registers are rows. The demo reports errors in the text of its answer."""

    def _ask(self, method: str, key: str, body: str = "") -> str:
        status, text = self.request(method, f"/{key}", body)
        if "no rows in result set" in text:
            return "null"
        if status != 200 or text.startswith("Error"):
            raise OSError(text.strip())
        return text

    def read(self, key: str) -> Any:
        """Return a value."""
        with decoding(self._ask("GET", key)) as text:
            return None if text == "null" else int(text)

    def write(self, key: str, value: Any) -> None:
        """Set a value."""
        self._ask("PUT", key, json.dumps(value))


class Dqlite(System):
    """Three nodes, which join the first."""

    nodes, port, in_order = 3, 8001, True
    promises = {"register": "durable"}
    install = "apt-get install go-dqlite"

    def command(self, node: Node) -> list[Any]:
        """Start a node."""
        join = ["--join", f"{node.nodes[0].address}:{_RAFT_PORT}"] if node.number > 1 else []
        ports = ["--api", f"{node.address}:{node.port}", "--db", f"{node.address}:{_RAFT_PORT}"]
        return ["dqlite-demo", *ports, "--dir", node.data, "--verbose", *join]

    def client(self, node: Node) -> Client:
        """Connect."""
        return Client(node)
