"""A consumer of FastStream on RabbitMQ, which writes its invoices to Redis."""

import sys
from pathlib import Path

from faststream.rabbit import Channel, RabbitBroker, RabbitQueue
from redis.asyncio import Redis

import reprise

HERE = Path(__file__).parent
ORDERS = RabbitQueue("orders", durable=True)


class Producer:
    """Submits orders, and lists their invoices."""

    def __init__(self, node: reprise.Node) -> None:
        self.broker = RabbitBroker(
            host=node.services["broker"][0].address,
            default_channel=Channel(publisher_confirms=True, on_return_raises=True),
        )
        self.redis = Redis(host=node.services["db"][0].address, retry=None)

    async def submit(self, job: int) -> None:
        await self.broker.publish(job, ORDERS, persist=True, mandatory=True)

    async def effects(self) -> list[int]:
        return [int(job) for job in await self.redis.smembers("invoices")]

    async def close(self) -> None:
        await self.broker.stop()
        await self.redis.aclose()


class Faststream(reprise.System):
    """The worker is the main node."""

    services = {"broker": "rabbitmq nodes=1", "db": "redis"}
    settle_s = 3  # RabbitMQ delivers again as soon as the connection of a consumer closes

    def environment(self, node: reprise.Node) -> dict[str, str]:
        return {
            "RABBITMQ_HOST": node.services["broker"][0].address,
            "REDIS_HOST": node.services["db"][0].address,
        }

    def command(self, node: reprise.Node) -> list[str | Path]:
        return [sys.executable, "-m", "faststream", "run", "worker:app", "--app-dir", HERE]

    async def client(self, node: reprise.Node) -> Producer:
        producer = Producer(node)
        await producer.broker.connect()
        await producer.broker.declare_queue(ORDERS)
        return producer
