"""A shop that bills its orders in the background, with RQ on Redis.

RQ takes minutes to retry the job of a dead worker. So the shop keeps its own set of unbilled
orders, and enqueues them again. ``python shop.py ADDRESS`` starts the web server.
"""

import os
import socket
import sys
import threading
import time
from contextlib import suppress

from redis import Redis, RedisError
from rq import Queue

CLAIM_S = 2
KEEPALIVE = {socket.TCP_KEEPIDLE: 1, socket.TCP_KEEPINTVL: 1, socket.TCP_KEEPCNT: 30}


class ProbingRedis(Redis):
    """Sends keep-alives. RQ would wait seven minutes for a job from a Redis that lost its power."""

    @classmethod
    def from_url(cls, url, **options):
        return super().from_url(
            url, socket_keepalive=True, socket_keepalive_options=KEEPALIVE, **options
        )


redis = ProbingRedis.from_url(os.environ["RQ_REDIS_URL"], socket_timeout=5)
queue = Queue(connection=redis)


def bill(order):
    """Write the invoice of an order, unless that is done or another worker is doing it."""
    if not redis.sismember("unbilled", order):
        return
    if not redis.set(f"claim:{order}", "taken", nx=True, ex=CLAIM_S):
        return
    redis.hset("invoices", order, 1)
    redis.srem("unbilled", order)


def enqueue_left_orders():
    """Whenever the queue is empty, enqueue the orders that are still unbilled."""
    while True:
        time.sleep(1)
        with suppress(RedisError):
            if queue.is_empty():
                for order in redis.smembers("unbilled"):
                    queue.enqueue("shop.bill", int(order))


def serve(address):
    """Run the web server."""
    from flask import Flask  # noqa: PLC0415 - workers do not need it

    app = Flask(__name__)

    @app.post("/orders/<int:order>")
    def place(order):
        redis.sadd("unbilled", order)
        queue.enqueue("shop.bill", order)
        return {}

    @app.get("/invoices")
    def invoices():
        counts = redis.hgetall("invoices")
        return [int(order) for order, count in counts.items() for _ in range(int(count))]

    threading.Thread(target=enqueue_left_orders, daemon=True).start()
    app.run(address, 8000)


if __name__ == "__main__":
    serve(sys.argv[1])
