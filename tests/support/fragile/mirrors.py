"""A cluster with the hooks for members, and planted bugs in them: ``-o mistake=...``."""

# ruff: noqa: RUF012 - as users write it
import socket
import sys
from pathlib import Path

from reprise import System


def ask(node, *words):
    with socket.create_connection((node.address, 7000), timeout=1) as connection:
        connection.sendall(" ".join(map(str, words)).encode() + b"\n")
        word, *elements = connection.makefile().read().split() or ["nothing"]
    if word != "ok":
        raise ConnectionError(word)
    return elements


class Mirrors(System):
    """Each element is written to and read from every node. A node is sealed after each start."""

    nodes, port, faults, ready_timeout_s = 3, 7000, ("kill",), 5
    promises = {"set": "durable"}
    options = {"mistake": ("none", "no copy", "no unsealing", "crash at joining", "no stop")}

    was_refused = False

    def command(self, node):
        if node.rejoined and not self.was_refused:  # as by a member that has not heard of it yet
            self.was_refused = True
            crashes = self.options["mistake"] == "crash at joining"
            return ["sh", "-c", "kill -KILL $$"] if crashes else ["false"]
        command = [sys.executable, "-S", Path(__file__).with_name("mirror.py"), node.address]
        if self.options["mistake"] == "no stop" and node.number == 1:
            return ["sh", "-c", 'trap "" TERM; exec "$@"', "sh", *command]
        return command

    def after_start(self, node):
        if self.options["mistake"] == "no unsealing":
            raise LookupError("the key is missing")
        copies = node.rejoined and self.options["mistake"] != "no copy"
        ask(node, "unseal", *(ask(node.peers[0], "copy") if copies else ()))

    def remove_member(self, node, members):
        assert node not in members
        ask(members[0], "ping")

    def client(self, node) -> "Client":
        return Client(node)


class Client:
    """Talks to all nodes."""

    def __init__(self, node):
        self._node = node

    def add(self, element):
        for node in self._node.nodes:
            ask(node, "keep", element)

    def elements(self):
        everywhere = set.intersection(*(set(ask(node, "all")) for node in self._node.nodes))
        return [int(element) for element in everywhere]
