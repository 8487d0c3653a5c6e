"""The Raft store in this folder, as its maintainer would describe it.

reprise search --system examples/raft_store/system.py
reprise search examples/raft_store/leases.py --system examples/raft_store/system.py
"""

import json
import socket
import sys
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from reprise import Fail, Node, System, decoding


class RaftStore(System):
    """Three nodes, which promise to survive failing disks and wrong clocks too."""

    nodes = 3
    port = 7000
    faults = ("kill", "power", "pause", "partition", "upgrade", "disk", "wrong-clock")
    options = {"snapshot_every": 50, "first_members": ("all", "one")}
    draws = {"snapshot_every": (50, 10000)}
    maintenance = ("snapshot",)
    snapshot_received = "installing a snapshot"
    majority_serves = True
    one_log = True
    on_old_disk = "refuse"
    old_disk_message = "was used before"
    restores_online = True
    joins_as_new_node = restores_to_new_nodes = True
    upgrades_after_crash = may_downgrade = True  # all its versions have the same files
    server = Path(__file__).with_name("server.py")

    @property
    def on_wiped_disk(self) -> str:
        """A single first member would found a second cluster."""
        return "catch up" if self.options["first_members"] == "all" else ""

    def command(self, node: Node) -> list[Any]:
        peers = ",".join(f"{peer.name}={peer.address}" for peer in node.nodes)
        founders = node.nodes[:1] if self.options["first_members"] == "one" else node.nodes
        members = "-" if node.rejoined else ",".join(founder.name for founder in founders)
        words = [node.name, node.data, peers, members, self.options["snapshot_every"]]
        # Without cached bytecode (-B), a replay makes the same system calls as its run.
        return [sys.executable, "-S", "-B", self.server, *words]

    def client(self, node: Node) -> "Client":
        return Client(node, self.value_bytes)

    def setup(self, nodes: Sequence[Node]) -> None:
        if self.options["first_members"] == "all":
            return
        for node in nodes[1:]:
            # The first node refuses until it has elected itself.
            for _ in range(50):
                with suppress(Fail):
                    ask(nodes[0], "add", node.name)
                    break
                time.sleep(0.1)

    def leader(self, nodes: Sequence[Node]) -> str:
        leaders = [(0, "")]
        for node in nodes:
            with suppress(OSError):
                status = ask(node, "status", timeout_s=0.3)
                if status["role"] == "leader":
                    leaders.append((status["term"], node.name))
        return max(leaders)[1]

    def remove_member(self, node: Node, members: Sequence[Node]) -> None:
        ask_any(members, "remove", node.name)

    def add_member(self, node: Node, members: Sequence[Node]) -> None:
        ask_any(members, "add", node.name)

    def save_backup(self, node: Node, path: Path) -> None:
        path.write_text(json.dumps(ask(node, "backup")))

    def restore_backup(self, node: Node, path: Path) -> None:
        ask(node, "restore", json.loads(path.read_text()))


class Client:
    """One connection."""

    def __init__(self, node: Node, value_bytes: int = 0, timeout_s: float | None = None) -> None:
        self._socket = socket.create_connection((node.address, node.port), timeout_s)
        self._lines = self._socket.makefile("rb")
        self._value_bytes = value_bytes

    def ask(self, *request: Any) -> Any:
        """Send a request, and return its result."""
        self._socket.sendall(json.dumps(request).encode() + b"\n")
        line = self._lines.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the connection was lost")
        with decoding(line):
            answer = json.loads(line)
        if "fail" in answer:
            raise Fail(answer["fail"])
        if "unknown" in answer:
            raise TimeoutError(answer["unknown"])
        return answer["ok"]

    def close(self) -> None:
        self._lines.close()  # or it would keep the connection open
        self._socket.close()

    def read(self, key: str) -> Any:
        with decoding(self.ask("read", key)) as text:
            return None if text is None else json.loads(text)

    def write(self, key: str, value: Any) -> None:
        self.ask("write", key, self._padded(value))

    def cas(self, key: str, old: Any, new: Any) -> bool:
        return self.ask("cas", key, None if old is None else self._padded(old), self._padded(new))

    def delete(self, key: str) -> None:
        self.ask("delete", key)

    def txn(self, operations: list[Any]) -> list[Any]:
        return self.ask("txn", operations)

    def add_once(self, session: int, number: int, element: int) -> int | None:
        return self.ask("add_once", session, number, element)

    def added_once(self) -> list[int]:
        return self.ask("added_once")

    def snapshot(self) -> None:
        self.ask("snapshot")

    def local_state(self) -> dict[str, int]:
        return self.ask("digest")

    def members(self) -> list[str]:
        return self.ask("list")

    # For the promises beside this file.

    def lease(self, number: int) -> None:
        self.ask("lease", number, 2)

    def leases(self) -> list[int]:
        return self.ask("leases")

    def stamp(self, row: int) -> int:
        return self.ask("stamp", row)

    def stamp_of(self, row: int) -> int | None:
        return self.ask("stamp_of", row)

    def nonce(self) -> str:
        return self.ask("nonce")

    def _padded(self, value: Any) -> str:
        return json.dumps(value).ljust(self._value_bytes)


def ask(node: Node, *request: Any, timeout_s: float = 2.0) -> Any:
    """Send one request over a connection of its own."""
    with closing(Client(node, timeout_s=timeout_s)) as client:
        return client.ask(*request)


def ask_any(nodes: Sequence[Node], *request: Any) -> Any:
    """Try the nodes in turn, and raise the error of the last."""
    for node in nodes[1:]:
        with suppress(OSError, Fail):
            return ask(node, *request)
    return ask(nodes[0], *request)
