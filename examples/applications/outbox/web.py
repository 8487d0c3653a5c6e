"""The web server of a shop. It stores an order and its message in the outbox in one transaction.

``python web.py ADDRESS`` starts it; the variables of libpq, such as PGHOST, name the database.
"""

import asyncio
import sys
import threading

import asyncpg
from flask import Flask

TABLES = """
    create table if not exists orders (id bigint primary key);
    create table if not exists outbox (id bigint primary key, claimed_at timestamptz);
    create table if not exists invoices (key text primary key, order_id bigint);
"""
PLACE = """
    with placed as (insert into orders values ($1) returning id)
    insert into outbox select id from placed
"""
TIMEOUT_S = 2

app = Flask(__name__)
loop = asyncio.new_event_loop()


async def fetch(statement, values):
    """Give up when no answer comes: a database without power closes no connection."""
    async with pool.acquire(timeout=TIMEOUT_S) as database:
        return await database.fetch(statement, *values, timeout=TIMEOUT_S)


def query(statement, *values):
    """Run a statement in the thread of the pool, and return its rows."""
    return asyncio.run_coroutine_threadsafe(fetch(statement, values), loop).result()


@app.post("/orders/<int:order>")
def place(order):
    query(PLACE, order)
    return {}


@app.get("/invoices")
def invoices():
    return [row["order_id"] for row in query("select order_id from invoices")]


pool = loop.run_until_complete(asyncpg.create_pool(min_size=1, max_size=4, loop=loop))
loop.run_until_complete(pool.execute(TABLES))
threading.Thread(target=loop.run_forever, daemon=True).start()
app.run(sys.argv[1], 8000)
