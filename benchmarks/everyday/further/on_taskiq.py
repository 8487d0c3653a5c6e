"""Taskiq ships each order, and acknowledges it in a stream of Redis."""

import orders
from settings import HAS_BUG, LEASE_S
from taskiq.cli.worker.cmd import WorkerCMD
from taskiq_redis import RedisStreamBroker

broker = RedisStreamBroker(
    orders.URL,
    xread_block=500,
    idle_timeout=LEASE_S * 1000,
    unacknowledged_lock_timeout=None if HAS_BUG else LEASE_S,
    **orders.TIMEOUTS,
)
connect = broker.startup
effects = orders.shipped


@broker.task
def ship(order):
    orders.ship(order)


async def submit(order):
    await ship.kiq(order)


def work():
    WorkerCMD().exec(["on_taskiq:broker", "--workers=1", "--log-level=WARNING"])
