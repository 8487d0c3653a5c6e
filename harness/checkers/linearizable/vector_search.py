"""Runs the search for several registers (`vector_kernel`): prepares its input, limits its memory,
and returns the results.

A search that runs out of memory starts again with more, up to the budget. It needs memory for its
table and the history only, however large the states are. An illegal verdict rests on a hash, so it
is confirmed with other random marks.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from reprise.harness.checkers.linearizable.calls import Calls, Column
from reprise.harness.checkers.linearizable.compiled import column
from reprise.harness.checkers.linearizable.encoding import marks
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.search_memory import (
    filled_column,
    open_steps,
    search_with_more_memory,
)
from reprise.harness.checkers.linearizable.vector_kernel import (
    ILLEGAL,
    LEGAL,
    NOW_PLACES,
    OUT_OF_ROOM,
    VectorAnswers,
    VectorTable,
    VectorWork,
    run,
)
from reprise.harness.checkers.linearizable.vectors import EncodedVectors, VectorSteps, encode


class VectorsFound(NamedTuple):
    """The results for each key: 1 valid, 0 invalid, -1 unknown; steps tried; number of ordered
    rows; and the order of valid keys.
    """

    valid: Column
    steps: Column
    explained: Column
    orders: list[Column]


def search_vectors(calls: Calls, budget: SearchLimits, *, confirmed: bool = True) -> VectorsFound:
    """Search every key of `calls`, which must be numbered densely; each may use the whole budget.

    Without `confirmed`, an illegal verdict may be due to a hash collision. This is enough for
    callers that only need orders.
    """
    encoded = encode(calls)
    keys = np.arange(encoded.keys)
    found = _search(encoded, encoded.steps, keys, budget)
    ended = found.ended.copy()
    orders = _orders(encoded, found)
    illegal = keys[ended == ILLEGAL]
    if len(illegal) and confirmed:
        count, pairs = len(encoded.rows), encoded.pairs
        other_marks = encoded.steps._replace(
            mark=marks(count, 5),
            other_mark=marks(count, 6),
            pair_mark=marks(pairs, 7),
            other_pair_mark=marks(pairs, 8),
        )
        confirmation = _search(encoded, other_marks, illegal, budget)
        ended[illegal] = confirmation.ended[illegal]
        orders |= _orders(encoded, confirmation)
    nothing = np.zeros(0, dtype=np.int64)
    return VectorsFound(
        valid=np.where(ended == LEGAL, 1, np.where(ended == ILLEGAL, 0, -1)),
        steps=found.steps,
        explained=found.length,
        orders=[orders.get(key, nothing) for key in keys.tolist()],
    )


def _orders(encoded: EncodedVectors, found: VectorAnswers) -> dict[int, Column]:
    """Return the ordered rows of each valid key."""
    begin = encoded.steps.order_begin
    return {
        key: encoded.rows[found.order[begin[key] : begin[key] + found.length[key]]]
        for key in np.flatnonzero(found.ended == LEGAL).tolist()
    }


def _search(
    encoded: EncodedVectors, steps: VectorSteps, which: Column, budget: SearchLimits
) -> VectorAnswers:
    """Search the keys `which`, and retry those that run out of memory with more."""
    native = VectorSteps(*(column(numbers) for numbers in steps))
    work = _initial_work(encoded)
    answers = VectorAnswers(
        ended=filled_column(encoded.keys, OUT_OF_ROOM),
        steps=filled_column(encoded.keys, 0),
        length=filled_column(encoded.keys, 0),
        order=filled_column(len(encoded.rows), 0),
    )
    definite = int(encoded.steps.begin[-1])

    def search(left: Column, capacity: int, slots: int) -> Column:
        table = VectorTable(
            filled_column(slots, 0),
            filled_column(slots, 0),
            filled_column(slots, 0),
            filled_column(capacity, 0),
        )
        run(native, work, table, answers, column(left), definite, budget.steps_max)
        out_of_room: Column = left[np.asarray(answers.ended, np.int64)[left] == OUT_OF_ROOM]
        return out_of_room

    search_with_more_memory(which, budget.remembered_max, search)
    return VectorAnswers(*(np.asarray(numbers, np.int64) for numbers in answers))


def _initial_work(encoded: EncodedVectors) -> VectorWork:
    """Return the state of a search before its first step."""
    steps, count = encoded.steps, len(encoded.rows)
    following, preceding = open_steps(steps.begin)
    return VectorWork(
        following=following,
        preceding=preceding,
        crash_taken=filled_column(count, 0),
        state=column(np.arange(max(encoded.registers, 1))),
        demand=column(np.bincount(steps.need, minlength=encoded.pairs)),
        producers=column(np.bincount(steps.put, minlength=encoded.pairs)),
        trail=filled_column(count, 0),
        over=filled_column(len(steps.put), 0),
        frame_length=filled_column(count + 2, 0),
        frame_last=filled_column(count + 2, 0),
        now=filled_column(NOW_PLACES, 0),
    )
