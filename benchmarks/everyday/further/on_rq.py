"""A scheduled job of RQ ships all accepted orders, so only a stalled worker breaks promises."""

from datetime import timedelta

import orders
from rq import Queue, Worker
from rq.scheduler import RQScheduler

queue = Queue(connection=orders.database)
submit = orders.accept
effects = orders.shipped


class PromptWorker(Worker):
    # These releases have no setting for the ten minutes between two rounds of maintenance.
    should_run_maintenance_tasks = True


def connect():
    orders.keep_calling(lambda: queue.enqueue_in(timedelta(seconds=1), orders.ship_accepted))


def work():
    # There is one worker, so it need not wait a minute for the lock of its predecessor.
    orders.database.delete(RQScheduler.get_locking_key(queue.name))
    # RQ waits for a job 15 seconds less than this time to live.
    worker = PromptWorker([queue], connection=orders.database, default_worker_ttl=16)
    worker.work(with_scheduler=True)
