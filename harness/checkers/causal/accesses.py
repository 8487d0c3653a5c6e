"""Turns a history of registers into reads and writes by session, each read with the write that it
saw.

Operations: ``write`` v, ``read`` -> v, ``read-init`` -> v (Jepsen's causal); with several
registers, v is [key, value]. A crashed write may have happened, so it is included. Crashed reads
and failed operations are ignored.

The initial value is None, or a value that no write produced and a ``read-init`` returned.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.harness.history.paired import Paired, describe_failure
from reprise.harness.history.values import frozen

INITIAL, WRITE, THIN_AIR, AMBIGUOUS = -1, -2, -3, -4
"""Used in `saw`: the initial value; a write itself; a value never written; one written twice."""


class Accesses(msgspec.Struct, frozen=True, kw_only=True):
    """Accesses in order of their invocations; all lists have the same length.

    `session` and `key` are dense numbers. `saw` is the write whose value a read returned, or one of
    the constants above. `previous` is the previous access of the session, or -1. `values` are as in
    the history.
    """

    operations: list[Paired]
    session: list[int]
    key: list[int]
    saw: list[int]
    previous: list[int]
    keys: list[Any]
    values: list[Any]
    failed: dict[Any, Paired] = {}
    """Key and value -> their first failed write."""

    def __len__(self) -> int:
        return len(self.operations)

    @property
    def writes(self) -> list[int]:
        return [access for access, saw in enumerate(self.saw) if saw == WRITE]

    def before(self, access: int) -> list[int]:
        """Return what directly precedes an access: the previous one of its session, the write it
        saw.
        """
        return [before for before in (self.previous[access], self.saw[access]) if before >= 0]

    def words(self, access: int) -> str:
        """Return the access as text: ``write('x', 1) of process 0``."""
        operation, key = self.operations[access], self.keys[self.key[access]]
        register = "" if key is None else f"{key!r}, "
        verb = "write" if self.saw[access] == WRITE else "read"
        return f"{verb}({register}{self.values[access]!r}) of process {operation.process}"

    def unwritten(self, access: int) -> str:
        """Return the sentence for a read of a value that no write which counts wrote."""
        what = f"{self.words(access)} returned a value that was never written"
        write = self.failed.get((frozen(self.keys[self.key[access]]), frozen(self.values[access])))
        if write is None or write.called > self.operations[access].returned:
            return what
        return f"{what}: {describe_failure(write)}"


def accesses_of(operations: Sequence[Paired], *, keyed: bool) -> Accesses:
    """Return the accesses of `operations`; with `keyed`, values are [key, value]."""
    kept = [
        operation
        for operation in operations
        if operation.ok or (operation.f == "write" and operation.possible)
    ]
    keys: dict[Any, int] = {}
    originals: list[Any] = []
    sessions: dict[int, int] = {}
    last: dict[int, int] = {}
    key, session, values, previous = [], [], [], []
    for access, operation in enumerate(kept):
        pair = operation.argument if operation.f == "write" else operation.result
        register, value = pair if keyed else (None, pair)
        number = keys.setdefault(frozen(register), len(keys))
        if number == len(originals):
            originals.append(register)
        key.append(number)
        values.append(value)
        session.append(sessions.setdefault(operation.process, len(sessions)))
        previous.append(last.get(operation.process, -1))
        last[operation.process] = access
    return Accesses(
        operations=kept,
        session=session,
        key=key,
        saw=_seen(kept, key, values),
        previous=previous,
        keys=originals,
        values=values,
        failed={
            frozen(write.argument if keyed else [None, write.argument]): write
            for write in reversed(operations)
            if write.f == "write" and not write.possible
        },
    )


def _seen(operations: list[Paired], key: list[int], values: list[Any]) -> list[int]:
    """Return the write that each access saw, or a constant."""
    pairs = [(register, frozen(value)) for register, value in zip(key, values, strict=True)]
    writers: dict[Any, int] = {}
    for access, operation in enumerate(operations):
        if operation.f == "write":
            writers[pairs[access]] = AMBIGUOUS if pairs[access] in writers else access
    initial = {
        pairs[access]: None
        for access, operation in enumerate(operations)
        if operation.f == "read-init" or values[access] is None
    }
    return [
        WRITE
        if operation.f == "write"
        else writers.get(pair, INITIAL if pair in initial else THIN_AIR)
        for operation, pair in zip(operations, pairs, strict=True)
    ]
