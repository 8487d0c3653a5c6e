"""An outbox on PostgreSQL: outbox.py web|relay ADDRESS DATABASE_ADDRESS yes|no

The defect: the relay remembers the highest id that it has seen, but ids are not committed in order.
"""

import asyncio
import sys

import asyncpg

role, address, host, bug = sys.argv[1:]
TABLES = """
    create table if not exists outbox
        (id bigserial primary key, job bigint, sent bool default false);
    create table if not exists done (id bigint primary key, job bigint);
"""
AFTER_HIGHEST = (
    "insert into done select id, job from outbox where id > (select coalesce(max(id), 0) from done)"
)
UNSENT = (
    "with m as (update outbox set sent = true where not sent returning id, job) "
    "insert into done table m"
)
DATABASE = {"host": host, "user": "postgres", "database": "template1", "ssl": False}


async def web():
    pool = await asyncpg.create_pool(min_size=1, max_size=4, **DATABASE)
    await pool.execute(TABLES)

    async def answer(reader, writer):
        try:
            async for line in reader:
                rows = []
                if line.strip():
                    async with pool.acquire() as db, db.transaction():
                        await db.execute("insert into outbox (job) values ($1)", int(line))
                        await asyncio.sleep(int(line) % 3 * 0.01)  # the rest of the transaction
                else:
                    rows = await pool.fetch("select job from done")
                writer.write(f"{[row[0] for row in rows]}\n".encode())
        except Exception as error:  # noqa: BLE001 - any error leaves the outcome unknown
            print("no answer:", error)
        writer.close()

    await (await asyncio.start_server(answer, address, 8000)).serve_forever()


async def relay():
    db = await asyncpg.connect(**DATABASE)
    while True:
        await asyncio.sleep(0.1)
        if await db.fetchval("select to_regclass('done')"):
            await db.execute(f"{AFTER_HIGHEST if bug == 'yes' else UNSENT} on conflict do nothing")


asyncio.run(web() if role == "web" else relay())
