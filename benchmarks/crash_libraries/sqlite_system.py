"""The SQLite of `engines` behind a socket: what `explore --system` needs to test a library.

As a program it is the server: ADDRESS PORT FOLDER.
"""

import json
import socket
import sys
from typing import Any


def serve(address: str, port: str, folder: str) -> None:
    """Answer ``[key]`` and ``[key, value]``, to one client at a time."""
    from engines import opener  # noqa: PLC0415 - only the server has this folder in its path

    store = opener("sqlite3")(folder)
    listener = socket.create_server((address, int(port)))
    while True:
        with listener.accept()[0] as connection, connection.makefile() as lines:
            for key, *value in map(json.loads, lines):
                if value:
                    store.put({str(key): json.dumps(*value)})
                connection.sendall(f"{store.get(str(key)) or 'null'}\n".encode())


if __name__ == "__main__":
    serve(*sys.argv[1:])

from reprise import Node, System  # noqa: E402 - the server starts faster without it


class Sqlite(System):
    """One node."""

    port = 7000

    def command(self, node: Node) -> list[Any]:
        return [sys.executable, __file__, node.address, node.port, node.data]

    def client(self, node: Node) -> "Client":
        return Client(node)


class Client:
    """Reads and writes registers, each through a new connection."""

    def __init__(self, node: Node) -> None:
        self._place = (node.address, node.port)

    def read(self, key: str) -> Any:
        return self._ask(key)

    def write(self, key: str, value: int) -> None:
        self._ask(key, value)

    def _ask(self, *request: Any) -> Any:
        with socket.create_connection(self._place) as connection, connection.makefile() as lines:
            connection.sendall(f"{json.dumps(request)}\n".encode())
            return json.loads(lines.readline())
