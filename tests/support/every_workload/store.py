"""Describes server.py. `-o outside=add` keeps the log of these methods in the node's folder, or
in the folder that the option `elsewhere` names.
"""

import json
import socket
import sys
from contextlib import suppress
from functools import partialmethod
from pathlib import Path

from reprise import System

SERVER = Path(__file__).with_name("server.py")
METHODS = (
    *("read", "write", "watch", "add", "elements", "submit", "effects", "txn", "increment"),
    *("count", "enqueue", "dequeue", "transfer", "balances", "acquire", "release"),
    *("add_once", "added_once"),
)


class Store(System):
    """The first node is the primary."""

    nodes, port = 2, 7000
    settle_s, recovery_timeout_s, failover_timeout_s = 0.1, 5, 1
    options = {"outside": "", "habit": "", "elsewhere": ""}  # noqa: RUF012 - as users write it

    def command(self, node):
        beside = self.options["elsewhere"] or node.folder
        places = [node.data, beside, self.options["outside"], self.options["habit"]]
        return [sys.executable, "-S", SERVER, node.address, node.nodes[0].address, *places]

    def client(self, node):
        return Client(node)


class Client:
    """Gets one method for each of `METHODS`."""

    def __init__(self, node):
        self.connection = socket.create_connection((node.address, node.port))
        self.replies = self.connection.makefile("rb")

    def ask(self, *request):
        self.connection.sendall(json.dumps(request).encode() + b"\n")
        if not (line := self.replies.readline()).endswith(b"\n"):
            raise ConnectionError("the connection was lost")
        return json.loads(line)

    def close(self):
        with suppress(OSError):  # wakes a call that still waits
            self.connection.shutdown(socket.SHUT_RDWR)
        self.replies.close()
        self.connection.close()


for method in METHODS:
    setattr(Client, method, partialmethod(Client.ask, method))
