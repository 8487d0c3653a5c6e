"""The configurations of just-in-time linearization (`jit_search`), and when one of them dominates
another.

A configuration is a row of numbers: the state, the open steps that were taken (as bits of two
words; each open step has a slot), the position of the last linearized write, the last node of its
trail, the number of needs that it has met and, if they are counted, the crashed steps that it has
used (`FIELDS` classes per word). Trails share their beginnings: they are a tree of nodes (parent,
step). For the rules of compiled code see `compiled`.
"""

# ruff: noqa: PLR0917 - compiled functions know no keyword-only arguments

from typing import Any, NamedTuple

from reprise.harness.checkers.linearizable.compiled import compiled
from reprise.harness.checkers.linearizable.encoding import NOTHING, EncodedSteps

STATE, LOW, HIGH, WROTE, TRAIL, SCORE, USED = range(7)
"""Columns of a row; the words from `USED` on count crashed steps."""

(
    OPEN_COUNT,
    TRAIL_LENGTH,
    SERIAL,
    BUSY,
    WIDTH,
    TRIES,
    COMPARED,
    TRIES_MAX,
    SLOTS_LEFT,
    DEAD_AT,
    FORGETS,
) = range(11)
"""Indexes of `SearchMemory.now`: number of open steps; nodes of the trail; serial numbers of the
current return and configuration; columns of a row; steps tried, configurations compared, and the
limit for both; free slots; returns before the dead end; whether the use of crashed steps was
forgotten.
"""

NOW_PLACES = 11

GONE = -9
"""State of a row whose configuration was dropped."""

FIELDS, _FIELD_BITS = 5, 12
USED_MOST = (1 << (_FIELD_BITS - 1)) - 1
"""Maximum number of crashed steps of one class in a configuration. The highest bit of each field
stays free for comparisons."""

_COMPARED_PER_TRY = 32
"""Comparisons of configurations that cost as much as one step tried."""

_GUARDS = sum(1 << (_FIELD_BITS * (field + 1) - 1) for field in range(FIELDS))
_WORD_BITS = 62
OPEN_MAX = 2 * _WORD_BITS
"""Maximum number of operations that are open at a time."""


class OpenSteps(NamedTuple):
    """The open steps, sorted by their returns. Functions receive them as `near`."""

    step: Any
    need: Any
    lead: Any
    low: Any
    high: Any
    called: Any
    returned: Any
    from_low: Any
    from_high: Any
    """Slots of the open steps that lead to the state that this one needs."""
    later: Any
    """Whether another step that leads there will be called before this one returns."""
    masks: Any
    """Slots of the unconditional writes (two words) and of the reads (two words)."""


class SearchMemory(NamedTuple):
    """The working memory of a search."""

    front: Any
    found: Any
    pool: Any
    """Rows: the configurations after the last return, those that have passed the current one,
    and those in progress."""
    found_table: Any
    found_stamp: Any
    pool_table: Any
    pool_stamp: Any
    parent: Any
    taken: Any
    """The trail: node -> its parent and its step (``~step`` for one that was passed)."""
    available: Any
    """Crashed class -> number of its steps called so far."""
    lead_low: Any
    lead_high: Any
    """State -> slots of the open steps that lead to it."""
    tried: Any
    """State -> serial number of the last configuration in which a write led to it; odd entries:
    a conditional step."""
    needed: Any
    crashed_lead: Any
    wanted: Any
    """States that some available step needs, and the crashed classes that lead to them."""
    wanted_kinds: Any
    pointer: Any
    """State -> index in `KeyTimeline.produced` of the next step that leads to it."""
    slot: Any
    """Step -> its slot."""
    slots: Any
    """Free slots; the last one is used next."""
    moved: Any
    """Buffer for node numbers."""
    now: Any


@compiled
def copy_row(source: Any, begin: int, target: Any, there: int, width: int) -> None:
    """Copy a row."""
    for column in range(width):
        target[there + column] = source[begin + column]


@compiled
def work_done(memory: SearchMemory) -> int:
    """Return the work done so far, in steps tried."""
    return int(memory.now[TRIES] + memory.now[COMPARED] // _COMPARED_PER_TRY)


@compiled
def append_to_trail(memory: SearchMemory, rows: Any, base: int, step: int) -> None:
    """Append a step to the trail of a configuration."""
    node = memory.now[TRAIL_LENGTH]
    memory.parent[node] = rows[base + TRAIL]
    memory.taken[node] = step
    rows[base + TRAIL] = node
    memory.now[TRAIL_LENGTH] = node + 1


@compiled
def take_matching_reads(memory: SearchMemory, near: OpenSteps, rows: Any, base: int) -> None:
    """Take every open read that matches the state."""
    state = rows[base + STATE]
    for i in range(memory.now[OPEN_COUNT]):
        taken = rows[base + LOW] & near.low[i] or rows[base + HIGH] & near.high[i]
        if near.lead[i] < 0 and near.need[i] == state and not taken:
            rows[base + LOW] |= near.low[i]
            rows[base + HIGH] |= near.high[i]
            rows[base + SCORE] += 1
            append_to_trail(memory, rows, base, near.step[i])


@compiled
def crashed_steps_used(memory: SearchMemory, rows: Any, base: int, kind: int) -> int:
    """Return how many crashed steps of a class a configuration has used; 0 if they are
    not counted.
    """
    if memory.now[WIDTH] == USED:
        return 0
    return int(rows[base + USED + kind // FIELDS] >> (_FIELD_BITS * (kind % FIELDS))) & USED_MOST


@compiled
def use_crashed_step(memory: SearchMemory, rows: Any, base: int, kind: int) -> None:
    """Count one more crashed step of a class as used."""
    if memory.now[WIDTH] > USED:
        rows[base + USED + kind // FIELDS] += 1 << (_FIELD_BITS * (kind % FIELDS))


@compiled
def _dominates(near: OpenSteps, rows: Any, first: int, second: int, width: int, count: int) -> bool:
    """Return whether configuration `first` can do everything that `second` can. Both have the same
    state and conditional steps.
    """
    masks = near.masks
    if rows[first + WROTE] < rows[second + WROTE]:
        return False
    low, high = rows[first + LOW], rows[first + HIGH]
    second_low, second_high = rows[second + LOW], rows[second + HIGH]
    if (second_low & masks[2]) & ~low or (second_high & masks[3]) & ~high:
        return False
    if (low & masks[0]) & ~second_low or (high & masks[1]) & ~second_high:
        return False
    for word in range(USED, width):
        if ((rows[second + word] | _GUARDS) - rows[first + word]) & _GUARDS != _GUARDS:
            return False
    missing_low, missing_high = (second_low & masks[0]) & ~low, (second_high & masks[1]) & ~high
    if missing_low or missing_high:
        for i in range(count):
            missing = missing_low & near.low[i] or missing_high & near.high[i]
            if missing and near.called[i] > rows[first + WROTE]:
                return False
    return True


@compiled
def insert_configuration(
    memory: SearchMemory, near: OpenSteps, rows: Any, count: int, table: Any, stamp: Any
) -> bool:
    """Compare the configuration at row `count` with similar ones. Drop those that it dominates;
    return False if it is dominated.
    """
    width, serial, masks = memory.now[WIDTH], memory.now[SERIAL], near.masks
    base = count * width
    keep_low, keep_high = ~(masks[0] | masks[2]), ~(masks[1] | masks[3])
    low, high, state = (
        rows[base + LOW] & keep_low,
        rows[base + HIGH] & keep_high,
        rows[base + STATE],
    )
    hashed = (state + 1) * 0x1F359E37 ^ (low & 0x7FFFFFFF) * 0x5E3779B1 ^ (low >> 31) * 0x45EBCA6B
    hashed ^= (high & 0x7FFFFFFF) * 0x42B2AE35 ^ (high >> 31) * 0x27D4EB2F
    last = len(table) - 1
    slot = (hashed ^ (hashed >> 29)) & last
    while stamp[slot] == serial:
        other = table[slot] * width
        if (
            rows[other + STATE] == state
            and rows[other + LOW] & keep_low == low
            and rows[other + HIGH] & keep_high == high
        ):
            memory.now[COMPARED] += 1
            if _dominates(near, rows, other, base, width, memory.now[OPEN_COUNT]):
                return False
            if _dominates(near, rows, base, other, width, memory.now[OPEN_COUNT]):
                rows[other + STATE] = GONE
        slot = (slot + 1) & last
    stamp[slot] = serial
    table[slot] = count
    return True


@compiled
def forget_crashed_steps(memory: SearchMemory, near: OpenSteps, rows: Any, count: int) -> int:
    """Reset the counts of used crashed steps, which only allows more, and drop dominated
    configurations. Return how many are left.
    """
    width = memory.now[WIDTH]
    memory.now[SERIAL] += 1
    kept = 0
    for row in range(count):
        if rows[row * width + STATE] != GONE:
            copy_row(rows, row * width, rows, kept * width, width)
            for word in range(USED, width):
                rows[kept * width + word] = 0
            kept += insert_configuration(
                memory, near, rows, kept, memory.found_table, memory.found_stamp
            )
    return kept


@compiled
def keep_best(rows: Any, count: int, most: int, width: int) -> int:
    """Keep the `most` configurations that met most needs; return how many are left."""
    lowest = highest = NOTHING
    kept = 0
    for row in range(count):
        if rows[row * width + STATE] != GONE:
            score = rows[row * width + SCORE]
            lowest = score if not kept else min(lowest, score)
            highest = score if not kept else max(highest, score)
            if row != kept:
                copy_row(rows, row * width, rows, kept * width, width)
            kept += 1
    bound, better = highest, 0
    while kept > most and bound > lowest:
        reaching = 0
        for row in range(kept):
            reaching += rows[row * width + SCORE] >= bound
        if reaching > most:
            break
        better = reaching
        bound -= 1
    if kept <= most:
        return kept
    equal, target = most - better, 0
    for row in range(kept):
        score = rows[row * width + SCORE]
        if score > bound or (score == bound and equal > 0):
            equal -= score == bound
            if row != target:
                copy_row(rows, row * width, rows, target * width, width)
            target += 1
    return target


@compiled
def open_step(steps: EncodedSteps, memory: SearchMemory, near: OpenSteps, step: int) -> bool:
    """Add a called step to the open ones; return False if no slot is free."""
    now = memory.now
    if not now[SLOTS_LEFT]:
        return False
    now[SLOTS_LEFT] -= 1
    slot = memory.slots[now[SLOTS_LEFT]]
    memory.slot[step] = slot
    position = now[OPEN_COUNT]
    while position > 0 and near.returned[position - 1] > steps.returned[step]:
        _copy_open_step(near, position - 1, position)
        position -= 1
    near.step[position] = step
    near.need[position] = steps.need[step]
    near.lead[position] = steps.lead[step]
    near.called[position] = steps.called[step]
    near.returned[position] = steps.returned[step]
    near.low[position] = 1 << slot if slot < _WORD_BITS else 0
    near.high[position] = 0 if slot < _WORD_BITS else 1 << (slot - _WORD_BITS)
    now[OPEN_COUNT] += 1
    return True


@compiled
def close_first(memory: SearchMemory, near: OpenSteps) -> None:
    """Remove the step that returned from the open ones."""
    now = memory.now
    memory.slots[now[SLOTS_LEFT]] = memory.slot[near.step[0]]
    now[SLOTS_LEFT] += 1
    now[OPEN_COUNT] -= 1
    for position in range(now[OPEN_COUNT]):
        _copy_open_step(near, position + 1, position)


@compiled
def _copy_open_step(near: OpenSteps, source: int, target: int) -> None:
    near.step[target] = near.step[source]
    near.need[target] = near.need[source]
    near.lead[target] = near.lead[source]
    near.low[target] = near.low[source]
    near.high[target] = near.high[source]
    near.called[target] = near.called[source]
    near.returned[target] = near.returned[source]
