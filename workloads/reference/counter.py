"""The workload ``counter`` (increments and reads of one number) on the reference cluster, Reprise's
own Raft store.

`workloads.counter` generates the operations. This module has the client that turns them into
requests to that store, and chooses the checkers.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

import msgspec

from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.checkers.objects.counter_bounds import CounterBounds
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.counter import operations
from reprise.workloads.reference.kv_checkers import logged_transaction, shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection

KEY = "counter"
"""The key of the counter."""


class CounterClient(KeyValueClient):
    """Adds and reads."""

    values: ClassVar[Mapping[str, Any]] = {"read": int}

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        if operation.f == "add":
            completed, _ = await connection.transact(operation, _addition(operation.value))
            return completed
        completed, seen = await connection.read(operation, KEY)
        if completed.type != "ok":
            return completed
        return msgspec.structs.replace(completed, value=seen or 0)


def _addition(amount: int) -> list[list[Any]]:
    return [["add", KEY, amount]]


def _logged(operation: Operation) -> tuple[str, str, Any, Any] | None:
    return logged_transaction(_addition(operation.value)) if operation.f == "add" else None


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    return msgspec.structs.replace(
        operations(options),
        client=CounterClient(insists=options["insists"]),
        checkers=(CounterBounds(), LinearizableObject("counter"), *shared_checkers(_logged)),
        stimuli={"acked_sync_writes": 1, "counter_reads": 1},
    )
