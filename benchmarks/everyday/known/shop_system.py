"""A web server, one worker and Redis."""

import json
import socket
import sys
from pathlib import Path

import reprise

HERE = Path(__file__).parent
DESIGNS = (
    "close-commits",
    "half-open",
    "no-relisten",
    "child-killed",
    "stale-lease",
    "commit-retry",
)


class Client:
    def __init__(self, node):
        self.socket = socket.create_connection((node.address, 8000), timeout=10)
        self.lines = self.socket.makefile()

    def submit(self, job):
        self._ask(job)

    def effects(self):
        return self._ask("")

    def _ask(self, line):
        self.socket.sendall(f"{line}\n".encode())
        return json.loads(self.lines.readline())

    def close(self):
        self.socket.close()


def words(role, node, options):
    redis = node.services["db"][0].address
    return [
        sys.executable,
        "-S",
        HERE / "shop.py",
        role,
        node.address,
        redis,
        options["design"],
        options["bug"],
    ]


class Worker(reprise.Service):
    def command(self, node):
        return words("worker", node, self.options)


class Shop(reprise.System):
    port = 8000
    services = {"db": "redis", "worker": Worker}
    options = {"design": DESIGNS, "bug": ("yes", "no")}
    settle_s = 4

    def command(self, node):
        return words("web", node, self.options)

    def client(self, node):
        return Client(node)
