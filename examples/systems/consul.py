"""Consul's key-value store and its locks. A search also replaces, wipes and restores servers.

    reprise search --system examples/systems/consul.py

With ``-o reads=stale`` a server that is cut off answers with old values: consul-stale-reads.toml.
"""

from __future__ import annotations

import base64
import json
import uuid
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from web import Connection

from reprise import Fail, Node, System, decoding


class Client(Connection):
    """Registers are keys; a set is the keys below ``set/``; the lock is a key with a session."""

    def __init__(self, node: Node, timeout_s: float = 60, reads: str = "consistent") -> None:
        super().__init__(node, timeout_s)
        self._reads = reads
        self._session = ""

    def ask(self, method: str, path: str, body: str = "") -> Any:
        """Return the answer; None for a missing key."""
        status, text = self.request(method, f"/v1/{path}", body)
        if status not in (200, 404):
            raise OSError(text)
        if status == 404:
            return json.loads(text or "null")
        with decoding(text):
            return json.loads(text or "null")

    def _entry(self, key: str) -> tuple[Any, int]:
        with decoding(self.ask("GET", f"kv/{key}?{self._reads}")) as entries:
            if not entries:
                return None, 0
            (found,) = entries
            return int(base64.b64decode(found["Value"])), found["ModifyIndex"]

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
        keys = self.ask("GET", f"kv/set/?keys&{self._reads}") or []
        with decoding(keys):
            return [int(key.removeprefix("set/")) for key in keys]

    def acquire(self) -> int:
        """Take the lock; the index of that change is the token. A session ends after 2 s."""
        if not self._session:
            session = {"TTL": "1s", "LockDelay": "1ms", "NodeChecks": []}
            with decoding(self.ask("PUT", "session/create", json.dumps(session))) as created:
                self._session = created["ID"]
        try:
            taken = self._transact({"Verb": "lock", "Key": "lock", "Session": self._session})
        except Fail as failure:
            if "invalid session" in str(failure):
                self._session = ""
            raise
        with decoding(taken):
            return int(taken[0]["KV"]["ModifyIndex"])

    def release(self, token: int) -> None:
        """Give the lock back, if it is still held with `token`."""
        self._transact(_held_with(token), {"Verb": "delete", "Key": "lock"})

    def fenced_write(self, token: int, value: int) -> None:
        """Write what the lock protects, if it is still held with `token`."""
        encoded = base64.b64encode(str(value).encode()).decode()
        self._transact(_held_with(token), {"Verb": "set", "Key": "resource", "Value": encoded})

    def _transact(self, *operations: dict[str, Any]) -> Any:
        status, text = self.request(
            "PUT", "/v1/txn", json.dumps([{"KV": operation} for operation in operations])
        )
        if status != 200:
            raise (Fail if status == 409 else OSError)(text)  # 409: it was rolled back
        with decoding(text):
            return json.loads(text)["Results"]

    def members(self) -> list[str]:
        """Return the servers of this node's own Raft configuration."""
        with decoding(self.ask("GET", "operator/raft/configuration?stale")) as found:
            return [f"{server['ID']} {server['Address']}" for server in found["Servers"]]

    def servers(self) -> dict[str, Any]:
        """Return the servers of the leader's Raft configuration, by their addresses."""
        found = self.ask("GET", "operator/raft/configuration")["Servers"]
        return {server["Address"].partition(":")[0]: server for server in found}


def _held_with(token: int) -> dict[str, Any]:
    return {"Verb": "check-index", "Key": "lock", "Index": token}


class Consul(System):
    """Three servers."""

    nodes, sizes, port = 3, (1, 3, 5), 8500
    options = {"reads": ("consistent", "stale")}
    # Its guide to outages lets a server be rebuilt at the same address, and a snapshot be restored
    # into a new cluster.
    on_wiped_disk = "catch up"
    restores_online = True
    joins_as_new_node = restores_to_new_nodes = True
    raft_events = "hashicorp"
    version = ("consul", "version")
    install = "micromamba install -c conda-forge consul"
    unset_variables = ("CONSUL_(?!LICENSE).*",)
    source = "https://developer.hashicorp.com/consul/api-docs/features/consistency"

    def environment(self, node: Node) -> dict[str, str]:
        """It must not look for updates."""
        return {"CHECKPOINT_DISABLE": "1"}

    def command(self, node: Node) -> list[Any]:
        """Start a server."""
        settings = {
            "server": True,
            "node_name": node.name,
            # A wiped server would draw a new id, and find its name reserved for the old one.
            "node_id": str(uuid.uuid5(uuid.NAMESPACE_DNS, node.name)),
            "data_dir": str(node.data),
            "bootstrap_expect": 0 if node.rejoined else len(node.nodes),
            "bind_addr": node.address,
            "client_addr": node.address,
            "ports": {"dns": -1, "serf_wan": -1},
            "retry_join": [peer.address for peer in node.peers],
            "retry_interval": "1s",
            "session_ttl_min": "1s",
            "disable_update_check": True,
            "disable_anonymous_signature": True,
            "performance": {"raft_multiplier": 1, "leave_drain_time": "100ms"},
            "autopilot": {"server_stabilization_time": "1s"},
        }
        return ["consul", "agent", "-config-file", node.write("consul.json", json.dumps(settings))]

    def client(self, node: Node) -> Client:
        """Connect."""
        return Client(node, reads=self.options["reads"])

    def ready(self, node: Node) -> None:
        """Wait until the node knows a leader, and votes."""
        with closing(Client(node)) as client:
            if not client.servers()[node.address]["Voter"]:
                raise ConnectionError("it does not vote yet")

    def remove_member(self, node: Node, members: Sequence[Node]) -> None:
        """A server that runs leaves by itself; the others strike out one that has died.

        No `add_member` is needed: a server joins by its command.
        """
        with suppress(OSError), closing(Client(node, 5)) as leaving:
            leaving.ask("PUT", "agent/leave")
        with closing(Client(members[0], 5)) as client:
            with suppress(OSError):  # an earlier call may have done it
                client.ask("PUT", f"agent/force-leave/{node.name}")
            client.write("removing", node.name)  # so the configuration is no deposed leader's
            if node.address in client.servers():
                raise ConnectionError("it is still a member")

    def save_backup(self, node: Node, path: Path) -> None:
        """The leader makes it, whichever server is asked."""
        node.run(["consul", "snapshot", "save", f"-http-addr={node.address}:{node.port}", path])

    def restore_backup(self, node: Node, path: Path) -> None:
        """Replace the state of the new cluster."""
        node.run(["consul", "snapshot", "restore", f"-http-addr={node.address}:{node.port}", path])

    def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node that says it leads."""
        for node in nodes:
            with suppress(OSError):
                if Client(node, 0.3).ask("GET", "status/leader").startswith(f"{node.address}:"):
                    return node.name
        return ""
