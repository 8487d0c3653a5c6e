"""Consul's key-value store, with consistent reads."""

from __future__ import annotations

import base64
import json
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from web import Connection

from reprise import Fail, Node, System


class Client(Connection):
    """Registers are keys; a set is the keys below ``set/``."""

    def ask(self, method: str, path: str, body: str = "") -> Any:
        """Return the answer; None for a missing key."""
        status, text = self.request(method, f"/v1/{path}", body)
        if status not in (200, 404):
            raise OSError(text)
        return json.loads(text or "null")

    def _entry(self, key: str) -> tuple[Any, int]:
        (found,) = self.ask("GET", f"kv/{key}?consistent") or [None]
        if found is None:
            return None, 0
        return json.loads(base64.b64decode(found["Value"])), found["ModifyIndex"]

    def read(self, key: str) -> Any:
        """Return a value."""
        return self._entry(key)[0]

    def write(self, key: str, value: Any) -> None:
        """Set a value."""
        self.ask("PUT", f"kv/{key}", json.dumps(value))

    def cas(self, key: str, old: Any, new: Any) -> None:
        """Set a value if it is `old`."""
        value, index = self._entry(key)
        if value != old or not self.ask("PUT", f"kv/{key}?cas={index}", json.dumps(new)):
            raise Fail("another value")

    def add(self, element: int) -> None:
        """Add an element."""
        self.write(f"set/{element}", 1)

    def elements(self) -> list[int]:
        """Return the set."""
        keys = self.ask("GET", "kv/set/?keys&consistent") or []
        return [int(key.removeprefix("set/")) for key in keys]


class Consul(System):
    """Three servers."""

    nodes, sizes, port = 3, (1, 3, 5), 8500
    version = ("consul", "version")
    install = "micromamba install -c conda-forge consul"
    source = "https://developer.hashicorp.com/consul/api-docs/features/consistency"

    def environment(self, node: Node) -> dict[str, str]:
        """It must not look for updates."""
        return {"CHECKPOINT_DISABLE": "1"}

    def command(self, node: Node) -> list[Any]:
        """Start a server."""
        settings = {
            "server": True,
            "node_name": node.name,
            "data_dir": str(node.data),
            "bootstrap_expect": len(node.nodes),
            "bind_addr": node.address,
            "client_addr": node.address,
            "ports": {"dns": -1, "serf_wan": -1},
            "retry_join": [peer.address for peer in node.peers],
            "retry_interval": "1s",
            "disable_update_check": True,
            "disable_anonymous_signature": True,
            "performance": {"raft_multiplier": 1},
        }
        return ["consul", "agent", "-config-file", node.write("consul.json", json.dumps(settings))]

    def client(self, node: Node) -> Client:
        """Connect."""
        return Client(node)

    def ready(self, node: Node) -> None:
        """A consistent read needs a leader."""
        Client(node).read("ready")

    def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node that says it leads."""
        for node in nodes:
            with suppress(OSError):
                if Client(node, 0.3).ask("GET", "status/leader").startswith(f"{node.address}:"):
                    return node.name
        return ""
