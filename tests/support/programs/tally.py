"""How Reprise starts tally and talks to it."""

import socket
import sys
from pathlib import Path

from reprise import System


class Client:
    """One connection, with a line for each request and reply."""

    def __init__(self, node):
        self.file = socket.create_connection((node.address, node.port), timeout=2).makefile("rwb")

    def _ask(self, line):
        self.file.write(line.encode() + b"\n")
        self.file.flush()
        reply = self.file.readline()
        if not reply.endswith(b"\n"):
            raise ConnectionError("the connection was lost")
        return None if reply == b"none\n" else int(reply)

    def read(self, key):
        return self._ask(f"R {key}")

    def write(self, key, value):
        self._ask(f"W {key} {value}")

    def increment(self, amount):
        self._ask(f"I total {amount}")

    def count(self):
        return self._ask("R total") or 0

    def close(self):
        self.file.close()


class Tally(System):
    """The program in the folder ``build`` beside this file."""

    port = 7000

    def command(self, node):
        return [
            str(Path(__file__).parent / "build" / "tally"),
            node.address,
            str(node.port),
            str(node.data),
        ]

    def client(self, node):
        return Client(node)

    def repair(self, node):
        """Cut the log at its first bad record, as an operator would."""
        node.run([sys.executable, "-S", Path(__file__).parent / "cut_log.py", node.data / "log"])
