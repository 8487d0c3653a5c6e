"""A web server and the relay of an outbox on PostgreSQL: each order is billed exactly once."""

import sys
from pathlib import Path

import reprise

HERE = Path(__file__).parent


class Client(reprise.HttpClient):
    def submit(self, job):
        self.post(f"/orders/{job}")

    def effects(self):
        return self.get("/invoices")


class Relay(reprise.Service):
    def environment(self, node):
        host = node.services["db"][0].address
        return {"PGHOST": host, "PGUSER": "postgres", "PGDATABASE": "template1"}

    def command(self, node):
        return [sys.executable, HERE / "relay.py"]


class Shop(reprise.System):
    port = 8000
    services = {"db": "postgresql", "relay": Relay}
    promises = {"jobs": "exactly-once"}
    settle_s = 4  # the claim of a dead worker has expired by then
    environment = Relay.environment

    def command(self, node):
        return [sys.executable, HERE / "web.py", node.address]

    def client(self, node):
        return Client(node)
