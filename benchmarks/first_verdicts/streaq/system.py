"""A worker of streaQ on Redis, which takes over the tasks of a dead worker."""

import sys
from contextlib import ExitStack
from pathlib import Path

from anyio.from_thread import start_blocking_portal
from billing import create
from coredis.retry import NoRetryPolicy

import reprise

HERE = Path(__file__).parent


class Producer:
    """Has an event loop of its own, because one task must enter and leave a streaQ worker."""

    def __init__(self, node: reprise.Node) -> None:
        self.worker, self.bill = create(
            node.services["db"][0].address,
            retry_policy=NoRetryPolicy(),
            connect_timeout=2,
            stream_timeout=2,
        )
        with ExitStack() as stack:
            self.loop = stack.enter_context(start_blocking_portal())
            stack.enter_context(self.loop.wrap_async_context_manager(self.worker))
            self.close = stack.pop_all().close

    def submit(self, job: int) -> None:
        self.loop.call(lambda: self.bill.enqueue(job))

    def effects(self) -> list[int]:
        return [int(job) for job in self.loop.call(self.worker.redis.smembers, "invoices")]


class Streaq(reprise.System):
    """The worker is the main node."""

    services = {"db": "redis"}
    settle_s = 6  # idle_timeout, and one blocking read of the same length

    def environment(self, node: reprise.Node) -> dict[str, str]:
        return {"REDIS_HOST": node.services["db"][0].address, "PYTHONPATH": str(HERE)}

    def command(self, node: reprise.Node) -> list[str | Path]:
        return [sys.executable, "-m", "streaq", "run", "worker:worker"]

    def client(self, node: reprise.Node) -> Producer:
        return Producer(node)
