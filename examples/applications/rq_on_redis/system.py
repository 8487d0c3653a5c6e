"""A web server and an RQ worker on Redis: each order is billed exactly once."""

import sys
from pathlib import Path

import reprise

HERE = Path(__file__).parent


class Client(reprise.HttpClient):
    def submit(self, job):
        self.post(f"/orders/{job}")

    def effects(self):
        return self.get("/invoices")


class Worker(reprise.Service):
    def environment(self, node):
        return {"RQ_REDIS_URL": f"redis://{node.services['db'][0].address}"}

    def command(self, node):
        classes = ["-w", "rq.SimpleWorker", "--connection-class", "shop.ProbingRedis"]
        return [sys.executable, "-m", "rq.cli", "worker", *classes, "--path", HERE]


class Shop(reprise.System):
    port = 8000
    services = {"db": "redis", "worker": Worker}
    promises = {"jobs": "exactly-once"}
    settle_s = 4  # the claim of a dead worker has expired by then
    environment = Worker.environment

    def command(self, node):
        return [sys.executable, HERE / "shop.py", node.address]

    def client(self, node):
        return Client(node)
