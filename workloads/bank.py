"""Bank accounts: transfers keep the total amount, and no balance is ever negative.

Operations: ``transfer`` {from, to, amount}; ``read``, completed with {account: balance} of all
accounts in one transaction. A transfer reads both balances, then writes both in a transaction that
compares them with what was read. It fails if a balance has changed in the meantime or is too low.
Its completion has the balances read under ``seen``. An account that was never written contains
`OPENING`. At the end, with all faults healed, every process reads twice. Source: Jepsen's ``bank``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, ClassVar

import msgspec

from cluster.worlds.tape import Stream
from harness.checkers.objects.bank import Bank
from harness.generator import Generator, RandomSource, each_thread
from harness.history.operation import Operation
from harness.runner.test import Workload
from harness.scenario import Percent
from workloads.operation_mix import Mix, NextOperation, NumbersUsed
from workloads.reference.kv_checkers import logged_transaction, shared_checkers
from workloads.reference.kv_client import KeyValueClient, KeyValueConnection

OPENING = 10
"""Initial balance of an account."""

AMOUNT_MAX = 5
"""Largest amount of a transfer."""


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


OPTIONS: dict[str, Any] = {
    "accounts": Annotated[int, msgspec.Meta(ge=2, le=64)],
    "read_percent": Percent,
    "insists": bool,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "accounts": (2, 3, 5, 8)[draw.below(4)],
        "read_percent": (30, 50)[draw.below(2)],
        "insists": draw.below(2) == 1,
        **options,
    }


def _accounts(options: Mapping[str, Any]) -> list[str]:
    return [f"a{number}" for number in range(options["accounts"])]


def load(options: Mapping[str, Any], *, first_only_pays: bool = False) -> Generator:
    """Return reads and transfers.

    If the `first_only_pays`, its balance only falls. Otherwise all stay near their start, where a
    few transfers of unknown outcome explain even the loss of everything.
    """
    accounts = _accounts(options)
    unknown = dict.fromkeys(accounts)

    def make(random: RandomSource, _: int) -> NextOperation:
        if random.below(100) < options["read_percent"]:
            return NextOperation("read", unknown)
        source = random.below(len(accounts))
        target = (source + 1 + random.below(len(accounts) - 1)) % len(accounts)
        if first_only_pays and target == 0:
            source, target = target, source
        amount = 1 + random.below(AMOUNT_MAX)
        return NextOperation(
            "transfer", {"from": accounts[source], "to": accounts[target], "amount": amount}
        )

    return Mix(make, NumbersUsed())


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `accounts` (how many), `read_percent`, `insists`; the other
    operations are transfers.
    """
    accounts = _accounts(options)
    unknown = dict.fromkeys(accounts)
    return Workload(
        name="bank",
        client=BankClient(insists=options["insists"]),
        generator=load(options),
        final_generator=each_thread([{"f": "read", "value": unknown}] * 2),
        checkers=(Bank(OPENING * len(accounts), accounts), *shared_checkers(_logged)),
        stimuli={"acked_sync_writes": 1, "bank_reads": 1},
        options=options,
    )
