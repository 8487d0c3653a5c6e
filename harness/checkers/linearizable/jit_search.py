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
def _reset(steps: EncodedSteps, line: KeyTimeline, room: SearchMemory) -> None:
    """Reset the bookkeeping of events."""
    for slot in range(OPEN_MAX):
        room.slots[slot] = OPEN_MAX - 1 - slot
    room.now[OPEN_COUNT], room.now[SLOTS_LEFT] = 0, OPEN_MAX
    for kind in range(len(steps.crash_need)):
        room.available[kind] = 0
    for state in range(len(room.pointer)):
        room.pointer[state] = line.produced_begin[state]


@compiled
def _record_call(steps: EncodedSteps, room: SearchMemory, near: OpenSteps, event: int) -> bool:
    """Record the call of an operation; return False if no slot is free."""
    definite = len(steps.called)
    if event < definite:
        return open_step(steps, room, near, event)
    kind = steps.crash_of[event - definite]
    room.available[kind] = min(room.available[kind] + 1, USED_MOST)
    return True


@compiled
def _replay(
    steps: EncodedSteps, line: KeyTimeline, room: SearchMemory, near: OpenSteps, returns: int
) -> int:
    """Repeat the bookkeeping up to a number of returns; return the next event."""
    _reset(steps, line, room)
    event = 0
    while returns > 0:
        if line.events[event] >= 0:
            _record_call(steps, room, near, line.events[event])
        else:
            close_first(room, near)
            returns -= 1
        event += 1
    return event


@compiled
def _save(
    room: SearchMemory,
    memory: SavedConfigurations,
    returns: int,
    configurations: int,
    left_out: int,
) -> None:
    """Save the configurations, as many as fit."""
    width = room.now[WIDTH]
    share = len(memory.rows) // len(memory.count)
    save = returns // STRIDE
    fitting = share // width
    for row in range(min(configurations, fitting)):
        copy_row(room.front, row * width, memory.rows, save * share + row * width, width)
    memory.count[save] = min(configurations, fitting)
    memory.left_out[save] = left_out or configurations > fitting
    memory.trail[save] = room.now[TRAIL_LENGTH]


@compiled
def _restore(room: SearchMemory, memory: SavedConfigurations, save: int) -> None:
    width = room.now[WIDTH]
    share = len(memory.rows) // len(memory.count)
    for row in range(memory.count[save]):
        copy_row(memory.rows, save * share + row * width, room.front, row * width, width)
    room.now[TRAIL_LENGTH] = memory.trail[save]


@compiled
def _compact_trail(room: SearchMemory, configurations: int) -> None:
    """Remove nodes of the trail that no configuration uses."""
    width, count = room.now[WIDTH], room.now[TRAIL_LENGTH]
    for node in range(count):
        room.moved[node] = NOTHING
    for row in range(configurations):
        node = room.front[row * width + TRAIL]
        while node >= 0 and room.moved[node] == NOTHING:
            room.moved[node] = 0
            node = room.parent[node]
    kept = 0
    for node in range(count):
        if room.moved[node] == 0:
            parent = room.parent[node]
            room.taken[kept] = room.taken[node]
            room.parent[kept] = room.moved[parent] if parent >= 0 else NOTHING
            room.moved[node] = kept
            kept += 1
    for row in range(configurations):
        node = room.front[row * width + TRAIL]
        if node >= 0:
            room.front[row * width + TRAIL] = room.moved[node]
    room.now[TRAIL_LENGTH] = kept


@compiled
def _create_initial(room: SearchMemory, starts: Any) -> None:
    """Create a configuration for each possible initial state."""
    width = room.now[WIDTH]
    for row in range(len(starts)):
        for column in range(width):
            room.front[row * width + column] = 0
        room.front[row * width + STATE] = starts[row]
        room.front[row * width + WROTE] = NOTHING
        room.front[row * width + TRAIL] = NOTHING


@compiled
def _pass_return(
    steps: EncodedSteps,
    line: KeyTimeline,
    room: SearchMemory,
    near: OpenSteps,
    configurations: int,
    most: int,
    hasty: int,
    hard: int,
) -> int:
    """Pass a return with `pass_return`. If a thorough search would drop configurations, forget
    crashed steps and try again.
    """
    packed = pass_return(steps, line, room, near, configurations, most, int(hasty and not hard))
    if packed >> 32 and not hasty and room.now[WIDTH] > USED:
        room.now[FORGETS] = 1
        _compact_trail(room, configurations)
        configurations = forget_crashed_steps(room, near, room.front, configurations)
        packed = pass_return(steps, line, room, near, configurations, most, 0)
    return int(packed)


@kernel
def run_jit_search(
    steps: EncodedSteps,
    line: KeyTimeline,
    room: SearchMemory,
    near: OpenSteps,
    memory: SavedConfigurations,
    starts: Any,
    most: int,
    most_ever: int,
    tries_max: int,
) -> int:
    """Search one key with at most `most` configurations, or `most_ever` in hard parts if hasty.

    The search is hasty if `most_ever` is larger than `most`. `starts` are the possible initial
    states. Returns one of the three results; the first configuration then has the longest order.
    """
    now, width = room.now, room.now[WIDTH]
    hasty = most < most_ever
    trail_most = len(room.parent) - (
        2 * most_ever + len(starts) + OPEN_MAX + len(steps.crash_need)
    ) * (OPEN_MAX + 2)
    _reset(steps, line, room)
    now[TRAIL_LENGTH], now[TRIES], now[COMPARED] = 0, 0, 0
    now[TRIES_MAX] = tries_max
    _create_initial(room, starts)
    configurations, returns, event, left_out = len(starts), 0, 0, False
    now[FORGETS] = width == USED and len(steps.crash_need) > 0
    breadth, step_back, furthest = most, STRIDE, 0
    while event < len(line.events):
        if line.events[event] >= 0:
            if not _record_call(steps, room, near, line.events[event]):
                return NO_OPINION
            event += 1
            continue
        if hasty and returns % STRIDE == 0:
            _save(room, memory, returns, configurations, left_out)
        if now[TRAIL_LENGTH] > trail_most and not hasty:
            _compact_trail(room, configurations)
        if work_done(room) >= tries_max or now[TRAIL_LENGTH] > trail_most:
            return NO_OPINION
        hard = int(breadth > most)
        packed = _pass_return(steps, line, room, near, configurations, breadth, int(hasty), hard)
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
            event = _replay(steps, line, room, near, returns)
            now[TRIES] += event // _REPLAYED_PER_TRY
            _restore(room, memory, save)
            configurations, left_out = memory.count[save], memory.left_out[save]
            continue
        close_first(room, near)
        left_out = left_out or kept > breadth
        configurations = keep_best(room.found, kept, breadth, width)
        for column in range(configurations * width):
            room.front[column] = room.found[column]
        returns += 1
        event += 1
        if returns > furthest + STRIDE:
            breadth, step_back = most, STRIDE
    return NO_OPINION if now[FORGETS] else EXPLAINED


@kernel
def write_order(steps: EncodedSteps, room: SearchMemory, order: Any) -> int:
    """Write the steps of the first configuration to `order` and return their number.

    A passed step comes directly before the last write that precedes its return.
    """
    definite = len(steps.called)
    length = 0
    node = room.front[TRAIL]
    while node >= 0:
        length += 1
        node = room.parent[node]
    position, passed = length, 0
    node = room.front[TRAIL]
    while node >= 0:
        step = room.taken[node]
        node = room.parent[node]
        if step < 0:
            room.moved[passed] = ~step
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
            order[position] = room.moved[passed]
    return length
