"""The client of the transaction workloads (`workloads.transactions`) on the reference cluster.

A transaction that only reads goes to the process's own node, any other to the leader.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

import msgspec

from reprise.cluster.reference.group_keys import key_in
from reprise.harness.history.operation import Operation
from reprise.workloads.reference.kv_checkers import logged_transaction
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection


def _requested(operations: list[list[Any]], groups: int) -> list[list[Any]]:
    """Return the micro-operations of the request: the store's keys are strings, and a read has no
    value.
    """
    return [
        [f, key_in(key % groups, str(key), groups), None if f == "r" else value]
        for f, key, value in operations
    ]


def logged(operation: Operation, groups: int = 1) -> tuple[str, str, Any, Any] | None:
    """Return the log request of an acknowledged transaction, None if it only read."""
    if all(f == "r" for f, _, _ in operation.value):
        return None
    return logged_transaction(_requested(operation.value, groups))


class TransactionClient(KeyValueClient):
    """Carries out transactions, and completes them with the values read."""

    values: ClassVar[Mapping[str, Any]] = {"txn": list[tuple[str, int, int | list[int] | None]]}

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        completed, results = await connection.transact(
            operation, _requested(operation.value, connection.groups)
        )
        if completed.type != "ok":
            return completed
        value = [
            [f, key, result if f == "r" else argument]
            for (f, key, argument), result in zip(operation.value, results, strict=True)
        ]
        return msgspec.structs.replace(completed, value=value)
