"""Locks that their holder may take again: the lock is free after as many releases as acquires.

The model is that of Jepsen's tests of Hazelcast (``ReentrantMutex``). The `value` of a row is its
owner, and the `value_to` of an acquire the number of holds that an owner may have; 0 means any.

As long as each owner does one thing after the other and knows the outcomes, its number of holds is
known at every operation. Then only the first acquire and the last release of each time that it has
the lock matter, and these are the history of a plain lock.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    ANYONE,
    INFINITY,
    CallKind,
    Calls,
    Column,
    Flags,
)

REENTRANT = "reentrant-mutex"


class Holds(msgspec.Struct, frozen=True):
    """For each row: whether it is `inner`, so that its owner has the lock before and after it, and
    its `turn`, the row at which its owner last began with no holds. `inner` counts only if
    `certain`.
    """

    inner: Flags
    turn: Column
    certain: bool


def holds_of(calls: Calls) -> Holds:
    """Count the holds of each owner."""
    inner, turn = np.zeros(len(calls), np.bool_), np.zeros(len(calls), np.int64)
    owners: dict[tuple[int, int], tuple[int, int, int]] = {}
    """Key and owner -> holds, turn, and since when these are known."""
    certain = not (calls.value == ANYONE).any()
    columns = (calls.key, calls.value, calls.kind, calls.value_to, calls.called, calls.returned)
    for row, (key, owner, kind, limit, called, returned) in enumerate(
        zip(*(column.tolist() for column in columns), strict=True)
    ):
        held, began, known = owners.get((key, owner), (0, row, -1))
        sure = known < called
        certain &= sure
        turn[row] = began = row if sure and not held else began
        acquires = kind == CallKind.ACQUIRE
        inner[row] = 0 < held < (limit or INFINITY) if acquires else held > 1
        held = held + 1 if acquires else max(0, held - 1)
        owners[key, owner] = held, began, returned if sure else INFINITY
    return Holds(inner, turn, certain)
