"""The relay of a transactional outbox: it claims a message, delivers it, and deletes it.

The table ``invoices`` stands for another service, so no transaction spans it and the outbox. The
relay exits when it loses its database, and relies on being started again.
"""

import asyncio
from contextlib import suppress

import asyncpg

CLAIM = """
    update outbox set claimed_at = now() where id = (
        select id from outbox
        where claimed_at is null or claimed_at < now() - interval '2 seconds'
        order by id limit 1 for update skip locked
    ) returning id
"""
DELIVER = "insert into invoices values ('order ' || $1::bigint, $1) on conflict do nothing"
DELETE = "delete from outbox where id = $1"
POLL_S = 0.1
TIMEOUT_S = 2


async def relay(database):
    """Wait until the web server has created the tables, and then deliver messages for ever."""
    while not await database.fetchval("select to_regclass('outbox')"):  # noqa: ASYNC110 - polls
        await asyncio.sleep(POLL_S)
    while True:
        order = await database.fetchval(CLAIM)
        if order is None:
            await asyncio.sleep(POLL_S)
            continue
        await database.execute(DELIVER, order)
        await database.execute(DELETE, order)


async def main():
    """Connect again when no answer comes: a database without power closes no connection."""
    while True:
        with suppress(TimeoutError):
            database = await asyncpg.connect(timeout=TIMEOUT_S, command_timeout=TIMEOUT_S)
            try:
                await relay(database)
            finally:
                database.terminate()


asyncio.run(main())
