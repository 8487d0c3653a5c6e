"""A worker of procrastinate on PostgreSQL, with clients that hand in jobs at the database."""

import sys
from pathlib import Path

import procrastinate
import psycopg

from reprise import System

KEEP_ALIVE = "keepalives_idle=2 keepalives_interval=1 keepalives_count=2 tcp_user_timeout=4000"


def dsn(node):
    host = node.services["db"][0].address
    return f"host={host} user=postgres dbname=template1 connect_timeout=2 {KEEP_ALIVE}"


class Producer:
    def __init__(self, node):
        self.app = procrastinate.App(
            connector=procrastinate.SyncPsycopgConnector(conninfo=dsn(node), min_size=1)
        )
        self.app.open()

    def submit(self, job):
        self.app.configure_task("bill").defer(order=job)

    def effects(self):
        return [
            row["number"]
            for row in self.app.connector.execute_query_all("SELECT number FROM invoices")
        ]

    def close(self):
        self.app.close()


class Billing(System):
    services = {"db": "postgresql"}
    settle_s = 6

    def environment(self, node):
        return {"DSN": dsn(node)}

    def command(self, node):
        return [sys.executable, Path(__file__).with_name("app.py")]

    def ready(self, node):  # the worker has made the schema
        with psycopg.connect(dsn(node)) as db:
            db.execute("SELECT FROM procrastinate_jobs LIMIT 0")

    def client(self, node):
        return Producer(node)
