"""A history in columns, encoded as `Calls`: the input of `harness.checkers.linearizable`.

What each f does to the object stands in the operations of its convention
(`harness.check.operations`). Failed operations are left out, so every call has its row
(`EncodedCalls.rows`). A value that calls cannot express raises `Misfit`.

Only key-value stores whose ``append`` joins strings need more: the string that a ``get`` saw is cut
into the strings that were put and appended, which is possible if none of them begins with another.
Without appends such a store is a register for each key, and ``""`` is what a key holds before it is
written.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import chain, pairwise
from typing import Any, Final

import msgspec
import numpy as np

from reprise.harness.check.operations import (
    ANY_INITIAL,
    IGNORED,
    READ,
    TRANSACTION,
    OperationEffect,
    Specs,
    is_compared,
)
from reprise.harness.checkers.linearizable.calls import NIL, CallKind, Calls, Column
from reprise.harness.checkers.linearizable.vectors import independent_keys
from reprise.harness.history.answers import first_unfitting
from reprise.harness.history.columns import ABSENT, FAIL, NUMBER_MAX, Codes, Columns, Misfit
from reprise.harness.history.values import frozen, frozen_all


class EncodedCalls(msgspec.Struct, frozen=True):
    """Calls, and the row of `Columns` that each came from."""

    calls: Calls
    rows: Column


_WRITES: Final = {"read": False, "r": False, "write": True, "w": True}
"""Name of a micro-operation on one of several registers -> whether it writes."""

Cut = Callable[[Any], list[Any] | None]
"""From the value that a read saw to its items; None if it has none."""


def calls_of(
    columns: Columns,
    specs: Specs,
    refused: Column | None = None,
    initial: Any = None,
    silent: Column | None = None,
) -> EncodedCalls:
    """Encode `columns`; several registers get keys of their own (`independent_keys`). Raises
    Misfit.

    The rows `refused` are compare-and-sets that failed because they saw another value; the rows
    `silent` are left out. `initial` is the value of registers before the first write, or
    `ANY_INITIAL`.
    """
    effects = {f: spec.effect for f, spec in specs.items() if spec.effect is not None}
    ignored = [code for code, f in enumerate(columns.fs) if effects.get(f) is IGNORED]
    taken = (columns.type != FAIL) & ~np.isin(columns.f, ignored)
    if silent is not None:
        taken[silent] = False
    if refused is not None:
        taken[refused] = True
    rows = np.flatnonzero(taken)
    unknown = initial is ANY_INITIAL
    initial = None if unknown else initial
    encoder = _Encoder(columns, rows, initial, compared=is_compared(specs))
    joined = any(effect.joined for effect in effects.values())
    if joined and "append" in columns.fs:
        encoder.encode(effects, _string_cutter(columns, backwards=unknown))
    elif joined:
        encoder.encode(
            {f: READ if effect.joined else effect for f, effect in effects.items()}, _items
        )
        encoder.empty_string_is_nil()
    else:
        encoder.encode(effects, _items)
    calls = encoder.calls()
    if TRANSACTION in effects.values():
        calls = msgspec.structs.replace(calls, key=independent_keys(calls))
    return EncodedCalls(calls, rows)


class _Encoder:
    """Fills the columns of `Calls`."""

    def __init__(self, columns: Columns, rows: Column, initial: Any, *, compared: bool) -> None:
        self._columns = columns
        self._rows = rows
        count = len(rows)
        self._kind = np.zeros(count, np.int64)
        self._value = np.zeros(count, np.int64)
        self._value_to = np.zeros(count, np.int64)
        self._sizes = np.zeros(count, np.int64)
        """Number of items of each row."""
        self._lists: dict[int, list[int]] = {}
        """Code of a value that a read saw -> codes of its items."""
        self._seen = np.full(count, ABSENT, np.int64)
        self._transaction_items = np.zeros(0, np.int64)
        values = columns.values if compared else [None]
        self._codes = Codes({key: code for code, key in enumerate(frozen_all(values))})
        self._initial = self._codes[frozen(initial)]
        """The initial value and None exchange their codes, because registers begin with `NIL`."""
        self._codes[None], self._codes[frozen(initial)] = self._initial, NIL

    def encode(self, effects: Mapping[str, OperationEffect], cut: Cut) -> None:
        """Fill all rows. Raises Misfit for an f without effect, or an impossible value."""
        columns, rows = self._columns, self._rows
        if TRANSACTION in effects.values():
            self._encode_transactions()
            return
        for code in np.unique(columns.f[rows]).tolist():
            chosen = np.flatnonzero(columns.f[rows] == code)
            effect = effects.get(columns.fs[code])
            if effect is None or effect.kind is None:
                known = ", ".join(f for f, effect in effects.items() if effect.kind is not None)
                raise self._misfit(chosen, f"cannot be judged with {known}")
            self._kind[chosen] = effect.kind
            self._fill(self._value, chosen, effect.value, amount=effect.amount)
            self._fill(self._value_to, chosen, effect.value_to)
            if effect.owned:
                owners = np.unique(columns.process)
                self._value[chosen] = np.searchsorted(owners, columns.process[rows[chosen]]) + 1
            if effect.items:
                self._fill_items(chosen, effect.items, cut)
        self._kind[columns.type[rows] == FAIL] = CallKind.CAS_REFUSED

    def empty_string_is_nil(self) -> None:
        """Give the empty string the code of the value before the first write."""
        self._value[self._value == self._codes.get("", NIL)] = NIL

    def calls(self) -> Calls:
        columns, rows = self._columns, self._rows
        return Calls(
            called=columns.called[rows],
            returned=columns.returned[rows],
            key=np.maximum(columns.key[rows], 0).astype(np.int64),
            kind=self._kind,
            value=self._value,
            value_to=self._value_to,
            begin=np.concatenate(([0], np.cumsum(self._sizes))),
            items=self._items(),
        )

    def _fill(self, column: Column, chosen: Column, source: str, *, amount: bool = False) -> None:
        """Fill `chosen` rows of a column with the codes of `source`, or with their integers."""
        if not source:
            return
        codes = getattr(self._columns, source)[self._rows[chosen]].astype(np.int64)
        known = codes != ABSENT
        if amount:
            for code in np.unique(codes[known]).tolist():
                number = self._columns.values[code]
                if type(number) is not int:
                    raise self._misfit(chosen[codes == code], "has an amount that is no integer")
                if abs(number) > NUMBER_MAX:
                    raise self._misfit(chosen[codes == code], "has an amount of more than 63 bits")
            column[chosen[known]] = [self._columns.values[code] for code in codes[known].tolist()]
            return
        codes = np.where(known, codes, NIL)
        if self._initial != NIL:
            exchanged = np.where(codes == self._initial, NIL, codes)
            codes = np.where(codes == NIL, self._initial, exchanged)
        column[chosen] = codes

    def _fill_items(self, chosen: Column, source: str, cut: Cut) -> None:
        """Find the items that `chosen` rows saw; each different value is cut once."""
        codes = getattr(self._columns, source)[self._rows[chosen]]
        for code in np.unique(codes[codes != ABSENT]).tolist():
            items = cut(self._columns.values[code])
            if items is None:
                raise self._misfit(chosen[codes == code], "saw a value that is no list")
            self._lists[code] = [self._codes[key] for key in frozen_all(items)]
        self._seen[chosen] = codes
        lengths = {code: len(items) for code, items in self._lists.items()}
        self._sizes[chosen] = [lengths.get(code, 0) for code in codes.tolist()]

    def _encode_transactions(self) -> None:
        """Fill all rows from lists of [f, register, value]; a read of nil is left out."""
        columns = self._columns
        result, argument = columns.result[self._rows], columns.argument[self._rows]
        codes = np.where(result != ABSENT, result, argument)
        transactions = [columns.values[code] for code in codes.tolist()]
        invoked = [columns.values[code] for code in argument.tolist()]
        unfitting = first_unfitting(invoked, transactions)
        if unfitting is not None:
            position, problem = unfitting
            raise Misfit(int(columns.returned[self._rows[position]]), problem)
        try:
            writes, registers, values = _triples(chain.from_iterable(transactions))
        except (LookupError, TypeError, ValueError):
            malformed = _first_malformed(transactions)
            raise self._misfit(malformed, "is no list of reads and writes") from None
        numbers, count = Codes(), len(writes)
        items = np.stack(
            [
                np.fromiter(writes, np.int64, count),
                np.fromiter([numbers[key] for key in frozen_all(registers)], np.int64, count),
                np.fromiter([self._codes[key] for key in frozen_all(values)], np.int64, count),
            ],
            axis=1,
        )
        sizes = np.fromiter(map(len, transactions), np.int64, len(transactions))
        row = np.repeat(np.arange(len(transactions)), sizes)
        written = np.bincount(row, items[:, 0], len(transactions)).astype(np.int64)
        self._kind[:] = np.where(written == sizes, CallKind.WRITE_MANY, CallKind.TXN_MANY)
        self._kind[written == 0] = CallKind.READ_MANY
        nil = np.fromiter([value is None for value in values], np.bool_, count)
        kept = np.repeat(((items[:, 0] == 1) | ~nil)[:, None], 3, axis=1)
        kept[:, 0] &= self._kind[row] == CallKind.TXN_MANY
        self._sizes[:] = np.bincount(row, kept.sum(axis=1), len(transactions))
        self._transaction_items = items[kept]

    def _items(self) -> Column:
        """Return all items, row after row."""
        if len(self._transaction_items):
            return self._transaction_items
        seen = self._seen[self._seen != ABSENT].tolist()
        count = int(self._sizes.sum())
        return np.fromiter((item for code in seen for item in self._lists[code]), np.int64, count)

    def _misfit(self, chosen: Column, what: str) -> Misfit:
        """Return the error for the first of the `chosen` rows."""
        row = int(self._rows[chosen[0]])
        name = self._columns.fs[self._columns.f[row]]
        return Misfit(int(self._columns.called[row]), f"({name}) {what}")


def _triples(micro: Iterable[Any]) -> tuple[list[bool], list[Any], list[Any]]:
    """Split micro-operations [f, register, value] into columns. Raises as unpacking does."""
    writes, registers, values = [], [], []
    for f, register, value in micro:
        writes.append(_WRITES[f])
        registers.append(register)
        values.append(value)
    return writes, registers, values


def _first_malformed(transactions: list[Any]) -> Column:
    """Return the index of the first value that is no list of reads and writes."""
    for index, transaction in enumerate(transactions):
        try:
            _triples(transaction)
        except (LookupError, TypeError, ValueError):
            return np.array([index])
    raise AssertionError("values that can be split one by one can be split together")


def _items(value: Any) -> list[Any] | None:
    """Return the items of a list or set; none for nil."""
    if value is None:
        return []
    return list(value) if isinstance(value, list) else None


def _string_cutter(columns: Columns, *, backwards: bool) -> Cut:
    """Return a function that cuts what a ``get`` saw into what was written. Raises Misfit.

    `backwards` it cuts from the end, so that an unknown beginning is what remains.
    """
    step = -1 if backwards else 1
    given = np.unique(columns.argument[columns.argument != ABSENT]).tolist()
    codes = {
        str(columns.values[code])[::step]: code
        for code in given
        if isinstance(columns.values[code], str)
    }
    words = sorted(codes)
    for word, following in pairwise(["", *words]):
        if following.startswith(word) and (word or not following):
            first = np.flatnonzero(columns.argument == codes[following])[0]
            how = f"{following[::step]!r} {'ends' if backwards else 'begins'} with {word[::step]!r}"
            what = f"writes a string that can be read in two ways: {how}"
            raise Misfit(int(columns.called[first]), what)
    known = frozenset(words)
    lengths = sorted({len(word) for word in words})

    def cut(value: Any) -> list[Any] | None:
        if not isinstance(value, str):
            return [value] if value is not None and not isinstance(value, list) else _items(value)
        pieces, begin, value = [], 0, value[::step]
        while begin < len(value):
            ends = (begin + length for length in lengths)
            end = next((end for end in ends if value[begin:end] in known), len(value))
            pieces.append(value[begin:end][::step])
            begin = end
        return pieces[::step]

    return cut
