"""PgQueuer ships one order at a time, and tries again if a worker's heartbeat ends."""

import asyncio
import os
import signal
from datetime import timedelta

import asyncpg
from pgqueuer.db import AsyncpgDriver, AsyncpgPoolDriver
from pgqueuer.qm import QueueManager
from pgqueuer.queries import Queries
from settings import DATABASE, HAS_BUG, LEASE_S, TIMEOUT_S, WORK_S

CONNECTION = {
    "dsn": f"postgresql://postgres@{DATABASE}/template1?sslmode=disable",
    "timeout": TIMEOUT_S,
    "command_timeout": TIMEOUT_S,
}
pool = None


async def connect():
    global pool  # noqa: PLW0603 - a pool needs the running loop
    pool = await asyncpg.create_pool(min_size=1, max_size=4, **CONNECTION)
    async with pool.acquire() as connection, connection.transaction():
        if not await connection.fetchval("select to_regclass('shipped')"):
            await connection.execute("select pg_advisory_xact_lock(1)")
            if not await connection.fetch("select from pg_tables where tablename = 'shipped'"):
                await connection.execute("create table shipped (number bigint)")
                await Queries(AsyncpgDriver(connection)).install()


async def submit(order):
    await Queries(AsyncpgPoolDriver(pool)).enqueue("ship", str(order).encode())


async def effects():
    return [row[0] for row in await pool.fetch("select number from shipped")]


async def ship(job):
    await asyncio.sleep(WORK_S)
    while True:  # PgQueuer drops a job that fails, by design.
        try:
            return await pool.execute("insert into shipped values ($1)", int(job.payload))
        except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError):
            await asyncio.sleep(0.2)


async def manage():
    await connect()
    connection = await asyncpg.connect(**CONNECTION)
    # PgQueuer does not reconnect, and leaves that to a restart.
    connection.add_termination_listener(lambda _: os._exit(1))
    manager = QueueManager(AsyncpgDriver(connection))
    lease = timedelta(seconds=LEASE_S)
    manager.entrypoint("ship", concurrency_limit=1 if HAS_BUG else 0, retry_timer=lease)(ship)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, manager.shutdown.set)
    await manager.run(dequeue_timeout=timedelta(seconds=0.5), batch_size=50)


def work():
    asyncio.run(manage())
