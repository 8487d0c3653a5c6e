"""An idempotent task of streaQ, which bills an order."""

from coredis.exceptions import RedisError
from streaq import StreaqRetry, Worker
from streaq.task import AsyncRegisteredTask


def create(host: str, **redis_options: object) -> tuple[Worker, AsyncRegisteredTask]:
    """Return a worker for the Redis of that host, and its task."""
    worker = Worker(f"redis://{host}", redis_kwargs=redis_options, idle_timeout=3, grace_period=3)

    @worker.task(name="bill", max_tries=None, timeout=5, retry_timeouts=True)
    async def bill(order: int) -> None:
        try:
            await worker.redis.sadd("invoices", [order])
        except (RedisError, OSError) as error:
            raise StreaqRetry(delay=1) from error

    return worker, bill
