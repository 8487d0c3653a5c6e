"""A projection of eventsourcing on PostgreSQL, which hangs after a power loss of that."""

import sys
from pathlib import Path

import psycopg
from app import Order, Orders

from reprise import System


def settings(node):
    return {
        "PERSISTENCE_MODULE": "eventsourcing.postgres",
        "POSTGRES_HOST": node.services["db"][0].address,
        "POSTGRES_DBNAME": "template1",
        "POSTGRES_USER": "postgres",
        "POSTGRES_PASSWORD": "unused",
    }


def connect(node):
    return psycopg.connect(
        host=node.services["db"][0].address, user="postgres", dbname="template1", connect_timeout=2
    )


class Producer:
    def __init__(self, node):
        self.node = node
        self.orders = Orders(
            env={**settings(node), "CREATE_TABLE": "no", "POSTGRES_POOL_SIZE": "1"}
        )

    def submit(self, job):
        self.orders.save(Order(job))

    def effects(self):
        with connect(self.node) as db:
            rows = db.execute(
                "SELECT convert_from(state, 'utf8')::json->'number' FROM invoices_events"
            )
            return [number for (number,) in rows]

    def close(self):
        self.orders.close()


class Billing(System):
    services = {"db": "postgresql"}
    settle_s = 3

    def environment(self, node):
        return {**settings(node), "PYTHONPATH": str(Path(__file__).parent)}

    def command(self, node):
        return [sys.executable, "-c", "import app; app.project()"]

    def ready(self, node):  # the worker has made the tables
        with connect(node) as db:
            db.execute("SELECT FROM orders_events, invoices_events LIMIT 0")

    def client(self, node):
        return Producer(node)
