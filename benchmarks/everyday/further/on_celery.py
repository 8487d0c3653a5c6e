"""A periodic task of Celery ships all accepted orders, so only a stalled worker breaks promises."""

import orders
from celery import Celery

app = Celery(broker=orders.URL)
app.conf.broker_transport_options = orders.TIMEOUTS
app.conf.broker_connection_retry_on_startup = True
ship_accepted = app.task(orders.ship_accepted)
submit = orders.accept
effects = orders.shipped


def connect():
    orders.keep_calling(ship_accepted.delay)


def work():
    app.worker_main(["worker", "--concurrency=1", "--loglevel=INFO"])
