"""Operations of queues and stacks paired by value, for their monitors.

A value is inserted once and removed at most once; both operations are in one line of `Values`. The
pairing narrows the times: an insertion has taken effect when its value was removed, and a removal
cannot take effect before the insertion was called. A value that stays gets a removal after
everything. A crashed insertion counts if its value was removed. A crashed removal may have removed
any value that stayed: the earliest ones are tried with the values that were inserted first. So a
key with both can be valid, but an invalid result is not certain and the monitor does not apply.
"""

import msgspec
import numpy as np

from harness.checkers.linearizable.calls import INFINITY, NIL, Calls, Column, Flags, Kind
from harness.checkers.linearizable.forced_order import (
    horizon,
    no_keys,
    number_values,
    on_one_line,
    uncovered,
)

_NO_ROW = -1


class Values(msgspec.Struct, frozen=True, kw_only=True):
    """One line per value, with positions of all keys on one line (`forced_order.on_one_line`).

    `uncertain` marks keys in which a crashed removal may have removed a value that stayed.
    """

    applies: Flags
    uncertain: Flags
    broken: tuple[tuple[int, ...], ...]
    """Rows that contradict every kind of container."""
    key: Column
    insertion: Column
    removal: Column
    """Rows; `_NO_ROW` if the value stayed."""
    insert_called: Column
    insert_returned: Column
    remove_called: Column
    remove_returned: Column
    empty: Column
    """Rows of the removals that found the container empty."""
    empty_called: Column
    empty_returned: Column

    def rows_of(self, lines: Column) -> tuple[int, ...]:
        """Return the rows of some values, sorted."""
        rows = np.concatenate([self.insertion[lines], self.removal[lines]])
        return tuple(np.unique(rows[rows >= 0]).tolist())


def pair_operations(calls: Calls) -> Values:
    """Pair the operations of every key."""
    inserting = calls.kind == Kind.INSERT
    definite = calls.returned < INFINITY
    (code,), codes = number_values(calls.key, calls.value)
    times = np.bincount(code[inserting], minlength=codes)
    times[: calls.keys] *= 2
    applies = ~no_keys(calls.keys)
    applies[calls.key[inserting & (times[code] > 1)]] = False

    removals = np.flatnonzero(~inserting & definite & (calls.value != NIL) & applies[calls.key])
    insertions = np.flatnonzero(inserting & applies[calls.key])
    insertion = np.full(codes, _NO_ROW, dtype=np.int64)
    insertion[code[insertions]] = insertions
    removal = np.full(codes, _NO_ROW, dtype=np.int64)
    removal[code[removals]] = removals
    broken = _contradictions(calls, removals, insertion[code[removals]], removal[code[removals]])

    counts = definite[insertions] | (removal[code[insertions]] >= 0)
    lines = code[insertions[counts]]
    first, second = insertion[lines], removal[lines]
    stays = second < 0
    key = calls.key[first]
    end = horizon(calls)
    removed = np.where(stays, end + 1, np.minimum(calls.returned[second], end))
    taken = np.where(stays, end, calls.called[second])
    uncertain = no_keys(calls.keys)
    uncertain[key[stays]] = True
    has_crashed_removal = no_keys(calls.keys)
    crashed = ~inserting & ~definite
    has_crashed_removal[calls.key[crashed]] = True
    for one in np.flatnonzero(uncertain & has_crashed_removal):
        called = np.sort(calls.called[crashed & (calls.key == one)])
        staying = np.flatnonzero(stays & (key == one))
        oldest = staying[np.argsort(calls.returned[first[staying]])][: len(called)]
        taken[oldest] = called[: len(oldest)]
    empty = np.flatnonzero(~inserting & definite & (calls.value == NIL) & applies[calls.key])
    return Values(
        applies=applies,
        uncertain=uncertain & has_crashed_removal,
        broken=tuple(broken),
        key=key,
        insertion=first,
        removal=second,
        insert_called=on_one_line(calls.called[first], key, end),
        insert_returned=on_one_line(np.minimum(calls.returned[first], removed), key, end),
        remove_called=on_one_line(np.maximum(taken, calls.called[first]), key, end),
        remove_returned=on_one_line(removed, key, end),
        empty=empty,
        empty_called=on_one_line(calls.called[empty], calls.key[empty], end),
        empty_returned=on_one_line(calls.returned[empty], calls.key[empty], end),
    )


def _contradictions(
    calls: Calls, removals: Column, inserted: Column, removed: Column
) -> list[tuple[int, ...]]:
    """Return the rows of values that were removed twice, never inserted, or inserted too late."""
    removed_twice = removed != removals
    never_inserted = inserted < 0
    late = ~never_inserted & (calls.returned[removals] < calls.called[inserted])
    broken: list[tuple[int, ...]] = [(row,) for row in removals[never_inserted].tolist()]
    broken += list(
        zip(removals[removed_twice].tolist(), removed[removed_twice].tolist(), strict=True)
    )
    broken += list(zip(inserted[late].tolist(), removals[late].tolist(), strict=True))
    return [tuple(sorted(rows)) for rows in broken]


def can_be_empty(values: Values) -> Flags:
    """Return for each removal that found the container empty whether it can have been
    empty then.
    """
    held = np.flatnonzero(values.insert_returned < values.remove_called)
    held = held[np.argsort(values.insert_returned[held])]
    return uncovered(
        values.insert_returned[held],
        values.remove_called[held],
        values.empty_called,
        values.empty_returned,
    )


def covering(values: Values, begin: int, finish: int) -> Column:
    """Return a few values of which at least one was inside at any time from `begin` to `finish`."""
    left, right = values.insert_returned, values.remove_called
    chosen: list[int] = []
    point = begin
    while point <= finish:
        inside = np.flatnonzero((left <= point) & (right > point))
        furthest = int(inside[np.argmax(right[inside])])
        chosen.append(furthest)
        point = int(right[furthest])
    return np.array(chosen, dtype=np.int64)
