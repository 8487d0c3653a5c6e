"""Operations of queues and stacks paired by value, for their monitors.

A value is inserted once and removed at most once; both operations are in one line of `Values`. The
pairing narrows the times: an insertion has taken effect when its value was removed, and a removal
cannot take effect before the insertion was called. A value that stays gets a removal after
everything. A value is certainly inside from the return of its insertion to the call of its removal.

A crashed insertion counts only if its value was removed: an order stays valid without a value that
no operation returned, and without the crashed removal that took it. A crashed removal may have
taken any one value that stayed. `with_crashed_removals` tries one such pairing.
`with_shared_removal` allows more than all of them, so each violation that it leaves is certain.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    NIL,
    CallKind,
    Calls,
    Column,
    Flags,
)
from reprise.harness.checkers.linearizable.forced_order import (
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
    """Pair the operations of every key; the earliest crashed removals take the oldest values."""
    inserting = calls.kind == CallKind.INSERT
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
    has_crashed_removal[calls.key[~inserting & ~definite]] = True
    empty = np.flatnonzero(~inserting & definite & (calls.value == NIL) & applies[calls.key])
    values = Values(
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
    return with_crashed_removals(calls, values, values.insert_returned)


def crashed_removals(calls: Calls) -> Flags:
    """Return for each row whether it is a removal with an unknown outcome."""
    crashed: Flags = (calls.kind == CallKind.REMOVE) & (calls.returned == INFINITY)
    return crashed


def staying_insertions(calls: Calls) -> Flags:
    """Return for each row of one key whether it certainly inserted a value that none returned."""
    definite = calls.returned < INFINITY
    removed = calls.value[definite & (calls.kind == CallKind.REMOVE)]
    staying: Flags = definite & (calls.kind == CallKind.INSERT) & ~np.isin(calls.value, removed)
    return staying


def with_crashed_removals(calls: Calls, values: Values, rank: Column) -> Values:
    """Let the crashed removals, earliest first, take the values that stayed, lowest rank first."""
    lines = np.flatnonzero(values.removal == _NO_ROW)
    lines = lines[np.lexsort((rank[lines], values.key[lines]))]
    key = values.key[lines]
    return _taken(calls, values, lines, np.arange(len(lines)) - np.searchsorted(key, key))


def with_shared_removal(calls: Calls, values: Values) -> Values:
    """Give every value that stayed its own copy of the earliest crashed removal of its key."""
    lines = np.flatnonzero(values.removal == _NO_ROW)
    return _taken(calls, values, lines, np.zeros_like(lines))


def _taken(calls: Calls, values: Values, lines: Column, number: Column) -> Values:
    """Let the crashed removal with this `number` in its key take each line, if there is one."""
    crashed = np.flatnonzero(crashed_removals(calls))
    crashed = crashed[np.argsort(calls.key[crashed], kind="stable")]
    key, end = values.key[lines], horizon(calls)
    place = np.searchsorted(calls.key[crashed], key) + number
    exists = place < np.searchsorted(calls.key[crashed], key, side="right")
    called = np.full(len(lines), end, dtype=np.int64)
    called[exists] = calls.called[crashed[place[exists]]]
    remove_called = values.remove_called.copy()
    remove_called[lines] = np.maximum(on_one_line(called, key, end), values.insert_called[lines])
    return msgspec.structs.replace(values, remove_called=remove_called)


def with_older_values(calls: Calls, values: Values, window: tuple[int, ...]) -> tuple[int, ...]:
    """Add why no crashed removal took the values of `window` that stayed: the older values that
    stayed too, and the crashed removals that these use up.
    """
    stays = values.removal == _NO_ROW
    shown = np.flatnonzero(stays & np.isin(values.insertion, window))
    if not len(shown):
        return window
    key, newest = values.key[shown[0]], values.insert_returned[shown].max()
    older = values.insertion[stays & (values.key == key) & (values.insert_returned < newest)]
    crashed = np.flatnonzero(crashed_removals(calls) & (calls.key == key))[: len(older)]
    return tuple(sorted({*window, *older.tolist(), *crashed.tolist()}))


def mark_broken(calls: Calls, values: Values, valid: Flags) -> tuple[int, ...]:
    """Mark the keys of `values.broken` as invalid, and return one counterexample, if any."""
    valid[calls.key[[rows[0] for rows in values.broken]]] = False
    return values.broken[0] if values.broken else ()


def mark_not_empty(calls: Calls, values: Values, valid: Flags) -> tuple[int, ...]:
    """Mark keys that were wrongly found empty as invalid, and return one counterexample, if any."""
    wrong = np.flatnonzero(~can_be_empty(values))
    if not len(wrong):
        return ()
    valid[calls.key[values.empty[wrong]]] = False
    begin, finish = values.empty_called[wrong[0]], values.empty_returned[wrong[0]]
    inside = values.rows_of(covering(values, int(begin), int(finish)))
    return tuple(sorted([*inside, int(values.empty[wrong[0]])]))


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
    return covering_intervals(values.insert_returned, values.remove_called, begin, finish)


def covering_intervals(left: Column, right: Column, begin: int, finish: int) -> Column:
    """Return the fewest intervals from `left` to `right` that cover `begin` to `finish`."""
    # Of those that reach the finish the first is best: `with_older_values` adds least to it.
    right = np.minimum(right, finish + 1)
    chosen: list[int] = []
    point = begin
    while point <= finish:
        inside = np.flatnonzero((left <= point) & (right > point))
        furthest = int(inside[np.argmax(right[inside])])
        chosen.append(furthest)
        point = int(right[furthest])
    return np.array(chosen, dtype=np.int64)
