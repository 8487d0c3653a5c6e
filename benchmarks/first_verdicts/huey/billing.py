"""An idempotent task of huey, which bills an order."""

from huey import RedisHuey
from huey.api import Task, TaskWrapper
from huey.signals import SIGNAL_INTERRUPTED


def create(host: str) -> tuple[RedisHuey, TaskWrapper]:
    """Return the queue on the Redis of that host, and its task."""
    huey = RedisHuey("billing", host=host, socket_timeout=5)

    @huey.task(retries=100, retry_delay=1)
    def bill(order: int) -> None:
        huey.storage.conn.sadd("invoices", order)

    @huey.signal(SIGNAL_INTERRUPTED)
    def enqueue_again(_signal: str, task: Task, *_: object) -> None:
        huey.enqueue(task)

    return huey, bill
