"""The formats in which ``reprise convert`` writes a history, by name.

``edn`` and ``jsonl`` can hold every history. ``plume`` and ``awdit`` hold committed transactions
over registers and their order inside each session, and refuse anything else. A transaction with an
unknown outcome is written, without its reads, if one of its writes was read, since it must have
happened; otherwise it is left out. Failed transactions are left out if the format cannot represent
them.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, BinaryIO, Final

from msgspec.structs import replace

from reprise.harness.errors import UserMistake
from reprise.harness.formats import jepsen_edn, jsonl
from reprise.harness.formats.sessions import INITIAL
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.values import frozen

Transaction = tuple[int, list[Any], bool]
"""Session, micro-operations, and whether it was committed."""


def _transactions(operations: Iterable[Operation]) -> list[Transaction]:
    """Return committed and failed transactions by session, in order of completion. Raise
    UserMistake.
    """
    invoked: dict[int, Any] = {}
    transactions: list[Transaction] = []
    unknown: list[tuple[int, list[Any]]] = []
    for operation in operations:
        process = operation.process
        if process == NEMESIS:
            continue
        if operation.f != "txn":
            raise UserMistake(
                f"this format holds only transactions, but the history has a {operation.f}"
            )
        if operation.type == "invoke":
            invoked[process] = operation.value
            continue
        value = invoked.pop(process, None)
        if operation.type == "info":
            unknown.append((process, value))
        elif operation.type == "ok":
            transactions.append((process, _registers(operation.value), True))
        else:
            transactions.append((process, _registers(value), False))
    unknown += list(invoked.items())
    read = {
        (frozen(key), frozen(item))
        for _, micro_operations, committed in transactions
        if committed
        for f, key, item in micro_operations
        if f == "r"
    }
    for session, value in unknown:
        writes = [micro for micro in _registers(value) if micro[0] == "w"]
        if any((frozen(key), frozen(item)) in read for _, key, item in writes):
            transactions.append((session, writes, True))
    return transactions


def _registers(value: Any) -> list[Any]:
    """Return the micro-operations of a transaction over registers. Raise UserMistake."""
    if not isinstance(value, list) or not all(
        isinstance(micro, list) and len(micro) == 3 and micro[0] in ("r", "w") for micro in value
    ):
        raise UserMistake(
            f"this format holds only reads and writes of registers, but the history has {value!r}"
        )
    return value


class _Numbers:
    """Numbers for keys or values: the items themselves if all are non-negative integers, else in
    order of appearance.
    """

    def __init__(self, items: Sequence[Any]) -> None:
        self._plain = all(type(item) is int and item >= 0 for item in items)
        self._codes: dict[Any, int] = {}

    def of(self, item: Any) -> int:
        if self._plain:
            return int(item)
        return self._codes.setdefault(frozen(item), len(self._codes) + 1)


def _numbered(
    transactions: list[Transaction],
) -> Iterator[tuple[int, list[tuple[str, int, int]], bool]]:
    """Yield the transactions with numbers for keys and values, and `INITIAL` for no value. Raise
    UserMistake.
    """
    all_micro = [micro for _, micro_operations, _ in transactions for micro in micro_operations]
    keys = _Numbers([key for _, key, _ in all_micro])
    values = _Numbers([item for _, _, item in all_micro if item is not None])
    for f, _, item in all_micro:
        if item == INITIAL and (f == "w" or values.of(item) == INITIAL):
            raise UserMistake(
                f"the history {'writes' if f == 'w' else 'reads'} {INITIAL}, "
                "which in this format means that nothing was written"
            )
    for session, micro_operations, committed in transactions:
        numbered = [
            (f, keys.of(key), INITIAL if item is None else values.of(item))
            for f, key, item in micro_operations
            if committed or f == "w"
        ]
        yield session, numbered, committed


def write_plume(operations: Iterable[Operation], file: BinaryIO) -> None:
    """Write one ``r(key,value,session,transaction)`` per line; transaction -1 holds failed writes.
    Raise UserMistake.
    """
    number = 0
    for session, done, ok in _numbered(_transactions(operations)):
        name = number if ok else -1
        file.writelines(f"{f}({key},{item},{session},{name})\n".encode() for f, key, item in done)
        number += ok and bool(done)


def write_awdit(operations: Iterable[Operation], file: BinaryIO) -> None:
    """Write the sessions, after a first one that writes the initial values. Raise UserMistake."""
    sessions: dict[int, list[str]] = {}
    keys: dict[int, None] = {}
    for session, done, ok in _numbered(_transactions(operations)):
        if ok and done:
            keys.update(dict.fromkeys(key for _, key, _ in done))
            lines = "".join(f"{f} {key} {item}\n" for f, key, item in done)
            sessions.setdefault(session, []).append(lines)
    first = "".join(f"w {key} {INITIAL}\n" for key in keys)
    parts = [first, *("-----\n".join(lines) for lines in sessions.values())]
    file.write("=====\n".join(parts).encode())


def _indexed(operations: Iterable[Operation]) -> Iterator[Operation]:
    """Yield the operations with an index; one that is missing is the position."""
    for position, operation in enumerate(operations):
        yield operation if operation.index >= 0 else replace(operation, index=position)


def _edn(operations: Iterable[Operation], file: BinaryIO) -> None:
    jepsen_edn.write(_indexed(operations), file)


def _jsonl(operations: Iterable[Operation], file: BinaryIO) -> None:
    jsonl.write(_indexed(operations), file)


WRITERS: Final[dict[str, Callable[[Iterable[Operation], BinaryIO], None]]] = {
    "jsonl": _jsonl,
    "edn": _edn,
    "plume": write_plume,
    "awdit": write_awdit,
}
"""Every format in which operations can be written."""
