"""Three Nomad servers, which also rotate their key and restore backups.

There is no client agent, so nothing is fingerprinted. Registers are variables.
"""

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from reprise import HttpClient, Node, System

KEY_BYTES_MAX = 128
"""Reprise may pad keys to 200 bytes."""


class Nomad(System):
    """A deposed leader may answer reads, so they may be stale."""

    nodes, port = 3, 4646
    promises = {"register": "durable", "set": "durable"}
    options = {"snapshot_every": 50}
    draws = {"snapshot_every": (50, 8192)}
    on_old_disk = "catch up"
    maintenance = ("rotate",)
    snapshot_received = "Installed remote snapshot"
    restores_online = True
    version = ("nomad", "version")
    install = "micromamba install -c conda-forge nomad"

    def environment(self, node: Node) -> dict[str, str]:
        return {"CHECKPOINT_DISABLE": "1"}

    def command(self, node: Node) -> list[Any]:
        every = int(self.options["snapshot_every"])
        peers = [peer.address for peer in node.peers]
        settings = {
            "name": node.name,
            "data_dir": str(node.data),
            "bind_addr": node.address,
            "advertise": dict.fromkeys(("http", "rpc", "serf"), node.address),
            "disable_update_check": True,
            "disable_anonymous_signature": True,
            "client": {"enabled": False},
            "consul": {
                "auto_advertise": False,
                "server_auto_join": False,
                "client_auto_join": False,
                "address": f"unix://{node.folder}/no-consul",
            },
            "autopilot": {"cleanup_dead_servers": False, "server_stabilization_time": "1s"},
            "limits": {"http_max_conns_per_client": 0},
            "server": {
                "enabled": True,
                "bootstrap_expect": len(node.nodes),
                "num_schedulers": 1,
                "server_join": {"retry_join": peers, "retry_interval": "1s"},
                "raft_snapshot_threshold": every,
                "raft_trailing_logs": every,
                "raft_snapshot_interval": "1s",
            },
        }
        return ["nomad", "agent", "-config", node.write("nomad.json", json.dumps(settings))]

    def client(self, node: Node) -> "Client":
        return Client(node, self.value_bytes)

    def leader(self, nodes: Sequence[Node]) -> str:
        for node in nodes:
            with suppress(Exception), closing(HttpClient(node)) as client:
                if client.get("/v1/status/leader?stale").startswith(f"{node.address}:"):
                    return node.name
        return ""

    def save_backup(self, node: Node, path: Path) -> None:
        node.run(["nomad", "operator", "snapshot", "save", _address(node), path])

    def restore_backup(self, node: Node, path: Path) -> None:
        node.run(["nomad", "operator", "snapshot", "restore", _address(node), path])


def _address(node: Node) -> str:
    return f"-address=http://{node.address}:{node.port}"


class Client(HttpClient):
    """One connection."""

    def __init__(self, node: Node, value_bytes: int) -> None:
        super().__init__(node)
        self.value_bytes = value_bytes

    def read(self, key: str) -> Any:
        found = self.get(_path(key), answers={404: None})
        return found and json.loads(found["Items"]["value"])

    def write(self, key: str, value: Any) -> None:
        padded = json.dumps(value).ljust(self.value_bytes)
        self.request("PUT", _path(key), {"Items": {"value": padded}})

    def delete(self, key: str) -> None:
        self.request("DELETE", _path(key))

    def local_state(self) -> dict[str, int]:
        return {
            variable["Path"]: variable["ModifyIndex"] for variable in self.get("/v1/vars?stale")
        }

    def rotate(self) -> None:
        self.request("PUT", "/v1/operator/keyring/rotate")


def _path(key: str) -> str:
    return f"/v1/var/{key[:KEY_BYTES_MAX]}"
