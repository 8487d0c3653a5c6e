"""Shared code of the transaction workloads: client, random transactions, keys in use, final reads.

Operations: ``txn`` [[f, key, value] ...], completed with the values read; f is ``r``, ``w`` or
``append`` (Elle's names), keys are numbers. A transaction that only reads goes to the process's own
node, any other to the leader. All keys of a transaction belong to one Raft group.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, ClassVar

import msgspec

from cluster.reference.group_keys import key_in
from cluster.reference.machine.kv_requests import MICRO_OPERATIONS_MAX
from harness.generator import Generator, Generatorish, RandomSource, each_thread, limit
from harness.history.operation import Operation
from workloads.operation_mix import NextOperation, NumbersUsed
from workloads.reference.kv_checkers import logged_transaction
from workloads.reference.kv_client import KeyValueClient, KeyValueConnection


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


def draw_transaction(
    random: RandomSource,
    *,
    length_max: int,
    read_percent: int,
    write: str,
    number: int,
    key_of: Callable[[int], int],
) -> list[list[Any]]:
    """Draw one to `length_max` micro-operations; writes are `write` of `number`, `number` + 1 ...

    `key_of(n)` draws the key of the next micro-operation when `n` is the next unused number.
    """
    operations: list[list[Any]] = []
    for _ in range(1 + random.below(length_max)):
        key = key_of(number)
        if random.below(100) < read_percent:
            operations.append(["r", key, None])
        else:
            operations.append([write, key, number])
            number += 1
    return operations


def first_key(number: int, keys: int, uses_max: int) -> int:
    """Return the first of the `keys` keys in use when `number` is the next number; all are replaced
    after `uses_max` uses each.
    """
    return number // (keys * uses_max) * keys


def last_reads(reached: NumbersUsed, keys: int, uses_max: int, groups: int = 1) -> Generator:
    """Return a generator for the last transactions of every process, two in each group: they read
    the keys in use and those before.
    """

    def read(group: int) -> Generatorish:
        last = first_key(reached.number, keys, uses_max)
        names = [key for key in range(max(0, last - keys), last + keys) if key % groups == group]
        return {"f": "txn", "value": [["r", key, None] for key in names[-MICRO_OPERATIONS_MAX:]]}

    return each_thread([limit(2, partial(read, group)) for group in range(groups)])


def unique_writes(
    write: str, options: Mapping[str, Any], uses_max: int
) -> Callable[[RandomSource, int], NextOperation]:
    """Return a function that draws transactions in which every `write` has a new value, on keys
    with about `uses_max` writes each.

    It reads `keys`, `length_max`, `read_percent` and `groups` of `options`.
    """
    groups = options.get("groups", 1)
    keys = max(options["keys"], groups)

    def make(random: RandomSource, number: int) -> NextOperation:
        group = random.below(groups) if groups > 1 else 0

        def key_of(now: int) -> int:
            first = first_key(now, keys, uses_max)
            of_group = range(first + (group - first) % groups, first + keys, groups)
            return of_group[random.below(len(of_group))]

        operations = draw_transaction(
            random,
            length_max=options["length_max"],
            read_percent=options["read_percent"],
            write=write,
            number=number,
            key_of=key_of,
        )
        return NextOperation("txn", operations, sum(f == write for f, _, _ in operations))

    return make
