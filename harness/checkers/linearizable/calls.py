"""The input format of all linearizability checks: operations as columns of numbers.

A row is an operation that returned, or one with unknown outcome (a crashed operation, `returned` is
`INFINITY`). Failed operations have no row. Positions are event numbers in the history: unique and
not negative; rows are sorted by their calls. Keys and values are dense codes from zero. Value `NIL`
is the initial value of a key, or the result "empty" of a queue or stack.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Any

import msgspec
import numpy as np
import numpy.typing as npt

Column = npt.NDArray[np.int64]
Flags = npt.NDArray[np.bool_]

NIL = 0
"""Code of the missing value."""

ANYONE = -2
"""The owner in a crashed operation on a reentrant lock whose client is not known."""

INFINITY = 1 << 62
"""Return position of an operation that never returned."""


class CallKind(IntEnum):
    """The type of an operation; each model supports some of them."""

    READ = 0
    """Return `value`."""
    WRITE = 1
    """Write `value`; in a key-value store the new state is a list with this one value."""
    CAS = 2
    """Find `value` and write `value_to`."""
    APPEND = 3
    """Append `value` to a list."""
    READ_LIST = 4
    """Return the whole list or set, which is in `items`."""
    ADD = 5
    """Add element `value` to a set, or the amount `value` (a number, not a code) to a counter."""
    INSERT = 6
    """Insert `value` into a queue or push it on a stack."""
    REMOVE = 7
    """Remove `value` from a queue or stack; `NIL` if it was empty."""
    ACQUIRE = 8
    """Acquire a lock for owner `value`. If all owners are `NIL`, any process may release
    the lock.
    """
    RELEASE = 9
    """Release a lock that owner `value` holds."""
    READ_MANY = 10
    """Read registers: `items` has register, value, register, value ..."""
    WRITE_MANY = 11
    """Write registers, with `items` as in READ_MANY."""
    CAS_REFUSED = 12
    """Find a value other than `value`."""
    TXN_MANY = 13
    """Read and write registers in sequence: `items` has 0 or 1 (read, write), register, value, 0
    or 1, ..."""


def _empty() -> Column:
    return np.zeros(0, dtype=np.int64)


class Calls(msgspec.Struct, frozen=True, kw_only=True):
    """Operations as described in the module. The items of row i are ``items[begin[i]:begin[i +
    1]]``; both columns may be empty.
    """

    called: Column
    returned: Column
    key: Column
    kind: Column
    value: Column
    value_to: Column
    begin: Column = msgspec.field(default_factory=_empty)
    items: Column = msgspec.field(default_factory=_empty)

    def __len__(self) -> int:
        return len(self.called)

    @property
    def keys(self) -> int:
        """The number of keys: one more than the largest code."""
        return int(self.key.max()) + 1 if len(self.key) else 0

    def sizes(self) -> Column:
        """Return the number of items of each row."""
        return np.diff(self.begin) if len(self.begin) else np.zeros(len(self), dtype=np.int64)

    def items_of(self, row: int) -> tuple[int, ...]:
        if not len(self.begin):
            return ()
        return tuple(self.items[self.begin[row] : self.begin[row + 1]].tolist())

    def select(self, rows: Column) -> Calls:
        """Return only `rows`, in the given order."""
        columns: dict[str, Any] = {
            name: getattr(self, name)[rows]
            for name in ("called", "returned", "key", "kind", "value", "value_to")
        }
        if not len(self.begin):
            return Calls(**columns)
        sizes = self.sizes()[rows]
        begin = np.concatenate([[0], np.cumsum(sizes)])
        offsets = np.arange(begin[-1]) - np.repeat(begin[:-1], sizes)
        items = self.items[np.repeat(self.begin[rows], sizes) + offsets]
        return Calls(**columns, begin=begin, items=items)


class MonitorResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a monitor: for each key whether the monitor applies and, if so, whether the key
    is linearizable.

    `window` is a counterexample for the first invalid key: a few rows that have no linearization.
    """

    applies: Flags
    valid: Flags
    window: tuple[int, ...] = ()
