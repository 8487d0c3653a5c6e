"""Loads a history of transactions into columns of integers (`Transactions`).

An operation is a transaction if its `f` is ``txn``; its value is a list of ``[f, key, value]``. An
optional fourth item is the version number that the store reported for the value. The writes of a
transaction that ended ``info`` are known, its reads are not. Writes decide whether the history is
of lists (``append``) or registers (``w``); without writes, the values read do.

Loading takes longer than checking, so every step runs in C: `itertools` flattens the values, and
keys and values become integers. Integer values are kept as they are; for all others a list maps the
integer to the value.
"""

from collections.abc import Iterable, Sequence
from itertools import chain
from operator import itemgetter
from typing import Any, Literal

import msgspec
import numpy as np
import numpy.typing as npt

from reprise.harness.checkers.transactions.reported import Reported, contradiction
from reprise.harness.history.answers import first_unfitting
from reprise.harness.history.columns import Misfit, without_collector
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.values import Parenthesised

Integers = npt.NDArray[np.int64]
Bytes = npt.NDArray[np.int8]
Flags = npt.NDArray[np.bool_]

TXN = "txn"
OK, INFO, FAIL = 0, 1, 2
READ, WRITE = 0, 1
INFINITY = 1 << 40
"""`returned` of a transaction that did not return."""

NIL = -(1 << 62)
"""Value of a register that was never written."""

UNKNOWN = NIL + 1
"""Value of a register's read whose result is unknown."""

_VALUE_MAX = 1 << 60
"""If any integer value exceeds this limit, all values are numbered."""

NO_VERSION = -1
"""The store reported no version number."""

_CODES = {"r": READ, "append": WRITE, "w": WRITE}
_STATUS = {"ok": OK, "fail": FAIL}


class Transactions(msgspec.Struct, frozen=True, kw_only=True):
    """Transactions in order of their invocation, and their micro-operations in order.

    `called` and `returned` are positions in the history. The micro-operations of transaction t are
    `begin[t]` to `begin[t + 1]`. `value` is the value written, or the value that a read of a
    register returned. The list that micro-operation m read is `elements[offset[m]:offset[m + 1]]`.
    `names` maps the integers in `value` and `elements` to values; None if they are the values.
    """

    kind: Literal["list-append", "rw-register"]
    process: Integers
    called: Integers
    returned: Integers
    status: Bytes
    begin: Integers
    transaction: Integers
    f: Bytes
    key: Integers
    value: Integers
    version: Integers
    offset: Integers
    elements: Integers
    keys: list[Any]
    names: list[Any] | None

    def name(self, value: int) -> Any:
        """Return the value that an integer represents."""
        if value == NIL:
            return None
        return value if self.names is None else self.names[value]

    def read(self, position: int) -> Any:
        """Return the result of the read at `position`."""
        if self.kind == "rw-register":
            return self.name(int(self.value[position]))
        low, high = self.offset[position : position + 2]
        return [self.name(value) for value in self.elements[low:high].tolist()]

    def micro_operation(self, position: int) -> list[Any]:
        """Return one micro-operation as in the history."""
        key = self.keys[self.key[position]]
        if self.f[position] == WRITE:
            f = "append" if self.kind == "list-append" else "w"
            return [f, key, self.name(int(self.value[position]))]
        known = self.status[self.transaction[position]] == OK
        return ["r", key, self.read(position) if known else None]


class _Rows(msgspec.Struct, frozen=True):
    """Transactions in order of invocation, before they are turned into columns."""

    process: list[int] = []
    called: list[int] = []
    returned: list[int] = []
    status: list[int] = []
    value: list[Any] = []
    argument: list[Any] = []

    def value_position(self, row: int) -> int:
        """Return the position of the event that holds the value."""
        return self.returned[row] if self.status[row] == OK else self.called[row]


class _InvalidMicroOperation(Exception):
    """The micro-operation at `position` cannot be checked; `what` says why."""

    def __init__(self, position: int, what: str) -> None:
        super().__init__(what)
        self.position = position
        self.what = what


def load(history: Sequence[Operation]) -> Transactions:
    """Return the transactions of `history`.

    Raise `Misfit` with the position of the event if a value is not a list of micro-operations, if
    an answer does not fit what was asked, or if lists and registers are mixed.
    """
    with without_collector():
        rows = _rows(history)
        transactions = _columns(rows)
        unfitting = first_unfitting(rows.argument, rows.value)
        if unfitting is not None:
            row, problem = unfitting
            raise Misfit(rows.returned[row], problem)
        return transactions


def _columns(rows: _Rows) -> Transactions:
    count = len(rows.process)
    try:
        flat = list(chain.from_iterable(rows.value))
        f_names = list(map(itemgetter(0), flat))
        key_names = list(map(itemgetter(1), flat))
        values = list(map(itemgetter(2), flat))
        codes = _column(map(_CODES.__getitem__, f_names), len(flat), np.int8)
        length = _column(map(len, rows.value), count)
    except (KeyError, IndexError, TypeError):
        raise _malformed(rows) from None
    begin = np.concatenate(([0], np.cumsum(length)))
    status = _column(rows.status, count, np.int8)
    transaction = np.repeat(np.arange(count), length)
    known = status[transaction] == OK
    key, keys = _numbered(key_names)
    try:
        kind = _kind(f_names, values, known)
        columns = _lists if kind == "list-append" else _registers
        value, offset, elements, names = columns(codes, values, known)
        version = _reported(flat)
    except _InvalidMicroOperation as error:
        raise Misfit(rows.value_position(int(transaction[error.position])), error.what) from None
    transactions = Transactions(
        kind=kind,
        process=_column(rows.process, count),
        called=_column(rows.called, count),
        returned=_column(rows.returned, count),
        status=status,
        begin=begin,
        transaction=transaction,
        f=codes,
        key=key,
        value=value,
        version=version,
        offset=offset,
        elements=elements,
        keys=keys,
        names=names,
    )
    _refuse_contradiction(transactions)
    return transactions


def _refuse_contradiction(transactions: Transactions) -> None:
    """Raise `Misfit` if reported versions of registers contradict each other."""
    if transactions.kind == "list-append":
        return
    row = transactions.transaction
    at = np.flatnonzero((transactions.version != NO_VERSION) & (transactions.status[row] == OK))
    found = contradiction(
        Reported(
            position=at,
            transaction=row[at],
            key=transactions.key[at],
            value=transactions.value[at],
            version=transactions.version[at],
            writes=transactions.f[at] == WRITE,
        )
    )
    if found is None:
        return
    earlier, later = (
        f"{transactions.micro_operation(at)} as version {transactions.version[at]}" for at in found
    )
    position = int(transactions.returned[row[found[1]]])
    raise Misfit(
        position,
        f"reports {later}, but an earlier event reports {earlier}: they contradict each other",
    )


def _malformed(rows: _Rows) -> Misfit:
    """Return the error for the first value that is not a list of micro-operations."""
    for row, value in enumerate(rows.value):
        what = _problem_with(value)
        if what:
            return Misfit(rows.value_position(row), what)
    raise AssertionError("no value is malformed")


def _problem_with(value: Any) -> str:
    """Return why `value` is not a transaction; empty if it is one."""
    rule = "but a transaction is a list of [f, key, value] with f one of r, w, append"
    if not isinstance(value, (list, tuple)):
        return f"has the value {value!r}, {rule}"
    for item in value:
        fits = isinstance(item, (list, tuple)) and len(item) > 2
        if not fits or not isinstance(item[0], str) or item[0] not in _CODES:
            return f"has the micro-operation {item!r}, {rule}"
    return ""


def _rows(history: Sequence[Operation]) -> _Rows:
    """Pair invocations with completions."""
    rows = _Rows()
    pending: dict[int, int] = {}
    for position, operation in enumerate(history):
        process = operation.process
        if operation.f != TXN or process == NEMESIS:
            continue
        kind = operation.type
        if kind == "invoke":
            pending[process] = len(rows.process)
            rows.process.append(process)
            rows.called.append(position)
            rows.returned.append(INFINITY)
            rows.status.append(INFO)
            rows.value.append(operation.value)
            rows.argument.append(operation.value)
            continue
        row = pending.pop(process, None)
        if row is None:
            raise Misfit(position, f"completes a transaction that process {process} did not invoke")
        if kind == "info":
            continue
        rows.returned[row] = position
        rows.status[row] = _STATUS[kind]
        if kind == "ok":
            rows.value[row] = operation.value
    return rows


def _column(numbers: Iterable[int], count: int, kind: Any = np.int64) -> Any:
    return np.fromiter(numbers, kind, count)


def _kind(
    f_names: list[str], values: list[Any], known: Flags
) -> Literal["list-append", "rw-register"]:
    used = set(f_names)
    if {"append", "w"} <= used:
        later = max(f_names.index("append"), f_names.index("w"))
        what = "the history mixes append and w, but lists and registers need separate histories"
        raise _InvalidMicroOperation(later, f"uses {f_names[later]}: {what}")
    if "append" in used:
        return "list-append"
    read = (values[position] for position in np.flatnonzero(known).tolist())
    lists = "w" not in used and any(isinstance(value, list) for value in read)
    return "list-append" if lists else "rw-register"


def _frozen(value: Any) -> Any:
    """Return `value` in a hashable form."""
    if isinstance(value, list):
        return tuple(_frozen(item) for item in value)
    if isinstance(value, dict):
        return tuple((name, _frozen(item)) for name, item in sorted(value.items()))
    return value


def _numbered(names: list[Any]) -> tuple[Integers, list[Any]]:
    """Number `names` in order of appearance; return the numbers and the distinct names."""
    try:
        distinct = list(dict.fromkeys(names))
    except TypeError:
        names = [_frozen(name) for name in names]
        distinct = list(dict.fromkeys(names))
    numbers = {name: number for number, name in enumerate(distinct)}
    return _column(map(numbers.__getitem__, names), len(names)), distinct


def _integers(parts: Sequence[Sequence[Any]]) -> Integers | None:
    """Return all items of `parts` if they are integers within the limits, else None."""
    if set(map(type, chain.from_iterable(parts))) - {int}:
        return None
    try:
        found: Integers = _column(chain.from_iterable(parts), sum(map(len, parts)))
    except OverflowError:
        return None
    within_limits = found.max(initial=0) < _VALUE_MAX and found.min(initial=0) > -_VALUE_MAX
    return found if within_limits else None


def _lists(
    codes: Bytes, values: list[Any], known: Flags
) -> tuple[Integers, Integers, Integers, list[Any] | None]:
    """Return the columns value, offset, elements, names of lists; a read of None is an
    empty list.
    """
    read = (codes == READ) & known
    results = [values[position] for position in np.flatnonzero(read).tolist()]
    wrong_types = set(map(type, results)) - {list, Parenthesised, tuple, type(None)}
    if wrong_types:
        at = next(number for number, result in enumerate(results) if type(result) in wrong_types)
        what = f"reads {results[at]!r}, but a read of a key with appends returns a list"
        raise _InvalidMicroOperation(int(np.flatnonzero(read)[at]), what)
    lists = [() if result is None else result for result in results]
    length = np.zeros(len(values), np.int64)
    length[read] = _column(map(len, lists), len(lists))
    elements = _integers(lists)
    written = np.flatnonzero(codes == WRITE)
    appended = [values[position] for position in written.tolist()]
    names: list[Any] | None = None
    arguments = _integers([appended])
    if elements is None or arguments is None:
        seen = list(chain.from_iterable(lists))
        numbers, names = _numbered(seen + appended)
        elements, arguments = numbers[: len(seen)], numbers[len(seen) :]
    value = np.full(len(values), UNKNOWN, np.int64)
    value[written] = arguments
    return value, np.concatenate(([0], np.cumsum(length))), elements, names


def _registers(
    codes: Bytes, values: list[Any], known: Flags
) -> tuple[Integers, Integers, Integers, list[Any] | None]:
    """Return the columns value, offset, elements, names of registers."""
    unknown_reads = (codes == READ) & ~known
    is_null = np.fromiter((value is None for value in values), np.bool_, len(values))
    value = np.full(len(values), NIL, np.int64)
    has_value = ~is_null & ~unknown_reads
    present = [values[position] for position in np.flatnonzero(has_value).tolist()]
    names: list[Any] | None = None
    numbers = _integers([present])
    if numbers is None:
        numbers, names = _numbered(present)
    value[has_value] = numbers
    value[unknown_reads] = UNKNOWN
    null_writes = np.flatnonzero(is_null & (codes == WRITE))
    if len(null_writes):
        what = "writes null, which a read cannot distinguish from a key that was never written"
        raise _InvalidMicroOperation(int(null_writes[0]), what)
    return value, np.zeros(len(values) + 1, np.int64), np.zeros(0, np.int64), names


def _reported(flat: list[Any]) -> Integers:
    """Return the reported version numbers."""
    version = np.full(len(flat), NO_VERSION, np.int64)
    if max(map(len, flat), default=0) > 3:
        for position, item in enumerate(flat):
            if len(item) > 3 and item[3] is not None:
                if type(item[3]) is not int or not 0 <= item[3] < _VALUE_MAX:
                    raise _InvalidMicroOperation(
                        position,
                        (
                            f"reports the version {item[3]!r}, "
                            "but a reported version is a number from 0"
                        ),
                    )
                version[position] = item[3]
    return version
