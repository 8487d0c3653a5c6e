"""A monitor for registers with unique values, based on zones (Gibbons & Korach 1997): O(n log n)
for all keys at once.

A *block* is everything that happens to one written value, including compare-and-sets: the write,
its readers, the compare-and-set that found it, its readers, and so on. The initial value of a key
is the root of a block that was written before everything. If values are unique, a block is
contiguous in every linearization, with a forced order of stages (write, readers, compare-and-set,
readers ...). Its *zone* lies between the first return and the last call in it: *forward* if the
return comes first, otherwise *backward*. A key is linearizable iff

1. every value that was read was written, each was found by at most one compare-and-set, and in no
   block does an operation return before one of an earlier stage was called;
2. no two forward zones overlap;
3. no backward zone lies strictly inside a forward one.

A crashed write counts if an operation that counts found its value; otherwise it never happened. The
counterexample of an invalid key is small: the first and last operations of two zones, at most six
(plus the links of their chains). Keys in which two operations write the same value, or one writes
the initial value, are not supported.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    CallKind,
    Calls,
    Column,
    Flags,
    MonitorResult,
)
from reprise.harness.checkers.linearizable.forced_order import (
    horizon,
    inversions,
    no_keys,
    number_values,
    on_one_line,
)

_NO_ROW = -1


class _Blocks(msgspec.Struct):
    """The rows that count, sorted into blocks. `rows` has the row numbers; the columns after it
    belong to these rows.
    """

    applies: Flags
    rows: Column
    key: Column
    called: Column
    returned: Column
    seen: Column
    """Code of the value that a row found; `written` is the one it wrote. `_NO_ROW` if none."""
    written: Column
    root: Column
    """Code of the first value of the block of a row."""
    stage: Column
    broken: list[tuple[int, ...]]
    """Rows that violate the first condition."""
    key_of: Column
    """Root -> key."""
    first_return: Column
    """Root -> position; `last_call` likewise. `present` marks the blocks that have rows."""
    last_call: Column
    present: Flags
    end: int


class _Values(msgspec.Struct):
    """What rows find and write, as dense codes; `_NO_ROW` for nothing."""

    seen: Column
    written: Column
    codes: int


def judge_zones(calls: Calls) -> MonitorResult:
    """Check every key of a register history to which zones apply."""
    blocks = _blocks(calls)
    valid = ~no_keys(calls.keys)
    windows = [rows for rows in blocks.broken if rows]
    for rows in blocks.broken:
        valid[calls.key[list(rows)]] = False
    roots, pairs = _zone_conflicts(blocks)
    valid[blocks.key_of[roots]] = False
    if not windows and len(pairs):
        windows = [_defining_rows(blocks, pairs[0])]
    valid &= blocks.applies
    window = _with_readers_of_crashed(calls, blocks, windows[0]) if windows else ()
    return MonitorResult(applies=blocks.applies, valid=valid, window=window)


def order_by_zones(calls: Calls) -> Column:
    """Return rows in an order that explains every key that `judge_zones` finds valid.

    Zones are placed at their left end. Only a backward zone whose left end lies in a forward zone
    comes directly after that zone.
    """
    blocks = _blocks(calls)
    roots, left, right, forward = _zones(blocks)
    position = 2 * left
    forward_left, forward_right = left[forward], right[forward]
    by_left = np.argsort(forward_left)
    forward_left, forward_right = forward_left[by_left], forward_right[by_left]
    inside = np.searchsorted(forward_left, left) - 1
    moved = ~forward & (inside >= 0)
    if len(forward_left):
        moved &= forward_right[inside] > left
        position[moved] = 2 * forward_right[inside[moved]] + 1
    root_position = np.zeros(len(blocks.present), dtype=np.int64)
    root_position[roots] = position
    order = np.lexsort((blocks.called, blocks.stage, blocks.root, root_position[blocks.root]))
    return blocks.rows[order]


def _values(calls: Calls) -> tuple[_Values, Flags]:
    """Return what rows find and write, and the keys whose written values are unique."""
    kind, key = calls.kind, calls.key
    cas = kind == CallKind.CAS
    same = cas & (calls.value == calls.value_to)
    changes = cas & ~same
    if changes.any():
        (code, code_to), codes = number_values(key, calls.value, calls.value_to)
        written = np.where(kind == CallKind.WRITE, code, np.where(changes, code_to, _NO_ROW))
    else:
        (code,), codes = number_values(key, calls.value)
        written = np.where(kind == CallKind.WRITE, code, _NO_ROW)
    seen = np.where(kind == CallKind.WRITE, _NO_ROW, code)
    writers = np.bincount(written + 1, minlength=codes + 1)[1:]
    keys = calls.keys
    writers[:keys] = np.where(writers[:keys] > 0, 2, 0)
    ambiguous = no_keys(keys)
    if writers.max(initial=0) > 1:
        ambiguous[key[(writers[written] > 1) & (written >= 0)]] = True
    return _Values(seen=seen, written=written, codes=codes), ~ambiguous


def _counted_rows(calls: Calls, values: _Values, applies: Flags, writer: Column) -> Flags:
    """Return which rows count: those that returned, and crashed ones whose value was found by a row
    that counts.
    """
    counts = calls.returned < INFINITY
    if not applies.all():
        counts &= applies[calls.key]
    seen, written = values.seen, values.written
    crashed = np.flatnonzero((calls.returned == INFINITY) & (written >= 0) & applies[calls.key])
    if not len(crashed):
        return counts
    wanted = np.zeros(values.codes, dtype=np.bool_)
    wanted[seen[counts & (seen >= 0)]] = True
    rows = crashed[wanted[written[crashed]]]
    while len(rows):
        counts[rows] = True
        found = seen[rows]
        rows = writer[found[found >= 0]]
        rows = rows[rows >= 0]
        rows = rows[~counts[rows]]
    return counts


def _blocks(calls: Calls) -> _Blocks:
    """Sort the rows that count into blocks, and check the first condition."""
    values, applies = _values(calls)
    keys = calls.keys
    writer = np.full(values.codes, _NO_ROW, dtype=np.int64)
    writes = np.flatnonzero(values.written >= 0)
    writer[values.written[writes]] = writes
    counts = _counted_rows(calls, values, applies, writer)
    rows = np.flatnonzero(counts)
    seen, written = values.seen[rows], values.written[rows]
    key, called = calls.key[rows], calls.called[rows]
    end = horizon(calls)
    returned = np.minimum(calls.returned[rows], end)
    current = np.where(written >= 0, written, seen)
    broken: list[tuple[int, ...]] = []
    absent = (seen >= keys) & (writer[seen] < 0)
    broken += [(row,) for row in rows[absent].tolist()]
    links = (seen >= 0) & (written >= 0)
    if links.any():
        root, stage = _chains(
            codes=values.codes,
            rows=rows,
            seen=seen,
            written=written,
            current=current,
            broken=broken,
        )
        pairs = inversions(root, stage, called, returned)
        broken += [(first, second) for first, second in rows[pairs].tolist()]
    else:
        root, stage = current, (written < 0).astype(np.int64)
        reads = (seen >= keys) & ~absent
        early = reads & (returned < calls.called[writer[current]])
        broken += list(zip(writer[current[early]].tolist(), rows[early].tolist(), strict=True))
    first_return = np.full(values.codes, end + 1, dtype=np.int64)
    last_call = np.full(values.codes, -1, dtype=np.int64)
    np.minimum.at(first_return, root, returned)
    last_call[root] = called
    present = last_call >= 0
    first_return[:keys] = -1
    key_of = np.zeros(values.codes, dtype=np.int64)
    key_of[root] = key
    return _Blocks(
        applies=applies,
        rows=rows,
        key=key,
        called=called,
        returned=returned,
        seen=seen,
        written=written,
        root=root,
        stage=stage,
        broken=broken,
        key_of=key_of,
        first_return=first_return,
        last_call=last_call,
        present=present,
        end=end,
    )


def _chains(
    *,
    codes: int,
    rows: Column,
    seen: Column,
    written: Column,
    current: Column,
    broken: list[tuple[int, ...]],
) -> tuple[Column, Column]:
    """Return the root and the stage of each row if compare-and-sets link values; add contradictions
    to `broken`.
    """
    links = np.flatnonzero((seen >= 0) & (written >= 0))
    before = np.arange(codes)
    before[written[links]] = seen[links]
    depth = (before != np.arange(codes)).astype(np.int64)
    for _ in range(codes.bit_length() + 1):
        further = depth[before]
        if not further.any():
            break
        depth = depth + further
        before = before[before]
    cyclic = depth[before] > 0
    in_cycle = links[cyclic[written[links]]]
    broken += [(row,) for row in rows[in_cycle].tolist()]
    depth[cyclic] = 0
    by_found_value = np.argsort(seen[links], kind="stable")
    repeated = np.flatnonzero(np.diff(seen[links[by_found_value]]) == 0)
    firsts, seconds = (
        rows[links[by_found_value[repeated]]],
        rows[links[by_found_value[repeated + 1]]],
    )
    broken += list(zip(firsts.tolist(), seconds.tolist(), strict=True))
    return before[current], 2 * depth[current] + (written < 0)


def _zones(blocks: _Blocks) -> tuple[Column, Column, Column, Flags]:
    """Return the roots, the ends of their zones on the line of all keys, and which zones are
    forward.
    """
    roots = np.flatnonzero(blocks.present)
    first, last = blocks.first_return[roots], blocks.last_call[roots]
    key = blocks.key_of[roots]
    left = on_one_line(np.minimum(first, last), key, blocks.end)
    right = on_one_line(np.maximum(first, last), key, blocks.end)
    return roots, left, right, first < last


def _zone_conflicts(blocks: _Blocks) -> tuple[Column, Column]:
    """Return the roots whose zones violate the second or third condition, and these pairs
    of roots.
    """
    roots, left, right, forward = _zones(blocks)
    forward_zones = np.flatnonzero(forward)
    forward_zones = forward_zones[np.argsort(left[forward_zones])]
    begins, finishes = left[forward_zones], right[forward_zones]
    clash = np.flatnonzero(begins[1:] < finishes[:-1])
    overlap = np.stack([forward_zones[clash], forward_zones[clash + 1]], axis=1)
    backward = np.flatnonzero(~forward)
    enclosing = np.searchsorted(begins, left[backward]) - 1
    has_enclosing = enclosing >= 0
    backward, enclosing = backward[has_enclosing], enclosing[has_enclosing]
    inside = right[backward] < finishes[enclosing]
    enclosed = np.stack([forward_zones[enclosing[inside]], backward[inside]], axis=1)
    pairs = roots[np.concatenate([overlap, enclosed])]
    return pairs[:, 0], pairs


def _with_readers_of_crashed(
    calls: Calls, blocks: _Blocks, window: tuple[int, ...]
) -> tuple[int, ...]:
    """Return a window with rows that found the values of its crashed writes; without them it would
    prove nothing.
    """
    shown = list(window)
    for row in shown:
        index = int(np.searchsorted(blocks.rows, row))
        if calls.returned[row] == INFINITY:
            readers = np.flatnonzero(blocks.seen == blocks.written[index])
            definite = readers[blocks.returned[readers] < blocks.end]
            witness = int(blocks.rows[(definite if len(definite) else readers)[0]])
            if witness not in shown:
                shown.append(witness)
    return tuple(sorted(shown))


def _defining_rows(blocks: _Blocks, pair: Column) -> tuple[int, ...]:
    """Return the rows that define two zones: first return, last call, and the links between them
    and the root.
    """
    chosen: set[int] = set()
    for root in pair.tolist():
        members = np.flatnonzero(blocks.root == root)
        ends = [
            int(members[np.argmin(blocks.returned[members])]),
            int(members[np.argmax(blocks.called[members])]),
        ]
        deepest = max(int(blocks.stage[row]) for row in ends)
        stage = blocks.stage[members]
        links = members[(stage % 2 == 0) & (stage <= deepest)]
        chosen |= {int(blocks.rows[row]) for row in [*ends, *links.tolist()]}
    return tuple(sorted(chosen))
