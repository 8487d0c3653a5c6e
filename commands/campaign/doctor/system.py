"""The description of the tiny server in `server`: how to start it, and its client. ``reprise
doctor`` gives a copy of this file to ``--system``, to see whether this machine can test a system.
"""

import socket
import sys
from pathlib import Path
from typing import Any

from reprise.cluster.systems.system import Node, System


class Client:  # the probe of a compose file finds it by this name
    """Makes a connection for each operation of the workload ``set``."""

    def __init__(self, node: Node) -> None:
        self._address = (node.address, node.port)

    def add(self, element: int) -> None:
        self._ask(str(element))

    def elements(self) -> list[int]:
        return self._ask("")

    def _ask(self, request: str) -> list[int]:
        with socket.create_connection(self._address) as connection, connection.makefile() as lines:
            connection.sendall(f"{request}\n".encode())
            reply = lines.readline()
        if not reply.endswith("\n"):
            raise ConnectionError("the connection was lost")
        return [int(word) for word in reply.split()]


class ProbeSystem(System):
    """One node of `server`."""

    port = 7000

    def command(self, node: Node) -> list[Any]:
        server = Path(__file__).with_name("server.py")
        return [sys.executable, "-IS", server, node.address, node.port]

    def client(self, node: Node) -> Client:
        return Client(node)
