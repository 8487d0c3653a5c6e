"""Just-in-time linearization (Lowe 2017) of registers and locks.

The search follows the events of a history and keeps a set of *configurations*: a state, the open
operations that have taken effect, and the number of crashed ones used of each class. When an
operation returns, every configuration must contain it. If one does not, other open operations are
linearized before it, in every possible way and no further than needed. These rules keep the set
small:

* A read that matches the state is taken at once.
* An open write called before the last linearized write can be linearized directly before that one,
  where no read sees it. When it returns, it is *passed* at no cost.
* Of the steps that lead to one state only the most restrictive ones are tried, and of equal ones
  the first to return. A crashed step is tried only if no definite one does the same and some open
  step needs its state.
* A configuration is dead if an open step needs a state to which no step leads that is called before
  its return.
* A configuration is dropped if another one is at least as good: it has the same state and the same
  conditional steps, has taken no additional write, can pass the writes that it lacks, and has used
  no more crashed steps.

These rules are exact, and no hashes are compared: a complete search proves its result. Two variants
prove only one side:

* A *hasty* search keeps few configurations, those that met most needs, and uses crashed steps only
  if nothing else works. At a dead end it goes back some returns and repeats them with more
  configurations. If that fails too, the result is unknown.
* A *forgetful* search does not count used crashed steps, or stops counting them when there are too
  many configurations. This allows more than was possible, so only a dead end is a proof. A thorough
  search forgets before it drops configurations.

At most `OPEN_MAX` operations may be open at a time. For the rules of compiled code see `compiled`.
"""

# ruff: noqa: PLR0917 - compiled functions know no keyword-only arguments

from typing import Any, NamedTuple

from reprise.harness.checkers.linearizable.compiled import compiled, kernel
from reprise.harness.checkers.linearizable.configurations import (
    COMPARED,
    DEAD_AT,
    FORGETS,
    OPEN_COUNT,
    OPEN_MAX,
    SLOTS_LEFT,
    STATE,
    TRAIL,
    TRAIL_LENGTH,
    TRIES,
    TRIES_MAX,
    USED,
    USED_MOST,
    WIDTH,
    WROTE,
    OpenSteps,
    SearchMemory,
    close_first,
    copy_row,
    forget_crashed_steps,
    keep_best,
    open_step,
    work_done,
)
from reprise.harness.checkers.linearizable.encoding import NOTHING, EncodedSteps
from reprise.harness.checkers.linearizable.jit_step import KeyTimeline, pass_return

EXPLAINED, DEAD_END, NO_OPINION = 1, 0, 2
"""Results for one key: an order was found, there is none, or neither is proven."""

STRIDE = 24
"""A hasty search saves its configurations after so many returns. At a dead end it first goes
back as many, and twice as many each time that it fails again before passing it."""

_REPLAYED_PER_TRY = 8
"""Replayed events that cost as much as one step tried."""


class SavedConfigurations(NamedTuple):
    """The saved configurations to which a hasty search can go back."""

    rows: Any
    count: Any
    """Returns / `STRIDE` -> number of configurations, whether some had been dropped before, and
    the length of the trail."""
    left_out: Any
    trail: Any


@compiled
def _reset(steps: EncodedSteps, timeline: KeyTimeline, memory: SearchMemory) -> None:
    """Reset the bookkeeping of events."""
    for slot in range(OPEN_MAX):
        memory.slots[slot] = OPEN_MAX - 1 - slot
    memory.now[OPEN_COUNT], memory.now[SLOTS_LEFT] = 0, OPEN_MAX
    for kind in range(len(steps.crash_need)):
        memory.available[kind] = 0
    for state in range(len(memory.pointer)):
        memory.pointer[state] = timeline.produced_begin[state]


@compiled
def _record_call(steps: EncodedSteps, memory: SearchMemory, near: OpenSteps, event: int) -> bool:
    """Record the call of an operation; return False if no slot is free."""
    definite = len(steps.called)
    if event < definite:
        return open_step(steps, memory, near, event)
    kind = steps.crash_of[event - definite]
    memory.available[kind] = min(memory.available[kind] + 1, USED_MOST)
    return True


@compiled
def _replay(
    steps: EncodedSteps, timeline: KeyTimeline, memory: SearchMemory, near: OpenSteps, returns: int
) -> int:
    """Repeat the bookkeeping up to a number of returns; return the next event."""
    _reset(steps, timeline, memory)
    event = 0
    while returns > 0:
        if timeline.events[event] >= 0:
            _record_call(steps, memory, near, timeline.events[event])
        else:
            close_first(memory, near)
            returns -= 1
        event += 1
    return event


@compiled
def _save(
    memory: SearchMemory,
    saved: SavedConfigurations,
    returns: int,
    configurations: int,
    left_out: int,
) -> None:
    """Save the configurations, as many as fit."""
    width = memory.now[WIDTH]
    share = len(saved.rows) // len(saved.count)
    save = returns // STRIDE
    fitting = share // width
    for row in range(min(configurations, fitting)):
        copy_row(memory.front, row * width, saved.rows, save * share + row * width, width)
    saved.count[save] = min(configurations, fitting)
    saved.left_out[save] = left_out or configurations > fitting
    saved.trail[save] = memory.now[TRAIL_LENGTH]


@compiled
def _restore(memory: SearchMemory, saved: SavedConfigurations, save: int) -> None:
    width = memory.now[WIDTH]
    share = len(saved.rows) // len(saved.count)
    for row in range(saved.count[save]):
        copy_row(saved.rows, save * share + row * width, memory.front, row * width, width)
    memory.now[TRAIL_LENGTH] = saved.trail[save]


@compiled
def _compact_trail(memory: SearchMemory, configurations: int) -> None:
    """Remove nodes of the trail that no configuration uses."""
    width, count = memory.now[WIDTH], memory.now[TRAIL_LENGTH]
    for node in range(count):
        memory.moved[node] = NOTHING
    for row in range(configurations):
        node = memory.front[row * width + TRAIL]
        while node >= 0 and memory.moved[node] == NOTHING:
            memory.moved[node] = 0
            node = memory.parent[node]
    kept = 0
    for node in range(count):
        if memory.moved[node] == 0:
            parent = memory.parent[node]
            memory.taken[kept] = memory.taken[node]
            memory.parent[kept] = memory.moved[parent] if parent >= 0 else NOTHING
            memory.moved[node] = kept
            kept += 1
    for row in range(configurations):
        node = memory.front[row * width + TRAIL]
        if node >= 0:
            memory.front[row * width + TRAIL] = memory.moved[node]
    memory.now[TRAIL_LENGTH] = kept


@compiled
def _create_initial(memory: SearchMemory, starts: Any) -> None:
    """Create a configuration for each possible initial state."""
    width = memory.now[WIDTH]
    for row in range(len(starts)):
        for column in range(width):
            memory.front[row * width + column] = 0
        memory.front[row * width + STATE] = starts[row]
        memory.front[row * width + WROTE] = NOTHING
        memory.front[row * width + TRAIL] = NOTHING


@compiled
def _pass_return(
    steps: EncodedSteps,
    timeline: KeyTimeline,
    memory: SearchMemory,
    near: OpenSteps,
    configurations: int,
    most: int,
    hasty: int,
    hard: int,
) -> int:
    """Pass a return with `pass_return`. If a thorough search would drop configurations, forget
    crashed steps and try again.
    """
    packed = pass_return(
        steps, timeline, memory, near, configurations, most, int(hasty and not hard)
    )
    if packed >> 32 and not hasty and memory.now[WIDTH] > USED:
        memory.now[FORGETS] = 1
        _compact_trail(memory, configurations)
        configurations = forget_crashed_steps(memory, near, memory.front, configurations)
        packed = pass_return(steps, timeline, memory, near, configurations, most, 0)
    return int(packed)


@kernel
def run_jit_search(
    steps: EncodedSteps,
    timeline: KeyTimeline,
    memory: SearchMemory,
    near: OpenSteps,
    saved: SavedConfigurations,
    starts: Any,
    most: int,
    most_ever: int,
    tries_max: int,
) -> int:
    """Search one key with at most `most` configurations, or `most_ever` in hard parts if hasty.

    The search is hasty if `most_ever` is larger than `most`. `starts` are the possible initial
    states. Returns one of the three results; the first configuration then has the longest order.
    """
    now, width = memory.now, memory.now[WIDTH]
    hasty = most < most_ever
    trail_most = len(memory.parent) - (
        2 * most_ever + len(starts) + OPEN_MAX + len(steps.crash_need)
    ) * (OPEN_MAX + 2)
    _reset(steps, timeline, memory)
    now[TRAIL_LENGTH], now[TRIES], now[COMPARED] = 0, 0, 0
    now[TRIES_MAX] = tries_max
    _create_initial(memory, starts)
    configurations, returns, event, left_out = len(starts), 0, 0, False
    now[FORGETS] = width == USED and len(steps.crash_need) > 0
    breadth, step_back, furthest = most, STRIDE, 0
    while event < len(timeline.events):
        if timeline.events[event] >= 0:
            if not _record_call(steps, memory, near, timeline.events[event]):
                return NO_OPINION
            event += 1
            continue
        if hasty and returns % STRIDE == 0:
            _save(memory, saved, returns, configurations, left_out)
        if now[TRAIL_LENGTH] > trail_most and not hasty:
            _compact_trail(memory, configurations)
        if work_done(memory) >= tries_max or now[TRAIL_LENGTH] > trail_most:
            return NO_OPINION
        haste, hard = int(hasty), int(breadth > most)
        packed = _pass_return(steps, timeline, memory, near, configurations, breadth, haste, hard)
        kept = packed & 0xFFFFFFFF
        left_out = left_out or packed >> 32 > 0
        if kept == 0:
            if not left_out:
                now[DEAD_AT] = returns
                return DEAD_END
            breadth *= 2
            if breadth > most_ever or not hasty:
                return NO_OPINION
            furthest = max(furthest, returns)
            save = max(returns - step_back, 0) // STRIDE
            step_back *= 2
            returns = save * STRIDE
            event = _replay(steps, timeline, memory, near, returns)
            now[TRIES] += event // _REPLAYED_PER_TRY
            _restore(memory, saved, save)
            configurations, left_out = saved.count[save], saved.left_out[save]
            continue
        close_first(memory, near)
        left_out = left_out or kept > breadth
        configurations = keep_best(memory.found, kept, breadth, width)
        for column in range(configurations * width):
            memory.front[column] = memory.found[column]
        returns += 1
        event += 1
        if returns > furthest + STRIDE:
            breadth, step_back = most, STRIDE
    return NO_OPINION if now[FORGETS] else EXPLAINED


@kernel
def write_order(steps: EncodedSteps, memory: SearchMemory, order: Any) -> int:
    """Write the steps of the first configuration to `order` and return their number.

    A passed step comes directly before the last write that precedes its return.
    """
    definite = len(steps.called)
    length = 0
    node = memory.front[TRAIL]
    while node >= 0:
        length += 1
        node = memory.parent[node]
    position, passed = length, 0
    node = memory.front[TRAIL]
    while node >= 0:
        step = memory.taken[node]
        node = memory.parent[node]
        if step < 0:
            memory.moved[passed] = ~step
            passed += 1
            continue
        position -= 1
        order[position] = step
        if step < definite:
            writes = steps.need[step] < 0
        else:
            writes = steps.crash_need[steps.crash_of[step - definite]] < 0
        while writes and passed > 0:
            passed -= 1
            position -= 1
            order[position] = memory.moved[passed]
    return length
