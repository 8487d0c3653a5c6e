"""The search of `search`, compiled, for objects with one small state (`encoding`). One call
searches all keys.

The search is depth first: take the step that fits and returns first in its class, take all steps
that are free, and continue; at a dead end, undo. Definite steps that are not taken form a linked
list in order of their calls, from which a step is removed and restored in constant time (Knuth's
dancing links). Of a crashed class only a count is kept, because its steps are taken in order of
their calls. A configuration is stored as its state and a 128-bit hash of the steps taken (Zobrist:
the exclusive or of two random marks per step). Four rules beyond the plain search lose no
linearization:

* A write is taken at once if no step needs its state or the current one.
* A state that a definite step still needs is not left if no step can lead back to it.
* The search backtracks as soon as an available step needs a state to which no step leads that is
  called before its return.
* A crashed step is taken only if some step needs the state to which it leads.

A hash collision can only make a history look *illegal*, so `search_driver` confirms that verdict.
For the rules of compiled code see `compiled`.
"""

# ruff: noqa: PLR0917 - compiled functions know no keyword-only arguments

from typing import Any, NamedTuple

from reprise.harness.checkers.linearizable.calls import INFINITY
from reprise.harness.checkers.linearizable.compiled import compiled, kernel
from reprise.harness.checkers.linearizable.encoding import NOTHING, EncodedSteps

LEGAL, ILLEGAL, OUT_OF_STEPS, OUT_OF_ROOM = 1, 0, 2, 3
"""Results of the search of one key."""

FREE = -9
"""State of an empty slot of the table."""

_HASH, _OTHER_HASH, _LENGTH, _OUTSTANDING, _STAMP, _REMEMBERED, PREFERENCE, GAIN, TRIED_MOST = (
    range(9)
)
"""Indexes of `SearchWork.now`: two hashes of the steps taken; their number; definite steps left
that need a state; serial number of the last scan; configurations stored; preference of this turn;
additional steps allowed for each step of the longest order; maximum number of steps.
"""


NOW_PLACES = 9


class SearchWork(NamedTuple):
    """The working memory of a search. Everything is restored when a key is done."""

    following: Any
    preceding: Any
    """Definite step -> its neighbours among those not taken. The head of each key comes after
    all steps."""
    crash_taken: Any
    """Crashed class -> number of its steps that are taken."""
    interest: Any
    """State -> steps not taken that need it. `demand` counts only definite ones, `producers`
    those that lead to it."""
    demand: Any
    producers: Any
    stamp: Any
    """Class -> the last scan that found a definite step of it available; `earliest` is the first
    return of these steps."""
    earliest: Any
    trail: Any
    """The taken steps in order."""
    wanted: Any
    """State -> the last scan in which an available step needed it; `deadline` is the first
    return of these steps."""
    deadline: Any
    frame_length: Any
    """Depth -> length of the trail at that choice, the state, and the rank of the last
    step tried.
    """
    frame_state: Any
    frame_last: Any
    now: Any


class ConfigurationTable(NamedTuple):
    """The hash table of stored configurations; `used` lists the slots in use."""

    hash: Any
    other_hash: Any
    state: Any
    used: Any


class SearchAnswers(NamedTuple):
    """Key -> result. `order` has the steps of valid keys from `EncodedSteps.order_begin` on."""

    ended: Any
    steps: Any
    length: Any
    """Number of steps in the order, or in the longest partial one."""
    stuck: Any
    """The definite step that had to come next there."""
    order: Any


@compiled
def _state_after(steps: EncodedSteps, state: int, lead: int, append: int, sink: int) -> int:
    if append >= 0:
        for edge in range(steps.edge_begin[append], steps.edge_begin[append + 1]):
            if steps.edge_from[edge] == state:
                return int(steps.edge_to[edge])
        return sink
    return lead if lead >= 0 else state


@compiled
def _update_counts(
    steps: EncodedSteps,
    work: SearchWork,
    need: int,
    lead: int,
    append: int,
    definite: int,
    change: int,
) -> None:
    """Update the counts of needed and produced states when a step is taken (-1) or undone (1)."""
    if need >= 0:
        work.interest[need] += change
        work.demand[need] += change * definite
        work.now[_OUTSTANDING] += change * definite
    if lead >= 0:
        work.producers[lead] += change
    if append >= 0:
        for edge in range(steps.edge_begin[append], steps.edge_begin[append + 1]):
            work.producers[steps.edge_to[edge]] += change


@compiled
def _take(steps: EncodedSteps, work: SearchWork, step: int) -> None:
    """Take a step; crashed steps are numbered after all definite ones."""
    definite = len(steps.called)
    now = work.now
    if step < definite:
        _update_counts(steps, work, steps.need[step], steps.lead[step], steps.append[step], 1, -1)
        before, after = work.preceding[step], work.following[step]
        work.following[before] = after
        work.preceding[after] = before
    else:
        kind = steps.crash_of[step - definite]
        _update_counts(
            steps,
            work,
            steps.crash_need[kind],
            steps.crash_lead[kind],
            steps.crash_append[kind],
            0,
            -1,
        )
        work.crash_taken[kind] += 1
    now[_HASH] ^= steps.mark[step]
    now[_OTHER_HASH] ^= steps.other_mark[step]
    work.trail[now[_LENGTH]] = step
    now[_LENGTH] += 1


@compiled
def _undo(steps: EncodedSteps, work: SearchWork, length: int) -> None:
    """Undo steps until `length` are left."""
    definite = len(steps.called)
    now = work.now
    while now[_LENGTH] > length:
        now[_LENGTH] -= 1
        step = work.trail[now[_LENGTH]]
        now[_HASH] ^= steps.mark[step]
        now[_OTHER_HASH] ^= steps.other_mark[step]
        if step < definite:
            work.following[work.preceding[step]] = step
            work.preceding[work.following[step]] = step
            _update_counts(
                steps, work, steps.need[step], steps.lead[step], steps.append[step], 1, 1
            )
        else:
            kind = steps.crash_of[step - definite]
            work.crash_taken[kind] -= 1
            _update_counts(
                steps,
                work,
                steps.crash_need[kind],
                steps.crash_lead[kind],
                steps.crash_append[kind],
                0,
                1,
            )


@compiled
def _take_free_steps(
    steps: EncodedSteps, work: SearchWork, head: int, state: int, sink: int
) -> int:
    """Take every definite step that is free; return the new state. `sink` is `NOTHING` if states
    are no lists.
    """
    progress = True
    while progress:
        progress = False
        bound = INFINITY
        step = work.following[head]
        while step != head and steps.called[step] < bound:
            need, lead = steps.need[step], steps.lead[step]
            is_matching_read = lead < 0 and steps.append[step] < 0 and need == state
            if sink >= 0:
                unobserved = state == sink and lead == sink and need < 0
            else:
                unobserved = need < 0 and not work.interest[state] and not work.interest[lead]
            if is_matching_read or unobserved:
                _take(steps, work, step)
                progress = True
                if unobserved and sink < 0:
                    state = lead
            else:
                bound = min(bound, steps.returned[step])
            step = work.following[step]
    return state


@compiled
def _next_step(
    steps: EncodedSteps, work: SearchWork, key: int, state: int, last: int, sink: int
) -> int:
    """Return the next step worth trying, by rank after `last`, or `NOTHING`."""
    head = len(steps.called) + key
    now = work.now
    now[_STAMP] += 1
    bound = INFINITY
    step = work.following[head]
    while step != head and steps.called[step] < bound:
        returned = steps.returned[step]
        bound = min(bound, returned)
        if steps.need[step] < 0 or steps.need[step] == state:
            kind = steps.step_class[step]
            if work.stamp[kind] != now[_STAMP] or returned < work.earliest[kind]:
                work.stamp[kind] = now[_STAMP]
                work.earliest[kind] = returned
        step = work.following[step]
    demand = work.demand[state]
    free = demand == 0 or work.producers[state] > 0
    best, best_rank = NOTHING, INFINITY
    step = work.following[head]
    while step != head and steps.called[step] < bound:
        returned = steps.returned[step]
        rank = returned if steps.need[step] >= 0 else returned + work.now[PREFERENCE]
        if last < rank < best_rank:
            kind = steps.step_class[step]
            if work.stamp[kind] == now[_STAMP] and work.earliest[kind] == returned:
                need = steps.need[step]
                after = _state_after(steps, state, steps.lead[step], steps.append[step], sink)
                if free or after == state or (demand == 1 and need == state):
                    best, best_rank = step, rank
        step = work.following[step]
    if best >= 0 or not free:
        return best
    return _next_crashed_step(steps, work, key, state, last, bound, sink)


@compiled
def _is_dead(steps: EncodedSteps, work: SearchWork, key: int, state: int) -> bool:
    """Return whether an available step needs a state to which no step leads that is called before
    its return.
    """
    head = len(steps.called) + key
    work.now[_STAMP] += 1
    stamp = work.now[_STAMP]
    open_states = 0
    bound, horizon = INFINITY, 0
    step = work.following[head]
    while step != head and steps.called[step] < bound:
        returned, need = steps.returned[step], steps.need[step]
        bound = min(bound, returned)
        if need >= 0 and need != state:
            if work.wanted[need] != stamp:
                work.wanted[need] = stamp
                work.deadline[need] = returned
                open_states += 1
            elif returned < work.deadline[need]:
                work.deadline[need] = returned
            horizon = max(horizon, returned)
        step = work.following[step]
    step = work.following[head]
    while open_states and step != head and steps.called[step] < horizon:
        open_states -= _unmark_wanted(
            steps, work, steps.lead[step], steps.append[step], steps.called[step], stamp
        )
        step = work.following[step]
    if open_states:
        for kind in range(steps.crash_begin[key], steps.crash_begin[key + 1]):
            step_of_kind = steps.class_begin[kind] + work.crash_taken[kind]
            if step_of_kind < steps.class_begin[kind + 1]:
                open_states -= _unmark_wanted(
                    steps,
                    work,
                    steps.crash_lead[kind],
                    steps.crash_append[kind],
                    steps.crash_called[step_of_kind],
                    stamp,
                )
    return open_states > 0


@compiled
def _unmark_wanted(
    steps: EncodedSteps, work: SearchWork, lead: int, append: int, called: int, stamp: int
) -> int:
    """Unmark the wanted states to which a step leads in time; return their number."""
    met = 0
    if lead >= 0 and work.wanted[lead] == stamp and called < work.deadline[lead]:
        work.wanted[lead] = 0
        met += 1
    if append >= 0:
        for edge in range(steps.edge_begin[append], steps.edge_begin[append + 1]):
            after = steps.edge_to[edge]
            if work.wanted[after] == stamp and called < work.deadline[after]:
                work.wanted[after] = 0
                met += 1
    return met


@compiled
def _next_crashed_step(
    steps: EncodedSteps, work: SearchWork, key: int, state: int, last: int, bound: int, sink: int
) -> int:
    """Return the next crashed step worth trying, in order of calls; they come after all definite
    ones.
    """
    best, best_call = NOTHING, INFINITY
    for kind in range(steps.crash_begin[key], steps.crash_begin[key + 1]):
        at = steps.class_begin[kind] + work.crash_taken[kind]
        if at == steps.class_begin[kind + 1]:
            continue
        call = steps.crash_called[at]
        if call > bound or call >= best_call or INFINITY + call <= last:
            continue
        need = steps.crash_need[kind]
        if need >= 0 and need != state:
            continue
        if work.stamp[steps.crash_step_class[kind]] == work.now[_STAMP]:
            continue
        after = _state_after(steps, state, steps.crash_lead[kind], steps.crash_append[kind], sink)
        if after not in (state, sink) and (sink >= 0 or work.interest[after] > 0):
            best, best_call = at, call
    return best if best < 0 else best + len(steps.called)


@compiled
def _store(table: ConfigurationTable, work: SearchWork, state: int) -> bool:
    """Store the configuration; return whether it is new."""
    now = work.now
    mask = len(table.state) - 1
    slot = (now[_HASH] ^ (state + 1)) & mask
    while table.state[slot] != FREE:
        if (
            table.state[slot] == state
            and table.hash[slot] == now[_HASH]
            and table.other_hash[slot] == now[_OTHER_HASH]
        ):
            return False
        slot = (slot + 1) & mask
    table.hash[slot] = now[_HASH]
    table.other_hash[slot] = now[_OTHER_HASH]
    table.state[slot] = state
    table.used[now[_REMEMBERED]] = slot
    now[_REMEMBERED] += 1
    return True


@compiled
def _search(
    steps: EncodedSteps,
    work: SearchWork,
    table: ConfigurationTable,
    answers: SearchAnswers,
    key: int,
    sink: int,
    steps_max: int,
) -> int:
    """Search one key. The trail is left as it is when the search ends."""
    now = work.now
    head = len(steps.called) + key
    state = _take_free_steps(steps, work, head, key, sink)
    depth = 0
    work.frame_length[0], work.frame_state[0], work.frame_last[0] = 0, state, NOTHING
    stored_max = len(table.used)
    tried = 0
    while now[_OUTSTANDING] > 0:
        if now[_LENGTH] > answers.length[key]:
            answers.length[key] = now[_LENGTH]
            answers.stuck[key] = _first_to_return(steps, work, head)
        state = work.frame_state[depth]
        step = _next_step(steps, work, key, state, work.frame_last[depth], sink)
        answers.steps[key] = tried
        if step < 0:
            _undo(steps, work, work.frame_length[depth])
            depth -= 1
            if depth < 0:
                return ILLEGAL
            continue
        if tried >= min(steps_max + now[GAIN] * answers.length[key], now[TRIED_MOST]):
            return OUT_OF_STEPS
        tried += 1
        length = now[_LENGTH]
        definite = len(steps.called)
        if step < definite:
            work.frame_last[depth] = steps.returned[step]
            if steps.need[step] < 0:
                work.frame_last[depth] += now[PREFERENCE]
            after = _state_after(steps, state, steps.lead[step], steps.append[step], sink)
        else:
            work.frame_last[depth] = INFINITY + steps.crash_called[step - definite]
            kind = steps.crash_of[step - definite]
            after = _state_after(
                steps, state, steps.crash_lead[kind], steps.crash_append[kind], sink
            )
        _take(steps, work, step)
        after = _take_free_steps(steps, work, head, after, sink)
        stored_state = after if sink >= 0 or work.interest[after] > 0 else NOTHING
        if _is_dead(steps, work, key, after) or not _store(table, work, stored_state):
            _undo(steps, work, length)
            continue
        if now[_REMEMBERED] == stored_max:
            return OUT_OF_ROOM
        depth += 1
        work.frame_length[depth], work.frame_state[depth] = length, after
        work.frame_last[depth] = NOTHING
    return LEGAL


@compiled
def _first_to_return(steps: EncodedSteps, work: SearchWork, head: int) -> int:
    """Return the definite step not taken that returns first."""
    bound, first = INFINITY, NOTHING
    step = work.following[head]
    while step != head and steps.called[step] < bound:
        if steps.returned[step] < bound:
            bound, first = steps.returned[step], step
        step = work.following[step]
    return first


@kernel
def run(
    steps: EncodedSteps,
    work: SearchWork,
    table: ConfigurationTable,
    answers: SearchAnswers,
    keys: Any,
    sink: int,
    steps_max: int,
) -> None:
    """Search `keys` one after another."""
    now = work.now
    for key in keys:
        now[_OUTSTANDING] = 0
        for step in range(steps.begin[key], steps.begin[key + 1]):
            now[_OUTSTANDING] += steps.need[step] >= 0
        ended = _search(steps, work, table, answers, key, sink, steps_max)
        answers.ended[key] = ended
        if ended == LEGAL:
            base = steps.order_begin[key]
            length = now[_LENGTH]
            for index in range(length):
                answers.order[base + index] = work.trail[index]
            step = work.following[len(steps.called) + key]
            while step < len(steps.called):
                answers.order[base + length] = step
                length += 1
                step = work.following[step]
            answers.length[key] = length
        _undo(steps, work, 0)
        for index in range(now[_REMEMBERED]):
            table.state[table.used[index]] = FREE
        now[_REMEMBERED] = 0
