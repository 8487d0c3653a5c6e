"""ovsdb-server in cluster mode. With ``-o reads=leader`` the client reads only at the leader.

Debian has it in ``openvswitch-common`` and ``openvswitch-switch``. Unpack these with ``dpkg -x``,
so that no service starts.
"""

import json
import socket
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Any

from reprise import Fail, Node, System

COLUMNS = {"key": {"type": "string"}, "value": {"type": "string"}}
TABLES = {"kv": {"columns": COLUMNS, "indexes": [["key"]]}}
SCHEMA = {"name": "db", "version": "1.0.0", "tables": TABLES}


def raft_address(node: Node) -> str:
    """Return where its peers reach a node."""
    return f"tcp:{node.address}:6643"


class Ovsdb(System):
    """Each server answers reads from its own copy, so they may be stale."""

    nodes = 3
    port = 6641
    options = {"reads": ("any", "leader")}
    promises = {"register": "durable", "set": "durable"}
    settle_s = 3
    maintenance = ("compact",)  # by itself it compacts only after 10 MB or 24 hours
    on_old_disk = "catch up"

    def environment(self, node: Node) -> dict[str, str]:
        return {"OVS_RUNDIR": str(node.folder)}

    def prepare(self, node: Node) -> None:
        file, own = f"{node.data}/db", raft_address(node)
        if node.number == 1 and not node.rejoined:
            schema = node.write("schema", json.dumps(SCHEMA))
            node.run(["ovsdb-tool", "create-cluster", file, schema, own])
        else:
            peers = map(raft_address, node.peers)
            node.run(["ovsdb-tool", "join-cluster", file, "db", own, *peers])

    def command(self, node: Node) -> list[str]:
        places = [f"--remote=ptcp:{node.port}:{node.address}", f"--unixctl={node.folder}/ctl"]
        return ["ovsdb-server", "-vsyslog:off", *places, f"{node.data}/db"]

    def client(self, node: Node) -> "Client":
        return Client(node, self.value_bytes, leader_reads=self.options["reads"] == "leader")

    def ready(self, node: Node) -> None:
        with closing(Client(node, timeout_s=1)) as client:
            if not client.status()["connected"]:
                raise ConnectionError("not in the cluster yet")

    def leader(self, nodes: Sequence[Node]) -> str:
        for node in nodes:
            with suppress(OSError), closing(Client(node, timeout_s=0.3)) as client:
                status = client.status()
                if status["leader"] and status["connected"]:
                    return node.name
        return ""


class Client:
    """One connection, which speaks JSON-RPC."""

    def __init__(
        self,
        node: Node,
        value_bytes: int = 0,
        *,
        timeout_s: float | None = None,
        leader_reads: bool = False,
    ) -> None:
        self._node = node
        self._value_bytes = value_bytes
        self._leader_reads = leader_reads
        self._unread = ""
        self._socket = socket.create_connection((node.address, node.port), timeout_s)

    def close(self) -> None:
        self._socket.close()

    def transact(self, *operations: Any, db: str = "db") -> Any:
        """Return the results of the operations."""
        self._send({"method": "transact", "params": [db, *operations], "id": 1})
        while (message := self._receive()).get("method") == "echo":
            self._send({"result": [], "error": None, "id": message["id"]})
        errors = message["error"] or [
            result for result in message["result"] if result and "error" in result
        ]
        if errors:
            raise OSError(str(errors))
        return message["result"]

    def status(self) -> dict[str, bool]:
        """Return whether the server leads, and whether it is in its cluster."""
        which = {"where": [["name", "==", "db"]], "columns": ["leader", "connected"]}
        [found] = self.transact({"op": "select", "table": "Database", **which}, db="_Server")
        return found["rows"][0]

    def read(self, key: str) -> Any:
        self._check_leader()
        value = self._select(["key", "==", key]).get(key)
        self._check_leader()
        return value

    def write(self, key: str, value: Any) -> None:
        row = {"key": key, "value": json.dumps(value).ljust(self._value_bytes)}
        self.transact(
            {"op": "delete", "table": "kv", "where": [["key", "==", key]]},
            {"op": "insert", "table": "kv", "row": row},
            {"op": "commit", "durable": True},
        )

    def local_state(self) -> dict[str, Any]:
        return self._select()

    def compact(self) -> None:
        control = f"{self._node.folder}/ctl"
        self._node.run(["ovs-appctl", "-t", control, "ovsdb-server/compact", "db"])

    def _check_leader(self) -> None:
        if self._leader_reads and not self.status()["leader"]:
            raise Fail("not the leader")

    def _select(self, *where: Any) -> dict[str, Any]:
        [found] = self.transact({"op": "select", "table": "kv", "where": where})
        return {row["key"]: json.loads(row["value"]) for row in found["rows"]}

    def _send(self, message: Any) -> None:
        self._socket.sendall(json.dumps(message).encode())

    def _receive(self) -> Any:
        while True:
            with suppress(ValueError):  # the message is not complete yet
                message, end = json.JSONDecoder().raw_decode(self._unread)
                self._unread = self._unread[end:]
                return message
            if not (more := self._socket.recv(1 << 22)):
                raise ConnectionError("the connection was lost")
            self._unread += more.decode()
