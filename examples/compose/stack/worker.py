"""The worker: it bills a batch of orders, and only then takes them off the queue.

So a crash loses no order, but repeats some. It exits when it loses a store, and Docker restarts it.
"""

import os
import sys
import time
import uuid

import connections

BILL = "insert into invoices select * from unnest(%s, %s) on conflict do nothing"
BATCH = 500
MAILING_S = 0.2
POLL_S = 0.05


def invoice_key(order):
    """Return the key by which the database recognises an invoice that it already has."""
    return f"order {order}" if os.environ["IDEMPOTENT"] == "yes" else str(uuid.uuid4())


def work():
    queue, cursor = connections.queue(), connections.database().cursor()
    while True:
        orders = [int(order) for order in queue.lrange("orders", 0, BATCH - 1)]
        if not orders:
            time.sleep(POLL_S)
            continue
        cursor.execute(BILL, ([invoice_key(order) for order in orders], orders))
        print(f"billed {len(orders)} orders", flush=True)
        time.sleep(MAILING_S)  # stands for sending the invoices
        done = queue.pipeline(transaction=False)
        for order in orders:
            done.lrem("orders", 1, order)
        done.execute()


try:
    work()
except connections.ERRORS as error:
    sys.exit(f"lost a store: {error}")
