"""How to start NewName, and how to talk to it.

    reprise run register --system ./new_name.py

For the system, see docs/systems.md of Reprise.
For its client, see docs/systems.md#clients.
"""

import json
import socket
import sys
from pathlib import Path
from typing import Any

from reprise import BadReply, Fail, Node, System, decoding

SERVER = Path(__file__).with_name("new_name_server.py")


class NewName(System):
    """One node; a cluster sets `nodes = 3` and finds the others in `node.peers`."""

    port = 7000
    # Take out what your program does not promise to survive. "disk" is an EIO or a full disk, after
    # which a node may stop but loses no data; "wrong-clock" is a wrong wall clock.
    faults = ("kill", "power", "pause", "partition", "upgrade", "disk", "wrong-clock")
    # These two are for a cluster; for more, see docs/test-your-raft-store.md.
    majority_serves = True  # it takes writes while a minority of its nodes is down
    snapshot_received = ""  # what a node logs when a peer sends it a snapshot

    def command(self, node: Node) -> list[Any]:
        """Return the command that runs one node in the foreground."""
        return [sys.executable, SERVER, node.address, node.port, node.data]

    def client(self, node: Node) -> "Client":
        """Return a connection to a node."""
        return Client(node)


class Client:
    """Its methods are the operations.

    A return means success. Raise `reprise.Fail` if an operation certainly had no effect; after any
    other exception, and after a timeout, the outcome counts as unknown. Never retry in here.
    """

    def __init__(self, node: Node) -> None:
        self.socket = socket.create_connection((node.address, node.port))
        self.lines = self.socket.makefile("rb")

    def read(self, key: str) -> Any:
        """Return the value of `key`, or None."""
        value = self.ask("read", key)
        if not isinstance(value, int | None):
            raise BadReply(value)  # nobody wrote it, so the run is invalid
        return value

    def write(self, key: str, value: int) -> None:
        """Set `key`."""
        stored = self.ask("write", key, value)
        if not isinstance(stored, int):
            raise BadReply(stored)  # any other reply would count as an acknowledgement

    def local_state(self) -> Any:
        """Return this node's own copy of the data, or a hash of it. Replicas must agree."""
        return self.ask("state", None)

    def ask(self, *request: Any) -> Any:
        """Send a request and return the answer."""
        self.socket.sendall(json.dumps(request).encode() + b"\n")
        line = self.lines.readline().decode(errors="backslashreplace")
        if not line.endswith("\n"):
            raise ConnectionError("the connection was lost")
        with decoding(line):  # an error in here is a BadReply
            answer = json.loads(line)
        if isinstance(answer, dict) and "error" in answer:
            raise Fail(answer["error"])  # right only if such a request certainly had no effect
        return answer

    def close(self) -> None:
        """Close the connection."""
        self.lines.close()
        self.socket.close()
