"""An idempotent consumer of FastStream, which bills the orders of a durable queue."""

import os

from faststream import AckPolicy, FastStream
from faststream.rabbit import Channel, RabbitBroker, RabbitQueue
from redis.asyncio import Redis

broker = RabbitBroker(
    host=os.environ["RABBITMQ_HOST"],
    default_channel=Channel(prefetch_count=10),
    reconnect_interval=1,
    graceful_timeout=3,
)
app = FastStream(broker)
redis = Redis(host=os.environ["REDIS_HOST"], socket_timeout=2)


@broker.subscriber(RabbitQueue("orders", durable=True), ack_policy=AckPolicy.NACK_ON_ERROR)
async def bill(order: int) -> None:
    """Write the invoice of an order."""
    await redis.sadd("invoices", order)
