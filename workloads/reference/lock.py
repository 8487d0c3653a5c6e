"""The client and the checkers of `workloads.lock` on the reference cluster.

All operations are transactions with comparisons: ``lock`` contains the holder's token, ``fence``
the last token granted. An acquire reads both and grants itself the next token if neither has
changed.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.checkers.objects.fenced_lock import FencedLock
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.lock import operations
from reprise.workloads.reference.kv_checkers import logged_transaction, shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection

HOLDER, FENCE, RESOURCE = "lock", "fence", "resource"


class LockClient(KeyValueClient):
    """Acquires, releases, and writes the resource that the lock protects."""

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        token = operation.value
        if operation.f == "write":
            completed, _ = await connection.transact(
                operation, _transaction("write", operation.value)
            )
            return completed
        if operation.f == "acquire" or token is None:
            looking = [["r", HOLDER, None], ["r", FENCE, None]]
            completed, seen = await connection.transact(operation, looking)
            if completed.type != "ok":
                return completed
            holder, fence = seen
            if (operation.f == "acquire") == (holder is not None):
                error = "free" if holder is None else f"held with token {holder}"
                return operation.completed("fail", error=error, node=completed.node)
            token = (fence or 0) + 1 if operation.f == "acquire" else holder
        completed, _ = await connection.transact(operation, _transaction(operation.f, token))
        return msgspec.structs.replace(
            completed, value=token if completed.type == "ok" else operation.value
        )


def _transaction(f: str, value: Any) -> list[list[Any]]:
    """Return the transaction that grants token `value`, writes [token, value], or releases token
    `value`.
    """
    if f == "acquire":
        return [
            ["compare", HOLDER, None],
            ["compare", FENCE, value - 1 or None],
            ["w", FENCE, value],
            ["w", HOLDER, value],
        ]
    if f == "write":
        return [["compare", HOLDER, value[0]], ["w", RESOURCE, value[1]]]
    return [["compare", HOLDER, value], ["delete", HOLDER, None]]


def _logged(operation: Operation) -> tuple[str, str, Any, Any]:
    return logged_transaction(_transaction(operation.f, operation.value))


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    return msgspec.structs.replace(
        operations(options),
        client=LockClient(insists=options["insists"]),
        checkers=(
            LinearizableObject("mutex"),
            FencedLock(),
            *shared_checkers(_logged, may_fail=("write", "release")),
        ),
        stimuli={"acked_sync_writes": 1, "lock_grants": 2},
    )
