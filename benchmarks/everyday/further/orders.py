"""The orders of the applications on Redis. An order may be shipped again without harm."""

import socket
import threading
import time

import redis
from settings import DATABASE, TIMEOUT_S, WORK_S

URL = f"redis://{DATABASE}"
# No application waits for ever on a dead connection, which would be another defect.
TIMEOUTS = {
    "socket_timeout": TIMEOUT_S,
    "socket_connect_timeout": TIMEOUT_S,
    "socket_keepalive": True,
    "socket_keepalive_options": {
        socket.TCP_KEEPIDLE: 1,
        socket.TCP_KEEPINTVL: 1,
        socket.TCP_USER_TIMEOUT: TIMEOUT_S * 1000,
    },
}
database = redis.Redis(DATABASE, **TIMEOUTS)


def ship(order):
    """Never fail, so that a library's policy for failed jobs plays no part."""
    time.sleep(WORK_S)
    while True:
        try:
            return database.sadd("shipped", order)
        except redis.RedisError:
            time.sleep(0.2)


def shipped():
    return [int(order) for order in database.smembers("shipped")]


def accept(order):
    database.sadd("accepted", order)


def ship_accepted():
    database.sunionstore("shipped", "accepted")


def keep_calling(enqueue):
    """Enqueue a periodic job twice a second."""

    def repeat():
        while True:
            time.sleep(0.5)
            try:
                enqueue()
            except Exception as error:  # noqa: BLE001 - each library has errors of its own
                print("not enqueued:", repr(error))

    threading.Thread(target=repeat, daemon=True).start()
