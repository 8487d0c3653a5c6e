"""Finds out whether a counterexample saw a value whose write was recorded as failed.

Such a write is not part of the counterexample, because it is taken never to have happened. But it
is the cause: the system applied what it refused, or the client took an unknown outcome for a
failure.
"""

from collections.abc import Sequence
from functools import cached_property
from typing import Any, Final

import numpy as np
from msgspec.structs import replace

from reprise.harness.check.encoding import EncodedCalls, calls_of
from reprise.harness.check.operations import Specs
from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, CallKind, Calls, Column
from reprise.harness.checkers.linearizable.vectors import register_accesses
from reprise.harness.history.columns import FAIL, INFO, Columns, Misfit
from reprise.harness.history.text import as_data

_MANY: Final = (CallKind.READ_MANY, CallKind.WRITE_MANY, CallKind.TXN_MANY)
_WRITING: Final = (CallKind.WRITE, CallKind.APPEND, CallKind.ADD, CallKind.INSERT)
_SEEING: Final = (CallKind.READ, CallKind.CAS, CallKind.REMOVE)


class FailedWrites:
    """The failed writes of a history; `specs` and `initial` are those of `calls_of`."""

    def __init__(self, columns: Columns, specs: Specs, initial: Any = None) -> None:
        self._columns = columns
        self._specs = specs
        self._initial = initial

    @cached_property
    def _encoded(self) -> EncodedCalls | None:
        """All operations, the failed ones as if their outcome were unknown."""
        failed = self._columns.type == FAIL
        is_counter = any(spec.effect and spec.effect.amount for spec in self._specs.values())
        if is_counter or not failed.any():
            return None
        kinds = np.where(failed, INFO, self._columns.type).astype(np.int8)
        columns = replace(self._columns, type=kinds)
        try:
            return calls_of(columns, self._specs, initial=self._initial)
        except Misfit:  # nobody has looked at the values of failed operations so far
            return None

    def named_in(self, found: dict[str, Any], rows: Sequence[int]) -> dict[str, Any]:
        """Return the finding for `rows`, with a failed write whose value one of them saw."""
        seen = rows and self._encoded and _seen(self._columns, self._encoded, rows)
        if not seen:
            return found
        read, write = (as_data(self._columns, row) for row in seen)
        message = (
            f"{read['words']} of process {read['process']} saw the value of {write['words']} of "
            f"process {write['process']}, which was recorded as failed at event {write['returned']}"
        )
        return found | {
            "what": f"{found['what']}\n{message}",
            "summary": message,
            "failed_write": write,
        }


def _seen(columns: Columns, encoded: EncodedCalls, rows: Sequence[int]) -> tuple[int, int] | None:
    """Return one of `rows` and a failed write whose value it saw, if there are such.

    No other write of the value may explain the read: there is none, or a register has had
    the value only before the failed write was tried.
    """
    calls, origin = encoded.calls, encoded.rows
    call, register, value, is_write = _accesses(calls)
    row = origin[call]
    failed = columns.type[row] == FAIL
    of_key = columns.key[row] == columns.key[rows[0]]
    writes = np.flatnonzero(of_key & (is_write == 1))
    reads = np.isin(row, rows) & (is_write == 0) & ~failed & (columns.returned[row] < INFINITY)
    reads &= (value != NIL) & np.isin(value, value[writes[failed[writes]]])
    for read in np.flatnonzero(reads).tolist():
        same = writes[(value[writes] == value[read]) & (register[writes] == register[read])]
        same = same[columns.called[row[same]] < columns.returned[row[read]]]
        if not failed[same].any():
            continue
        last, others = same[failed[same]][-1], row[same[~failed[same]]]
        if not len(others) or (
            calls.kind[call[last]] == CallKind.WRITE
            and calls.kind[call[read]] != CallKind.READ_LIST
            and columns.returned[others].max() < columns.called[row[last]]
        ):
            return int(row[read]), int(row[last])
    return None


def _accesses(calls: Calls) -> tuple[Column, Column, Column, Column]:
    """Return call, register, value, and whether it is written, of all that is written or seen."""
    if np.isin(calls.kind, _MANY).any():
        return register_accesses(calls)
    writes = np.flatnonzero(np.isin(calls.kind, (*_WRITING, CallKind.CAS)))
    reads = np.flatnonzero(np.isin(calls.kind, _SEEING))
    written = np.where(calls.kind == CallKind.CAS, calls.value_to, calls.value)
    call = np.concatenate([writes, reads, np.repeat(np.arange(len(calls)), calls.sizes())])
    value = np.concatenate([written[writes], calls.value[reads], calls.items])
    return call, np.zeros_like(call), value, (np.arange(len(call)) < len(writes)).astype(np.int64)
