"""One step of just-in-time linearization: brings all configurations over the return of an
operation.

Implements the rules in `jit_search` that decide which steps are worth trying; those that compare
configurations are in `configurations`. For the rules of compiled code see `compiled`.
"""

# ruff: noqa: PLR0917 - compiled functions know no keyword-only arguments

from typing import Any, NamedTuple

from reprise.harness.checkers.linearizable.compiled import compiled
from reprise.harness.checkers.linearizable.configurations import (
    BUSY,
    GONE,
    HIGH,
    LOW,
    OPEN_COUNT,
    OPEN_MAX,
    SCORE,
    SERIAL,
    STATE,
    TRAIL_LENGTH,
    TRIES,
    TRIES_MAX,
    WIDTH,
    WROTE,
    OpenSteps,
    SearchMemory,
    append_to_trail,
    copy_row,
    crashed_steps_used,
    insert_configuration,
    take_matching_reads,
    use_crashed_step,
    work_done,
)
from reprise.harness.checkers.linearizable.encoding import EncodedSteps

_POOL_PER_CONFIGURATION = 32
"""Configurations examined before one return, for each one that may be kept."""


class KeyTimeline(NamedTuple):
    """The events of one key in order, and for each state the calls of the steps that lead to it."""

    events: Any
    """A definite step at its call, ``~step`` at its return; definite steps + n for the call of
    crashed step n."""
    produced_begin: Any
    produced: Any
    kinds_begin: Any
    """State -> the first of the crashed classes that lead to it, in `kinds_leading`."""
    kinds_leading: Any


@compiled
def _find_producers(
    timeline: KeyTimeline, memory: SearchMemory, near: OpenSteps, position: int
) -> None:
    """Find for each open step the open ones that lead to what it needs, and whether another one
    will be called in time.
    """
    count = memory.now[OPEN_COUNT]
    for kind in range(4):
        near.masks[kind] = 0
    for i in range(count):
        lead, need = near.lead[i], near.need[i]
        if lead >= 0:
            memory.lead_low[lead] = 0
            memory.lead_high[lead] = 0
        if need >= 0:
            memory.lead_low[need] = 0
            memory.lead_high[need] = 0
        if need < 0:
            near.masks[0] |= near.low[i]
            near.masks[1] |= near.high[i]
        elif lead < 0:
            near.masks[2] |= near.low[i]
            near.masks[3] |= near.high[i]
    for i in range(count):
        if near.lead[i] >= 0:
            memory.lead_low[near.lead[i]] |= near.low[i]
            memory.lead_high[near.lead[i]] |= near.high[i]
    for i in range(count):
        need = near.need[i]
        if need >= 0:
            near.from_low[i] = memory.lead_low[need]
            near.from_high[i] = memory.lead_high[need]
            end = timeline.produced_begin[need + 1]
            at = memory.pointer[need]
            while at < end and timeline.produced[at] < position:
                at += 1
            memory.pointer[need] = at
            near.later[i] = at < end and timeline.produced[at] < near.returned[i]


@compiled
def _is_dead(timeline: KeyTimeline, memory: SearchMemory, near: OpenSteps, base: int) -> bool:
    """Return whether an open step can never have what it needs, in the configuration at `base` of
    the pool.
    """
    rows = memory.pool
    state, low, high = rows[base + STATE], rows[base + LOW], rows[base + HIGH]
    for i in range(memory.now[OPEN_COUNT]):
        need = near.need[i]
        if need < 0 or need == state or near.later[i]:
            continue
        if low & near.low[i] or high & near.high[i]:
            continue
        if near.from_low[i] & ~low or near.from_high[i] & ~high:
            continue
        able = False
        for at in range(timeline.kinds_begin[need], timeline.kinds_begin[need + 1]):
            kind = timeline.kinds_leading[at]
            if crashed_steps_used(memory, rows, base, kind) < memory.available[kind]:
                able = True
                break
        if not able:
            return True
    return False


@compiled
def _classify(memory: SearchMemory, near: OpenSteps, width: int, at: int, kept: int) -> int:
    """Classify the configuration at the end of the pool: it has passed the return, stays in the
    pool, or is dropped.

    `at` and `kept` are the numbers of configurations in the pool and of those that passed. Returns
    their new values as ``at << 32 | kept``.
    """
    pool, found = memory.pool, memory.found
    base = at * width
    low, high = near.low[0], near.high[0]
    taken = pool[base + LOW] & low or pool[base + HIGH] & high
    passes = near.need[0] < 0 and near.called[0] < pool[base + WROTE]
    if taken or passes:
        there = kept * width
        copy_row(pool, base, found, there, width)
        if taken:
            found[there + LOW] &= ~low
            found[there + HIGH] &= ~high
        else:
            append_to_trail(memory, found, there, ~near.step[0])
        if insert_configuration(memory, near, found, kept, memory.found_table, memory.found_stamp):
            kept += 1
    if not taken and insert_configuration(
        memory, near, pool, at, memory.pool_table, memory.pool_stamp
    ):
        at += 1
    return (at << 32) | kept


@compiled
def _try_definite(
    memory: SearchMemory, near: OpenSteps, width: int, origin: int, i: int, at: int, position: int
) -> bool:
    """Append open step `i` to configuration `origin`, as a new one at the end of the pool. Return
    whether it is worth trying.
    """
    pool = memory.pool
    base, there = origin * width, at * width
    lead, need = near.lead[i], near.need[i]
    if lead < 0 or pool[base + LOW] & near.low[i] or pool[base + HIGH] & near.high[i]:
        return False
    busy = memory.now[BUSY]
    if memory.tried[2 * lead + 1] == busy:
        return False
    if need >= 0:
        if need != pool[base + STATE]:
            return False
        memory.tried[2 * lead + 1] = busy
    else:
        if memory.tried[2 * lead] == busy:
            return False
        memory.tried[2 * lead] = busy
    copy_row(pool, base, pool, there, width)
    pool[there + LOW] |= near.low[i]
    pool[there + HIGH] |= near.high[i]
    pool[there + STATE] = lead
    if need < 0:
        pool[there + WROTE] = position
    else:
        pool[there + SCORE] += 1
    append_to_trail(memory, pool, there, near.step[i])
    return True


@compiled
def _find_crashed_classes(
    steps: EncodedSteps, timeline: KeyTimeline, memory: SearchMemory, near: OpenSteps, base: int
) -> int:
    """Mark the states to which available steps lead, and list the crashed classes that lead to a
    needed state.

    A state is needed if an open step needs it, or a crashed step that leads to a needed state.
    Returns the number of classes.
    """
    pool, busy = memory.pool, memory.now[BUSY]
    state = pool[base + STATE]
    wanted = listed = 0
    for i in range(memory.now[OPEN_COUNT]):
        if pool[base + LOW] & near.low[i] or pool[base + HIGH] & near.high[i]:
            continue
        lead, need = near.lead[i], near.need[i]
        if need >= 0 and memory.needed[need] != busy:
            memory.needed[need] = busy
            memory.wanted[wanted] = need
            wanted += 1
        if lead >= 0 and need < 0:
            memory.tried[2 * lead] = busy
        elif lead >= 0 and need == state:
            memory.tried[2 * lead + 1] = busy
    visited = 0
    while visited < wanted:
        lead = memory.wanted[visited]
        visited += 1
        for at in range(timeline.kinds_begin[lead], timeline.kinds_begin[lead + 1]):
            kind = timeline.kinds_leading[at]
            if (
                lead != state
                and crashed_steps_used(memory, pool, base, kind) < memory.available[kind]
            ):
                need = steps.crash_need[kind]
                memory.wanted_kinds[listed] = kind
                listed += 1
                if need == state:
                    memory.crashed_lead[lead] = busy
                if need >= 0 and memory.needed[need] != busy:
                    memory.needed[need] = busy
                    memory.wanted[wanted] = need
                    wanted += 1
    return listed


@compiled
def _try_crashed(
    steps: EncodedSteps,
    memory: SearchMemory,
    width: int,
    origin: int,
    kind: int,
    at: int,
    position: int,
) -> bool:
    """Append a crashed step of a class to configuration `origin`, as `_try_definite` does."""
    pool, busy = memory.pool, memory.now[BUSY]
    base, there = origin * width, at * width
    number = crashed_steps_used(memory, pool, base, kind)
    need, lead = steps.crash_need[kind], steps.crash_lead[kind]
    if need >= 0 and need != pool[base + STATE]:
        return False
    if memory.tried[2 * lead + 1] == busy:
        return False
    if need < 0 and (memory.tried[2 * lead] == busy or memory.crashed_lead[lead] == busy):
        return False
    copy_row(pool, base, pool, there, width)
    use_crashed_step(memory, pool, there, kind)
    pool[there + STATE] = lead
    pool[there + SCORE] -= 1
    if need < 0:
        pool[there + WROTE] = position
    append_to_trail(memory, pool, there, len(steps.called) + steps.class_begin[kind] + number)
    return True


@compiled
def pass_return(
    steps: EncodedSteps,
    timeline: KeyTimeline,
    memory: SearchMemory,
    near: OpenSteps,
    places: int,
    most: int,
    hasty: int,
) -> int:
    """Bring `places` configurations over the return of the first open step; those that pass are in
    `memory.found`.

    Returns ``left_out << 32 | count``: whether some possibilities were skipped, and how many
    configurations passed. Counts the steps tried in `memory.now`.
    """
    position = near.returned[0]
    kinds = len(steps.crash_need)
    width = memory.now[WIDTH]
    pool = memory.pool
    choices_max = OPEN_MAX + kinds
    pool_most = (
        min(len(pool) // width, _POOL_PER_CONFIGURATION * most + 4 * choices_max) - choices_max
    )
    trail_most = len(memory.parent) - choices_max * (OPEN_MAX + 2)
    _find_producers(timeline, memory, near, position)
    memory.now[SERIAL] += 1
    at = kept = 0
    for row in range(places):
        if memory.front[row * width + STATE] != GONE:
            copy_row(memory.front, row * width, pool, at * width, width)
            take_matching_reads(memory, near, pool, at * width)
            packed = _classify(memory, near, width, at, kept)
            at, kept = packed >> 32, packed & 0xFFFFFFFF
    origin = crash_origin = 0
    while (
        kept < most
        and at < pool_most
        and memory.now[TRAIL_LENGTH] < trail_most
        and work_done(memory) < memory.now[TRIES_MAX]
    ):
        crashed = origin == at
        if crashed and (crash_origin == at or (hasty and kept > 0)):
            break
        row = crash_origin if crashed else origin
        if crashed:
            crash_origin += 1
        else:
            origin += 1
        if pool[row * width + STATE] == GONE:
            continue
        memory.now[BUSY] += 1
        choices = memory.now[OPEN_COUNT]
        if crashed:
            choices = _find_crashed_classes(steps, timeline, memory, near, row * width)
        for choice in range(choices):
            if crashed:
                kind = memory.wanted_kinds[choice]
                fits = _try_crashed(steps, memory, width, row, kind, at, position)
            else:
                fits = _try_definite(memory, near, width, row, choice, at, position)
            if fits:
                memory.now[TRIES] += 1
                take_matching_reads(memory, near, pool, at * width)
                if not _is_dead(timeline, memory, near, at * width):
                    packed = _classify(memory, near, width, at, kept)
                    at, kept = packed >> 32, packed & 0xFFFFFFFF
    left_out = origin < at or (kinds > 0 and crash_origin < at)
    return (int(left_out) << 32) | kept
