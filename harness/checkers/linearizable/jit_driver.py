"""Runs just-in-time linearization for one key: prepares its input and memory, and returns the
result.

A hasty search comes first, then one that does not count crashed steps, then some that count them as
long as memory allows. Lists are not supported.
"""

from typing import Any, Literal, NamedTuple

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import Calls, Column
from reprise.harness.checkers.linearizable.compiled import (
    can_compile,
    column,
    compile_now,
    count_steps,
    is_usable,
    plain_steps_max,
)
from reprise.harness.checkers.linearizable.configurations import (
    DEAD_AT,
    FIELDS,
    FORGETS,
    NOW_PLACES,
    OPEN_MAX,
    USED,
    WIDTH,
    OpenSteps,
    SearchMemory,
    work_done,
)
from reprise.harness.checkers.linearizable.encoding import Encoded, EncodedSteps, encode
from reprise.harness.checkers.linearizable.jit_search import (
    DEAD_END,
    EXPLAINED,
    STRIDE,
    SavedConfigurations,
    run_jit_search,
    write_order,
)
from reprise.harness.checkers.linearizable.jit_step import KeyTimeline
from reprise.harness.checkers.linearizable.search import SearchLimits


class JitSettings(NamedTuple):
    """The settings of a search: configurations kept, configurations kept in hard parts (if more,
    the search is hasty), and whether crashed steps are counted.
    """

    most: int
    most_ever: int
    counts: bool = True


BREADTHS = (
    JitSettings(5, 256),
    JitSettings(512, 512, counts=False),
    JitSettings(64, 64),
    JitSettings(512, 512),
)
"""A hasty search, one that does not count crashed steps, and two that may stop counting."""

WIDE_BREADTHS = (JitSettings(4096, 4096, counts=False), JitSettings(32768, 32768))
"""Searches for hard histories, in which many crashed operations are interchangeable. They need
more memory, and compiled code."""

CONVICTING = (*BREADTHS[1:], *WIDE_BREADTHS[:1])
"""Searches that can prove that there is no linearization."""

_TRIES_MIN, _TRIES_PER_STEP = 100_000, 60
"""Maximum cost of one search: a fixed part, and a part for each step of the history."""

_BYTES = 8
_CONFIGURATIONS_MIN = 4
"""Do not start a search if memory allows fewer configurations than this."""

_NODES_PER_STEP = 64


class JitResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of all searches; `order` has the rows of a valid key."""

    valid: bool | Literal["unknown"]
    steps: int
    explained: int
    order: Column
    dead_at: int = 0
    """Number of returns before the dead end of an invalid key."""


def linearize_just_in_time(
    calls: Calls,
    model: str,
    budget: SearchLimits,
    breadths: tuple[JitSettings, ...] = BREADTHS,
    patience: int = 0,
    *,
    any_start: bool = False,
) -> JitResult:
    """Run the searches in `breadths` on the calls of one key (with number 0) until one proves a
    result.

    If memory is short, they keep fewer configurations. Each may try `patience` steps; 0 means a
    limit that depends on the length of the history. With `any_start` the key may begin in any
    state.
    """
    if can_compile():
        steps_max = plain_steps_max(len(calls), 1, len(calls))
        if steps_max:
            short_budget = msgspec.structs.replace(
                budget, steps_max=min(steps_max, budget.steps_max)
            )
            found = _linearize(calls, model, short_budget, breadths, patience, any_start=any_start)
            count_steps(found.steps)
            if steps_max >= budget.steps_max or found.valid != "unknown":
                return found
        compile_now()
    return _linearize(calls, model, budget, breadths, patience, any_start=any_start)


def _linearize(
    calls: Calls,
    model: str,
    budget: SearchLimits,
    breadths: tuple[JitSettings, ...],
    patience: int,
    *,
    any_start: bool,
) -> JitResult:
    encoded = encode(calls, model)
    nothing = np.zeros(0, dtype=np.int64)
    steps = encoded.steps
    if encoded.lists:
        return JitResult(valid="unknown", steps=0, explained=0, order=nothing)
    native = EncodedSteps(*(column(numbers) for numbers in steps))
    timeline = _timeline(encoded)
    near = OpenSteps(*(_zeros(OPEN_MAX + 1) for _ in OpenSteps._fields))
    starts = column(np.arange(encoded.states if any_start else 1))
    steps_tried = explained = 0
    patience = patience or _TRIES_MIN + _TRIES_PER_STEP * len(steps.called)
    for settings in breadths:
        if settings in WIDE_BREADTHS and not is_usable():
            continue
        most, most_ever, counts = _limited_by_memory(
            encoded, settings, len(starts), budget.sweep_bytes_max
        )
        if most_ever < min(settings.most_ever, _CONFIGURATIONS_MIN):
            continue
        memory = _working_memory(encoded, most_ever, len(starts), counts=counts)
        saved = _saved_configurations(len(steps.called), most, memory.now[WIDTH])
        tries_max = min(patience, budget.steps_max - steps_tried)
        ended = run_jit_search(
            native, timeline, memory, near, saved, starts, most, most_ever, tries_max
        )
        steps_tried += work_done(memory)
        order = _zeros(len(encoded.rows))
        length = 0 if memory.now[FORGETS] else write_order(native, memory, order)
        explained = max(explained, length)
        if ended == EXPLAINED:
            rows = encoded.rows[np.asarray(order, np.int64)[:length]]
            return JitResult(valid=True, steps=steps_tried, explained=length, order=rows)
        if ended == DEAD_END:
            return JitResult(
                valid=False,
                steps=steps_tried,
                explained=explained,
                order=nothing,
                dead_at=int(memory.now[DEAD_AT]),
            )
        if steps_tried >= budget.steps_max:
            break
    return JitResult(valid="unknown", steps=steps_tried, explained=explained, order=nothing)


def _zeros(count: int) -> Any:
    return column(np.zeros(max(count, 1), dtype=np.int64))


def _timeline(encoded: Encoded) -> KeyTimeline:
    """Return the events of the key, and the calls of the steps that lead to each state."""
    steps = encoded.steps
    definite, crashed = np.arange(len(steps.called)), np.arange(len(steps.crash_called))
    position = np.concatenate([steps.called, steps.returned, steps.crash_called])
    event = np.concatenate([definite, ~definite, len(definite) + crashed])
    lead = np.concatenate([steps.lead, steps.crash_lead[steps.crash_of]])
    called = np.concatenate([steps.called, steps.crash_called])
    kinds = np.argsort(steps.crash_lead, kind="stable")
    leading = np.flatnonzero(lead >= 0)
    leading = leading[np.lexsort((called[leading], lead[leading]))]
    return KeyTimeline(
        events=column(event[np.argsort(position)]),
        produced_begin=column(np.searchsorted(lead[leading], np.arange(encoded.states + 1))),
        produced=column(called[leading]),
        kinds_begin=column(np.searchsorted(steps.crash_lead[kinds], np.arange(encoded.states + 1))),
        kinds_leading=column(kinds),
    )


class _Sizes(NamedTuple):
    width: int
    kept: int
    pool: int
    nodes: int


def _sizes(encoded: Encoded, most_ever: int, starts: int, *, counts: bool) -> _Sizes:
    """Return the length of a row, and how many rows and nodes a search with `most_ever`
    configurations needs.
    """
    steps, kinds = encoded.steps, len(encoded.steps.crash_need)
    choices_max = OPEN_MAX + kinds
    return _Sizes(
        width=USED + -(-kinds // FIELDS) * counts,
        kept=most_ever + choices_max + starts + 2,
        pool=32 * most_ever + 6 * choices_max + starts,
        nodes=2 * (2 * most_ever + starts + choices_max) * (OPEN_MAX + 2)
        + _NODES_PER_STEP * len(steps.called),
    )


def _table_size(sizes: _Sizes) -> int:
    return 2 << (sizes.pool + sizes.kept).bit_length()


def _stored_numbers(encoded: Encoded, most_ever: int, starts: int, *, counts: bool) -> int:
    """Return how many numbers a search stores, approximately."""
    sizes = _sizes(encoded, most_ever, starts, counts=counts)
    rows = (sizes.pool + 2 * sizes.kept) * sizes.width
    return rows + 4 * _table_size(sizes) + 3 * sizes.nodes


def _limited_by_memory(
    encoded: Encoded, settings: JitSettings, starts: int, bytes_max: int
) -> JitSettings:
    """Return the settings, with fewer configurations if memory is short."""
    most_ever = settings.most_ever
    while (
        most_ever
        and _stored_numbers(encoded, most_ever, starts, counts=settings.counts) * _BYTES > bytes_max
    ):
        most_ever //= 2
    return JitSettings(min(settings.most, most_ever), most_ever, settings.counts)


def _working_memory(encoded: Encoded, most_ever: int, starts: int, *, counts: bool) -> SearchMemory:
    steps, kinds = encoded.steps, len(encoded.steps.crash_need)
    sizes = _sizes(encoded, most_ever, starts, counts=counts)
    width, kept, pool, nodes = sizes
    slots = _table_size(sizes)
    states = encoded.states
    memory = SearchMemory(
        front=_zeros(kept * width),
        found=_zeros(kept * width),
        pool=_zeros(pool * width),
        found_table=_zeros(slots),
        found_stamp=_zeros(slots),
        pool_table=_zeros(slots),
        pool_stamp=_zeros(slots),
        parent=_zeros(nodes),
        taken=_zeros(nodes),
        available=_zeros(kinds),
        lead_low=_zeros(states),
        lead_high=_zeros(states),
        tried=_zeros(2 * states),
        needed=_zeros(states),
        crashed_lead=_zeros(states),
        wanted=_zeros(states),
        wanted_kinds=_zeros(kinds),
        pointer=_zeros(states),
        slot=_zeros(len(steps.called)),
        slots=_zeros(OPEN_MAX),
        moved=_zeros(nodes),
        now=_zeros(NOW_PLACES),
    )
    memory.now[WIDTH] = width
    return memory


def _saved_configurations(returns: int, most: int, width: int) -> SavedConfigurations:
    count = returns // STRIDE + 1
    return SavedConfigurations(
        rows=_zeros(count * most * width),
        count=_zeros(count),
        left_out=_zeros(count),
        trail=_zeros(count),
    )
