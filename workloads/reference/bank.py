"""The client and the checkers of `workloads.bank` on the reference cluster.

A transfer reads both balances, then writes both in a transaction that compares them with what was
read. It fails if a balance has changed in the meantime or is too low. Its completion has the
balances read under ``seen``. An account that was never written contains `OPENING`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

import msgspec

from reprise.harness.checkers.objects.bank import Bank
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.bank import account_names, operations
from reprise.workloads.reference.kv_checkers import logged_transaction, shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection

OPENING = 10
"""Initial balance of an account."""


class BankClient(KeyValueClient):
    """Transfers, and reads all accounts; a read's invocation has them as keys of its value."""

    values: ClassVar[Mapping[str, Any]] = {"read": dict[str, int]}

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        if operation.f == "read":
            accounts = list(operation.value)
            completed, results = await connection.transact(operation, _reads(accounts))
            if completed.type != "ok":
                return completed
            balances = dict(zip(accounts, map(_balance, results), strict=True))
            return msgspec.structs.replace(completed, value=balances)
        source, target, amount = (operation.value[name] for name in ("from", "to", "amount"))
        completed, seen = await connection.transact(operation, _reads([source, target]))
        if completed.type != "ok":
            return completed
        if _balance(seen[0]) < amount:
            return operation.completed("fail", error="overdrawn", node=completed.node)
        value = {**operation.value, "seen": seen}
        completed, _ = await connection.transact(operation, _transfer(value))
        return msgspec.structs.replace(completed, value=value)


def _reads(accounts: list[str]) -> list[list[Any]]:
    return [["r", account, None] for account in accounts]


def _balance(stored: int | None) -> int:
    return OPENING if stored is None else stored


def _transfer(value: dict[str, Any]) -> list[list[Any]]:
    """Return the transaction of a transfer after its balances were read."""
    (source, target), amount, seen = (value["from"], value["to"]), value["amount"], value["seen"]
    return [
        ["compare", source, seen[0]],
        ["compare", target, seen[1]],
        ["w", source, _balance(seen[0]) - amount],
        ["w", target, _balance(seen[1]) + amount],
    ]


def _logged(operation: Operation) -> tuple[str, str, Any, Any] | None:
    return logged_transaction(_transfer(operation.value)) if operation.f == "transfer" else None


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    accounts = account_names(options)
    return msgspec.structs.replace(
        operations(options),
        client=BankClient(insists=options["insists"]),
        checkers=(Bank(OPENING * len(accounts), accounts), *shared_checkers(_logged)),
        stimuli={"acked_sync_writes": 1, "bank_reads": 1},
    )
