"""A web server, the relay of an outbox, and PostgreSQL."""

import sys
from pathlib import Path

import shop_system

import reprise


def words(role, node, options):
    program = Path(__file__).with_name("outbox.py")
    return [
        sys.executable,
        program,
        role,
        node.address,
        node.services["db"][0].address,
        options["bug"],
    ]


class Relay(reprise.Service):
    def command(self, node):
        return words("relay", node, self.options)


class Outbox(reprise.System):
    port = 8000
    services = {"db": "postgresql", "relay": Relay}
    options = {"bug": ("yes", "no")}
    settle_s = 2

    def command(self, node):
        return words("web", node, self.options)

    def client(self, node):
        return shop_system.Client(node)
