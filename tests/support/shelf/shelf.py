"""The system for shelf_server.py. Its bugs stand in the file `bugs` beside it, which tests edit."""

import json
import socket
import sys
from pathlib import Path

from reprise import BadReply, System


class Shelf(System):
    """One node."""

    port = 7000
    recovery_timeout_s = 1

    def command(self, node):
        here = Path(__file__).parent
        server = [sys.executable, "-S", here / "shelf_server.py"]
        return [*server, node.address, node.port, node.data, here / "bugs"]

    def client(self, node) -> "Client":
        return Client(node)


class Client:
    """A set."""

    def __init__(self, node):
        self._socket = socket.create_connection((node.address, node.port))
        self._lines = self._socket.makefile("rb")

    def _call(self, *words):
        self._socket.sendall(json.dumps(words).encode() + b"\n")
        return json.loads(self._lines.readline())

    def add(self, item):
        if reply := self._call("put", item):
            raise BadReply(reply)

    def elements(self):
        return self._call("list")

    def close(self):
        self._lines.close()
        self._socket.close()
