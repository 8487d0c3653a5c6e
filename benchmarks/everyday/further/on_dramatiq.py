"""Dramatiq ships each order after a delay of a second."""

import logging
import os
import signal
import threading

import dramatiq
import orders
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker
from settings import HAS_BUG, LEASE_S

broker = RedisBroker(
    client=orders.database,
    middleware=[],
    heartbeat_timeout=LEASE_S * 1000,
    maintenance_chance=MAINTENANCE_SCALE,
)
ship = dramatiq.actor(orders.ship, broker=broker)
effects = orders.shipped


class Exit(logging.Handler):
    """Ends the worker when a consumer fails. Its successor then takes over its jobs."""

    def emit(self, record):
        os._exit(1)


def submit(order):
    ship.send_with_options(args=(order,), delay=1000)


def work():
    logging.basicConfig(level=logging.ERROR)
    if not HAS_BUG:
        logging.getLogger().addHandler(Exit(logging.CRITICAL))
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    worker = dramatiq.Worker(broker, worker_threads=4)
    worker.start()
    stopping.wait()
    worker.stop()
