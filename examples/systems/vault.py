"""Vault with integrated storage (Raft), which must be unsealed after each start.

    reprise search --system examples/systems/vault.py

With ``--nodes 1 -o storage=file`` a power loss takes acknowledged writes: nothing is synced.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from web import Connection

from reprise import Node, System, decoding

_RAFT_TIMERS = {
    "performance_multiplier": "1",
    # By default autopilot looks every 2 s at who has caught up, and promotes every 10 s.
    "autopilot_update_interval": "200ms",
    "autopilot_reconcile_interval": "200ms",
}
_AUTOPILOT = {"server_stabilization_time": "1s"}
"""By default a node must be healthy for 10 s before it may vote."""


class Client(Connection):
    """Registers are secrets; a set is the secrets below ``set/``."""

    token = ""

    def ask(self, method: str, path: str, **fields: Any) -> Any:
        """Return the answer; None for a missing key."""
        body = json.dumps(fields) if fields else ""
        status, text = self.request(method, f"/v1/{path}", body, {"X-Vault-Token": self.token})
        if status == 404 and not json.loads(text)["errors"]:
            return None
        if status >= 300:
            raise OSError(f"{status} {text}")
        with decoding(text):
            return json.loads(text or "null")

    def snapshot(self, method: str, path: str, body: bytes = b"") -> bytes:
        """Get or send a snapshot."""
        path = f"/v1/sys/storage/raft/{path}"
        status, data = self.exchange(method, path, body, {"X-Vault-Token": self.token})
        if status >= 300:
            raise OSError(f"{status} {data[:200]!r}")
        return data

    def servers(self) -> dict[str, bool]:
        """Return the members, and whether each votes."""
        raft = self.ask("GET", "sys/storage/raft/configuration")["data"]["config"]
        return {server["node_id"]: server["voter"] for server in raft["servers"]}

    def read(self, key: str) -> Any:
        """Return a value."""
        with decoding(self.ask("GET", f"kv/{key}")) as found:
            return None if found is None else int(found["data"]["value"])

    def write(self, key: str, value: Any) -> None:
        """Set a value."""
        self.ask("PUT", f"kv/{key}", value=value)

    def add(self, element: int) -> None:
        """Add an element."""
        self.write(f"set/{element}", 1)

    def elements(self) -> list[int]:
        """Return the set."""
        with decoding(self.ask("GET", "kv/set?list=true")) as found:
            return [int(key) for key in found["data"]["keys"]] if found else []


class Vault(System):
    """Three servers."""

    nodes, port, ready_timeout_s = 3, 8200, 60
    options = {"storage": ("raft", "file")}
    version = ("vault", "version")
    install = "micromamba install -c conda-forge vault"
    unset_variables = ("VAULT_(?!LICENSE).*",)
    restores_online = True
    _keys: Any = None
    """Those that this cluster made when it was initialised."""
    _keys_of_backup: Any = None

    def command(self, node: Node) -> list[Any]:
        """Start a server, which is sealed."""
        raft = {"path": str(node.data), "node_id": node.name, **_RAFT_TIMERS}
        kinds = {"raft": raft, "file": {"path": str(node.data)}}
        storage = self.options["storage"]
        settings = {
            "api_addr": f"http://{node.address}:{node.port}",
            "cluster_addr": f"https://{node.address}:{node.port + 1}",
            "disable_mlock": True,
            "listener": {"tcp": {"address": f"{node.address}:{node.port}", "tls_disable": True}},
            "storage": {storage: kinds[storage]},
        }
        return ["vault", "server", "-config", node.write("vault.json", json.dumps(settings))]

    def after_start(self, node: Node) -> None:
        """Initialise or join, and unseal."""
        client, first = Client(node, 30), node.nodes[0]
        status = client.ask("GET", "sys/seal-status")
        if not status["initialized"] and node is first and not node.rejoined:
            self._keys = client.ask("PUT", "sys/init", secret_shares=1, secret_threshold=1)
        elif not status["initialized"]:
            leader = self._active(node.peers) if node.rejoined else first
            self.client(leader).ask(
                "POST", "sys/storage/raft/autopilot/configuration", **_AUTOPILOT
            )
            address = f"http://{leader.address}:{leader.port}"
            client.ask("PUT", "sys/storage/raft/join", leader_api_addr=address)
        if status["sealed"]:
            client.ask("PUT", "sys/unseal", key=self._keys["keys"][0])

    def ready(self, node: Node) -> None:
        """Wait until the node serves, and with Raft until it votes."""
        client = self.client(node)
        client.ask("GET", "sys/mounts")
        if self.options["storage"] == "raft" and not client.servers().get(node.name):
            raise ConnectionError("it does not vote yet")

    def setup(self, nodes: Sequence[Node]) -> None:
        """Mount the store of keys and values."""
        self.client(nodes[0]).ask("POST", "sys/mounts/kv", type="kv")

    def client(self, node: Node) -> Client:
        """Connect as root."""
        client = Client(node)
        client.token = self._keys["root_token"]
        return client

    def remove_member(self, node: Node, members: Sequence[Node]) -> None:
        """No `add_member` is needed: a node joins in `after_start`."""
        client = self.client(members[0])
        client.ask("POST", "sys/storage/raft/remove-peer", server_id=node.name)
        if node.name in client.servers():
            raise ConnectionError("it is still a member")

    def save_backup(self, node: Node, path: Path) -> None:
        """Only the active node makes snapshots."""
        path.write_bytes(self.client(self._active(node.nodes)).snapshot("GET", "snapshot"))
        self._keys_of_backup = self._keys

    def restore_backup(self, node: Node, path: Path) -> None:
        """The nodes then seal themselves, and need the keys of the cluster that was saved."""
        if self._keys is not self._keys_of_backup:
            self.client(node).snapshot("POST", "snapshot-force", path.read_bytes())
            self._keys = self._keys_of_backup
        for peer in node.nodes:
            self.after_start(peer)
        for peer in node.nodes:
            self.ready(peer)

    def _active(self, nodes: Sequence[Node]) -> Node:
        name = self.leader(nodes)
        if not name:
            raise ConnectionError("no node is active")
        return next(node for node in nodes if node.name == name)

    def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node that says it leads."""
        for node in nodes:
            with suppress(OSError):
                if Client(node, 0.3).ask("GET", "sys/leader")["is_self"]:
                    return node.name
        return ""
