"""A consumer of huey on Redis, set up by huey's production checklist."""

import sys
from pathlib import Path

from billing import create

import reprise

HERE = Path(__file__).parent


class Producer:
    """Submits orders, and lists their invoices."""

    def __init__(self, node: reprise.Node) -> None:
        self.huey, self.bill = create(node.services["db"][0].address)

    def submit(self, job: int) -> None:
        self.bill(job)

    def effects(self) -> list[int]:
        return [int(job) for job in self.huey.storage.conn.smembers("invoices")]

    def close(self) -> None:
        self.huey.storage.pool.disconnect()


class Huey(reprise.System):
    """The worker is the main node."""

    services = {"db": "redis"}
    settle_s = 3  # a failed task is retried by then; huey has no lease

    def environment(self, node: reprise.Node) -> dict[str, str]:
        return {"REDIS_HOST": node.services["db"][0].address, "PYTHONPATH": str(HERE)}

    def command(self, node: reprise.Node) -> list[str | Path]:
        options = ["--workers=2", "--graceful-signal=TERM", "--shutdown-timeout=3", "--max-delay=1"]
        return [sys.executable, "-m", "huey.bin.huey_consumer", "worker.huey", *options]

    def client(self, node: reprise.Node) -> Producer:
        return Producer(node)
