"""Runs the compiled search (`search_kernel`): prepares its input, sets memory and step limits, and
returns columns.

A search that runs out of memory starts again with more. One that takes many steps is probably stuck
after a bad early choice, so searches with different preferences take turns, each starting from the
beginning. The budget of a key covers all turns.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import INFINITY, Column
from reprise.harness.checkers.linearizable.compiled import column
from reprise.harness.checkers.linearizable.encoding import NOTHING, Encoded, EncodedSteps, marks
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.search_kernel import (
    FREE,
    GAIN,
    NOW_PLACES,
    OUT_OF_ROOM,
    OUT_OF_STEPS,
    PREFERENCE,
    TRIED_MOST,
    ConfigurationTable,
    SearchAnswers,
    SearchWork,
    run,
)
from reprise.harness.checkers.linearizable.search_memory import (
    filled_column,
    open_steps,
    search_with_more_memory,
)

_FITTING_FIRST, _RETURNING_FIRST = INFINITY >> 1, 0
"""Added to the rank of a step that fits any state. A large value prefers steps that need the
current state, zero prefers the step that returns first. Neither is best for every history, so
they take turns."""

_OPEN_MANY = 16
"""If on average at least so many operations are open at a time, the first turn prefers steps
that need the current state."""

_TURN_STEPS_MIN = 30_000
_TURN_STEPS_PER_STEP = 12
_TURN_FACTOR = 4
"""Step limit of the first turn of each preference: a minimum, and a part for each definite step
of the history. Each further turn has a limit that is larger by the factor."""


class Searched(msgspec.Struct, frozen=True, kw_only=True):
    """The results as columns, see `SearchAnswers`."""

    ended: Column
    steps: Column
    length: Column
    stuck: Column
    order: Column


def search_keys(
    encoded: Encoded,
    budget: SearchLimits,
    which: Sequence[int],
    series: int = 0,
    *,
    gain: int = 0,
    steps_most: int = INFINITY,
) -> Searched:
    """Search the keys `which`, each with the whole budget. Another `series` uses other random
    marks.

    With `gain`, the step limit of a turn grows by that number for each step of its longest order,
    up to `steps_most`.
    """
    steps, keys = encoded.steps, encoded.keys
    count = len(encoded.rows)
    if series:
        steps = steps._replace(
            mark=marks(count, 2 * series + 1), other_mark=marks(count, 2 * series + 2)
        )
    native = EncodedSteps(*(column(numbers) for numbers in steps))
    work = _initial_work(encoded)
    answers = SearchAnswers(
        ended=filled_column(keys, OUT_OF_ROOM),
        steps=filled_column(keys, 0),
        length=filled_column(keys, 0),
        stuck=filled_column(keys, NOTHING),
        order=filled_column(count, NOTHING),
    )
    sink = encoded.states - 1 if encoded.lists else NOTHING
    work.now[GAIN], work.now[TRIED_MOST] = gain, steps_most
    unsettled = np.array(which, dtype=np.int64)
    steps_tried = np.zeros(keys, dtype=np.int64)
    for preference, turn_steps_max in _turns(steps, keys, budget.steps_max):
        work.now[PREFERENCE] = preference
        _search_with_retries(
            native,
            work,
            answers,
            unsettled,
            sink=sink,
            steps_max=turn_steps_max,
            capacity_max=budget.remembered_max,
        )
        steps_tried[unsettled] += np.asarray(answers.steps, np.int64)[unsettled]
        unsettled = unsettled[np.asarray(answers.ended, np.int64)[unsettled] == OUT_OF_STEPS]
        if not len(unsettled):
            break
    ended, _, length, stuck, order = (np.asarray(numbers, np.int64) for numbers in answers)
    return Searched(ended=ended, steps=steps_tried, length=length, stuck=stuck, order=order)


def _turns(steps: EncodedSteps, keys: int, steps_max: int) -> Iterator[tuple[int, int]]:
    """Yield (preference, step limit) for each turn until a key would have used `steps_max`."""
    definite = len(steps.called)
    open_average = int((steps.returned - steps.called).sum()) // max(2 * definite, 1)
    turns = (_RETURNING_FIRST, _FITTING_FIRST)
    if open_average >= _OPEN_MANY:
        turns = (_FITTING_FIRST, _RETURNING_FIRST)
    turn_steps_max = max(_TURN_STEPS_MIN, _TURN_STEPS_PER_STEP * definite // max(keys, 1))
    while steps_max > 0:
        for preference in turns:
            yield preference, min(turn_steps_max, steps_max)
            steps_max -= turn_steps_max
            if steps_max <= 0:
                return
        turn_steps_max *= _TURN_FACTOR


def _search_with_retries(
    steps: EncodedSteps,
    work: SearchWork,
    answers: SearchAnswers,
    left: Column,
    *,
    sink: int,
    steps_max: int,
    capacity_max: int,
) -> None:
    """Search the keys `left`, and retry those that run out of memory with more, up
    to `capacity_max`.
    """

    def search(left: Column, capacity: int, slots: int) -> Column:
        table = ConfigurationTable(
            filled_column(slots, 0),
            filled_column(slots, 0),
            filled_column(slots, FREE),
            filled_column(capacity, 0),
        )
        run(steps, work, table, answers, column(left), sink, steps_max)
        out_of_room: Column = left[np.asarray(answers.ended, np.int64)[left] == OUT_OF_ROOM]
        return out_of_room

    search_with_more_memory(left, capacity_max, search)


def _initial_work(encoded: Encoded) -> SearchWork:
    """Return the state of a search before its first step."""
    steps, states, count = encoded.steps, encoded.states, len(encoded.rows)
    following, preceding = open_steps(steps.begin)
    crash_need, crash_lead, crash_append = (
        numbers[steps.crash_of]
        for numbers in (steps.crash_need, steps.crash_lead, steps.crash_append)
    )
    demand = np.bincount(steps.need[steps.need >= 0], minlength=states)
    interest = demand + np.bincount(crash_need[crash_need >= 0], minlength=states)
    leads = np.concatenate([steps.lead, crash_lead])
    producers = np.bincount(leads[leads >= 0], minlength=states)
    appended = np.concatenate([steps.append, crash_append])
    times = np.bincount(appended[appended >= 0], minlength=len(steps.edge_begin))
    value_of_edge = np.repeat(np.arange(len(steps.edge_begin) - 1), np.diff(steps.edge_begin))
    np.add.at(producers, steps.edge_to[: len(value_of_edge)], times[value_of_edge])
    return SearchWork(
        following=following,
        preceding=preceding,
        crash_taken=filled_column(len(steps.crash_need), 0),
        interest=column(interest),
        demand=column(demand),
        producers=column(producers),
        stamp=filled_column(encoded.classes, 0),
        earliest=filled_column(encoded.classes, 0),
        trail=filled_column(count + 1, 0),
        wanted=filled_column(states, 0),
        deadline=filled_column(states, 0),
        frame_length=filled_column(count + 2, 0),
        frame_state=filled_column(count + 2, 0),
        frame_last=filled_column(count + 2, 0),
        now=filled_column(NOW_PLACES, 0),
    )
