"""A store of one node with a planted bug for each kind of fault: ``-o mistake=...``."""

import socket
import sys
from pathlib import Path

from reprise import System
from reprise.commands.templates.system import NewName

MISTAKES = {
    "trusts an old clean stop": "clean_restarts",
    "recovery empties the log first": "crashes_in_recovery",
    "ignores a failed sync": "failing_disk",
    "syncs again": "failing_disk",
    "ignores a full disk": "failing_disk",
    "checkpoint ignores errors": "failing_disk",
    "drops a torn log whole": "torn_writes",
    "newest timestamp wins": "wrong_clocks",
}
"""Planted bug -> the opening that is of its kind."""
IN_PLACE = "overwrites its checkpoint"
"""Only an entry of the list is sure to show this one."""


class Fragile(System):
    """It has the faults that ``reprise new system`` writes."""

    port = 7000
    faults = NewName.faults
    maintenance = ("checkpoint",)
    options = {"mistake": ("none", *MISTAKES, IN_PLACE)}  # noqa: RUF012 - as users write it

    def command(self, node):
        server = Path(__file__).with_name("server.py")
        return [sys.executable, "-S", server, node.address, self.options["mistake"]]

    def client(self, node) -> "Client":
        return Client(node)


class Client:
    """One request at a time, in one packet."""

    def __init__(self, node):
        self._socket = socket.create_connection((node.address, node.port))

    def read(self, key):
        return int(found) if (found := self._ask("read", key)) else None

    def write(self, key, value):
        self._ask("write", key, value)

    def checkpoint(self):
        self._ask("checkpoint")

    def close(self):
        self._socket.close()

    def _ask(self, *words):
        self._socket.sendall(" ".join(map(str, words)).encode())
        if not (answer := self._socket.recv(1000)):
            raise ConnectionError("the server has ended")
        return answer.decode().strip()
