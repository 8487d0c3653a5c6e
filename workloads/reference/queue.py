"""The client and the checkers of `workloads.queue` on the reference cluster.

Both operations are transactions with one micro-operation. Clients repeat requests until they have
an answer: a dequeue with an unknown outcome may have removed an element, and then a lost element
could not be recognised.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

import msgspec

from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.checkers.objects.total_queue import TotalQueue
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.queue import operations
from reprise.workloads.reference.kv_checkers import logged_transaction, shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection

KEY = "queue"
"""The key of the queue, a list."""


class QueueClient(KeyValueClient):
    """Enqueues and dequeues."""

    repeats = 50
    """Outlasts an episode without a majority: a dequeue of unknown outcome leaves the
    run unknown.
    """
    values: ClassVar[Mapping[str, Any]] = {"dequeue": int | None}

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        completed, results = await connection.transact(operation, _transaction(operation))
        if completed.type != "ok" or operation.f == "enqueue":
            return completed
        return msgspec.structs.replace(completed, value=results[0])


def _transaction(operation: Operation) -> list[list[Any]]:
    if operation.f == "enqueue":
        return [["append", KEY, operation.value]]
    return [["take", KEY, None]]


def _logged(operation: Operation) -> tuple[str, str, Any, Any]:
    return logged_transaction(_transaction(operation))


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    return msgspec.structs.replace(
        operations(options),
        client=QueueClient(insists=True),
        checkers=(LinearizableObject("queue"), TotalQueue(), *shared_checkers(_logged)),
        stimuli={"acked_sync_writes": 1, "queue_delivered": 1},
    )
