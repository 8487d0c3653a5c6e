"""Checks a part of a history of several registers without what came before it: `segments`, for
`vectors`.

At the start of the segment each register may have any value. A read of a value that was not written
inside shows what the register had (`with_initial_writes`). Where it is not certain that this was
the initial value (the value was written outside and inside, or two such values are read), the read
is ignored. Operations that were open at the start may or may not have taken effect, and their reads
are ignored. All this only removes constraints, so a segment without a linearization proves that the
whole history has none.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, CallKind, Calls, Column
from reprise.harness.checkers.linearizable.vectors import register_accesses

_FRONT = 2
"""Positions that the added write takes up."""


def segment(calls: Calls, cut: int) -> tuple[Column, Calls]:
    """Return the rows of the segment of one key that begins at position `cut`, and the segment with
    what still counts of them.
    """
    row, register, value, is_write = register_accesses(calls)
    pair = _pairs(register, value)
    in_segment = calls.returned >= cut
    uncertain = (calls.called < cut) | (calls.returned >= INFINITY)
    writes, reads = is_write == 1, in_segment[row] & (is_write == 0) & ~uncertain[row]
    from_outside = reads & ((value == NIL) | np.isin(pair, pair[writes & ~in_segment[row]]))
    register_of = np.unique(np.stack([register[from_outside], pair[from_outside]]), axis=1)[0]
    several = np.bincount(register_of, minlength=int(register.max(initial=0)) + 1) > 1
    ignored = from_outside & (several[register] | np.isin(pair, pair[writes & in_segment[row]]))
    counts = (in_segment[row] & writes) | (reads & ~ignored)
    rows = np.unique(row[counts])
    sizes = 3 * np.bincount(row[counts], minlength=len(calls))[rows]
    kept = calls.select(rows)
    return rows, msgspec.structs.replace(
        kept,
        returned=np.where(uncertain[rows], INFINITY, kept.returned),
        kind=np.full(len(rows), CallKind.TXN_MANY, dtype=np.int64),
        begin=np.concatenate([[0], np.cumsum(sizes)]),
        items=np.stack([is_write, register, value], axis=1)[counts].reshape(-1),
    )


def with_initial_writes(calls: Calls) -> Calls:
    """Return a segment with a first write of all values that it reads and does not write."""
    row, register, value, is_write = register_accesses(calls)
    pair = _pairs(register, value)
    before = (is_write == 0) & ~np.isin(pair, pair[is_write == 1])
    initial_writes = np.unique(np.stack([np.ones_like(row), register, value])[:, before], axis=1)
    fixed = {
        "called": 0,
        "returned": 1,
        "key": 0,
        "kind": CallKind.TXN_MANY,
        "value": 0,
        "value_to": 0,
    }
    later = msgspec.structs.replace(
        calls,
        called=calls.called + _FRONT,
        returned=np.where(calls.returned < INFINITY, calls.returned + _FRONT, INFINITY),
    )
    return Calls(
        **{name: np.append(number, getattr(later, name)) for name, number in fixed.items()},
        begin=np.append(0, calls.begin + initial_writes.size),
        items=np.append(initial_writes.T.reshape(-1), calls.items),
    )


def with_needed_writes(calls: Calls, kept: Column) -> Column:
    """Return `kept` and every row that wrote what one of them read, and so on."""
    row, register, value, is_write = register_accesses(calls)
    pair = _pairs(register, value)
    needed = np.zeros(len(calls), dtype=np.bool_)
    needed[kept] = True
    size = -1
    while size != needed.sum():
        size = int(needed.sum())
        read_pairs = pair[needed[row] & (is_write == 0)]
        needed[row[(is_write == 1) & np.isin(pair, read_pairs)]] = True
    return np.flatnonzero(needed)


def reads_of_unwritten_values(calls: Calls) -> Column:
    """Return the rows that read a value which was never written and is not initial."""
    row, register, value, is_write = register_accesses(calls)
    pair = _pairs(register, value)
    known = calls.returned[row] < INFINITY
    unwritten_reads = known & (is_write == 0) & (value != NIL) & ~np.isin(pair, pair[is_write == 1])
    return np.unique(row[unwritten_reads])


def _pairs(register: Column, value: Column) -> Column:
    """Return one number for each register with its value."""
    numbers: Column = register * (int(value.max(initial=0)) + 1) + value
    return numbers
