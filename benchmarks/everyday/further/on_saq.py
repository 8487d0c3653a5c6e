"""SAQ ships each order, with many retries."""

import asyncio

import orders
from saq import Queue, Worker
from settings import HAS_BUG, LEASE_S


class RetryingQueue(Queue):
    async def finish(self, job, status, *, result=None, error=None):
        if error == "swept":
            await self.retry(job, error)
        else:
            await super().finish(job, status, result=result, error=error)


queue = (Queue if HAS_BUG else RetryingQueue).from_url(orders.URL)
effects = orders.shipped


async def ship(_context, *, order):
    await asyncio.to_thread(orders.ship, order)


async def submit(order):
    await queue.enqueue("ship", order=order, timeout=LEASE_S, retries=100)


def work():
    worker = Worker(queue, [ship], concurrency=1, timers={"sweep": LEASE_S}, dequeue_timeout=1)
    asyncio.run(worker.start())
