"""Shared code of the transaction workloads: random transactions, keys in use, final reads.

Operations: ``txn`` [[f, key, value] ...], completed with the values read; f is ``r``, ``w`` or
``append`` (Elle's names), keys are numbers. All keys of a transaction belong to one Raft group.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from reprise.harness.generator import Generator, Generatorish, RandomSource, each_thread, limit
from reprise.workloads.operation_mix import NextOperation, NumbersUsed

LAST_READ_KEYS_MAX = 128
"""The most keys of a final read; the reference cluster refuses longer transactions."""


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
        return {"f": "txn", "value": [["r", key, None] for key in names[-LAST_READ_KEYS_MAX:]]}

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
