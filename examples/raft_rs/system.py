"""The store in this folder, which is written in Rust on the crate raft.

cargo build --release --manifest-path examples/raft_rs/Cargo.toml
reprise search --system examples/raft_rs/system.py
"""

import json
import shlex
import socket
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from reprise import Fail, Node, System, decoding

HERE = Path(__file__).parent


class RaftRs(System):
    """Three nodes. With ``-o binary=/path/to/program``, they run another build."""

    nodes = 3
    port = 7000
    faults = ("kill", "power", "pause", "partition")
    options = {"snapshot_every": 50, "binary": str(HERE / "target/release/raft-rs-store")}
    draws = {"snapshot_every": (50, 10000)}
    install = f"cargo build --release --manifest-path {shlex.quote(str(HERE / 'Cargo.toml'))}"
    maintenance = ("snapshot",)
    snapshot_received = "installing a snapshot"
    majority_serves = True
    one_log = True

    def command(self, node: Node) -> list[Any]:
        addresses = ",".join(member.address for member in node.nodes)
        words = [node.number, node.data, addresses, self.options["snapshot_every"]]
        return [self.options["binary"], *words]

    def client(self, node: Node) -> "Client":
        return Client(node, self.value_bytes)

    def leader(self, nodes: Sequence[Node]) -> str:
        leaders = [(0, "")]
        for node in nodes:
            with suppress(OSError), closing(Client(node, timeout_s=0.3)) as client:
                status = client.ask("status")
                if status["leads"]:
                    leaders.append((status["term"], node.name))
        return max(leaders)[1]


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

    def snapshot(self) -> None:
        self.ask("snapshot")

    def local_state(self) -> dict[str, int]:
        return self.ask("digest")

    def _padded(self, value: Any) -> str:
        return json.dumps(value).ljust(self._value_bytes)
