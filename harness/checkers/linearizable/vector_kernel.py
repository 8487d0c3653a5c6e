"""The search of `search`, compiled, for transactions on several registers (`vectors`). One call
searches all keys.

Depth first, as in `search_kernel`: take the step that fits and returns first, take all steps that
are free, and continue; at a dead end, undo. The state has one pair for each register, and
overwritten pairs are kept so that they can be restored. A configuration is stored as a 128-bit
hash: each taken step and each pair of the state has two random marks, and a set is their exclusive
or (Zobrist). These rules lose no linearization:

* A step is taken at once if no other step needs what it writes or overwrites. This includes all
  reads.
* A pair that a definite step still needs is not overwritten if no remaining step can write it
  again.
* A crashed step is taken only if a definite step needs what it writes.
* A history in which a value was read that no step can have written is illegal.

A hash collision can only make a history look *illegal*, so `vector_search` confirms that verdict.
For the rules of compiled code see `compiled`.
"""

# ruff: noqa: PLR0917 - compiled functions know no keyword-only arguments

from typing import Any, NamedTuple

from reprise.harness.checkers.linearizable.calls import INFINITY
from reprise.harness.checkers.linearizable.compiled import compiled, kernel
from reprise.harness.checkers.linearizable.vectors import VectorSteps

LEGAL, ILLEGAL, OUT_OF_STEPS, OUT_OF_ROOM = 1, 0, 2, 3
"""Results of the search of one key."""

_NONE = -1

_HASH, _OTHER_HASH, _LENGTH, _OVERWRITTEN, _REMEMBERED, _TRIED = range(6)
"""Indexes of `VectorWork.now`: two hashes of the taken steps and the state; number of taken steps;
of overwritten pairs; of stored configurations; of steps tried.
"""

NOW_PLACES = 6


class VectorWork(NamedTuple):
    """The working memory of a search. Everything but the state is restored when a key is done, and
    no two keys share a register.
    """

    following: Any
    preceding: Any
    """Definite step -> its neighbours among those not taken. The head of each key comes after
    all steps."""
    crash_taken: Any
    """Step -> whether it is a crashed one that is taken."""
    state: Any
    """Register -> its current pair."""
    demand: Any
    """Pair -> definite steps not taken that need it; `producers` counts the steps not taken that
    write it."""
    producers: Any
    trail: Any
    """The taken steps in order."""
    over: Any
    """Pairs that they overwrote, one for each write."""
    frame_length: Any
    """Depth -> length of the trail at that choice, and the rank of the last step tried."""
    frame_last: Any
    now: Any


class VectorTable(NamedTuple):
    """The hash table of stored configurations: two hashes, and whether the slot is in use; `used`
    lists these slots.
    """

    hash: Any
    other_hash: Any
    full: Any
    used: Any


class VectorAnswers(NamedTuple):
    """Key -> result. `order` has the steps of valid keys from `VectorSteps.order_begin` on."""

    ended: Any
    steps: Any
    length: Any
    """Number of steps in the order, or in the longest partial one."""
    order: Any


@compiled
def _fits(steps: VectorSteps, work: VectorWork, step: int) -> bool:
    """Return whether the state has what a step needs."""
    for at in range(steps.need_begin[step], steps.need_begin[step + 1]):
        pair = steps.need[at]
        if work.state[steps.register[pair]] != pair:
            return False
    return True


@compiled
def _others_need(steps: VectorSteps, work: VectorWork, step: int, pair: int) -> bool:
    """Return whether another definite step that is not taken needs a pair."""
    count = work.demand[pair]
    for at in range(steps.need_begin[step], steps.need_begin[step + 1]):
        count -= steps.need[at] == pair
    return bool(count > 0)


@compiled
def _is_free(steps: VectorSteps, work: VectorWork, step: int) -> bool:
    """Return whether no other step needs what a step writes or overwrites."""
    for at in range(steps.put_begin[step], steps.put_begin[step + 1]):
        pair = steps.put[at]
        overwritten = work.state[steps.register[pair]]
        if _others_need(steps, work, step, pair) or _others_need(steps, work, step, overwritten):
            return False
    return True


@compiled
def _blocks_others(steps: VectorSteps, work: VectorWork, step: int) -> bool:
    """Return whether a step overwrites a pair that another step needs and no remaining
    step writes.
    """
    for at in range(steps.put_begin[step], steps.put_begin[step + 1]):
        pair = steps.put[at]
        overwritten = work.state[steps.register[pair]]
        if (
            overwritten != pair
            and not work.producers[overwritten]
            and _others_need(steps, work, step, overwritten)
        ):
            return True
    return False


@compiled
def _is_needed(steps: VectorSteps, work: VectorWork, step: int) -> bool:
    """Return whether a definite step that is not taken needs what a crashed step writes."""
    for at in range(steps.put_begin[step], steps.put_begin[step + 1]):
        if work.demand[steps.put[at]] > 0:
            return True
    return False


@compiled
def _toggle_mark(steps: VectorSteps, work: VectorWork, step: int) -> None:
    """Add a step to the hash of taken steps, or remove it."""
    work.now[_HASH] ^= steps.mark[step]
    work.now[_OTHER_HASH] ^= steps.other_mark[step]


@compiled
def _set_pair(steps: VectorSteps, work: VectorWork, pair: int) -> int:
    """Set the register of a pair to that pair; return its previous one."""
    register = steps.register[pair]
    before = work.state[register]
    work.now[_HASH] ^= steps.pair_mark[before] ^ steps.pair_mark[pair]
    work.now[_OTHER_HASH] ^= steps.other_pair_mark[before] ^ steps.other_pair_mark[pair]
    work.state[register] = pair
    return int(before)


@compiled
def _take(steps: VectorSteps, work: VectorWork, step: int, definite: int) -> None:
    now = work.now
    if step < definite:
        before, after = work.preceding[step], work.following[step]
        work.following[before] = after
        work.preceding[after] = before
    else:
        work.crash_taken[step] = 1
    for at in range(steps.need_begin[step], steps.need_begin[step + 1]):
        work.demand[steps.need[at]] -= 1
    for at in range(steps.put_begin[step], steps.put_begin[step + 1]):
        work.producers[steps.put[at]] -= 1
        work.over[now[_OVERWRITTEN]] = _set_pair(steps, work, steps.put[at])
        now[_OVERWRITTEN] += 1
    _toggle_mark(steps, work, step)
    work.trail[now[_LENGTH]] = step
    now[_LENGTH] += 1


@compiled
def _undo(steps: VectorSteps, work: VectorWork, length: int, definite: int) -> None:
    """Undo all steps after the first `length`."""
    now = work.now
    while now[_LENGTH] > length:
        now[_LENGTH] -= 1
        step = work.trail[now[_LENGTH]]
        _toggle_mark(steps, work, step)
        for offset in range(steps.put_begin[step + 1] - steps.put_begin[step]):
            at = steps.put_begin[step + 1] - 1 - offset
            now[_OVERWRITTEN] -= 1
            _set_pair(steps, work, work.over[now[_OVERWRITTEN]])
            work.producers[steps.put[at]] += 1
        for at in range(steps.need_begin[step], steps.need_begin[step + 1]):
            work.demand[steps.need[at]] += 1
        if step < definite:
            work.following[work.preceding[step]] = step
            work.preceding[work.following[step]] = step
        else:
            work.crash_taken[step] = 0


@compiled
def _take_free_steps(steps: VectorSteps, work: VectorWork, head: int, definite: int) -> None:
    """Take every free step, until none is left."""
    progress = True
    while progress:
        progress = False
        bound = INFINITY
        step = work.following[head]
        while step < definite and steps.called[step] < bound:
            after = work.following[step]
            if _fits(steps, work, step) and _is_free(steps, work, step):
                _take(steps, work, step, definite)
                progress = True
            else:
                bound = min(bound, steps.returned[step])
            step = after


@compiled
def _next_step(
    steps: VectorSteps, work: VectorWork, key: int, head: int, definite: int, last: int
) -> int:
    """Return the next step worth trying after rank `last`, or `_NONE`: definite steps by their
    returns, then crashed ones.
    """
    bound = INFINITY
    best, best_return = _NONE, INFINITY
    step = work.following[head]
    while step < definite and steps.called[step] < bound:
        returned = steps.returned[step]
        bound = min(bound, returned)
        if (
            last < returned < best_return
            and _fits(steps, work, step)
            and not _blocks_others(steps, work, step)
        ):
            best, best_return = step, returned
        step = work.following[step]
    if best != _NONE:
        return int(best)
    begin = max(steps.crash_begin[key], last - INFINITY + 1)
    for crashed in range(begin, steps.crash_begin[key + 1]):
        if steps.called[crashed] > bound:
            break
        if (
            not work.crash_taken[crashed]
            and _is_needed(steps, work, crashed)
            and not _blocks_others(steps, work, crashed)
        ):
            return int(crashed)
    return _NONE


@compiled
def _store(work: VectorWork, table: VectorTable) -> bool:
    """Store the configuration; return whether it is new."""
    last = len(table.hash) - 1
    first_hash, second_hash = work.now[_HASH], work.now[_OTHER_HASH]
    slot = (first_hash ^ (first_hash >> 29)) & last
    while table.full[slot]:
        if table.hash[slot] == first_hash and table.other_hash[slot] == second_hash:
            return False
        slot = (slot + 1) & last
    table.full[slot] = 1
    table.hash[slot] = first_hash
    table.other_hash[slot] = second_hash
    table.used[work.now[_REMEMBERED]] = slot
    work.now[_REMEMBERED] += 1
    return True


@compiled
def _reads_unwritten(steps: VectorSteps, work: VectorWork, key: int) -> bool:
    """Return whether a definite step needs a pair that its register never has."""
    for step in range(steps.begin[key], steps.begin[key + 1]):
        for at in range(steps.need_begin[step], steps.need_begin[step + 1]):
            pair = steps.need[at]
            if not work.producers[pair] and work.state[steps.register[pair]] != pair:
                return True
    return False


@compiled
def _search(
    steps: VectorSteps,
    work: VectorWork,
    table: VectorTable,
    answers: VectorAnswers,
    key: int,
    definite: int,
    steps_max: int,
) -> int:
    """Search one key and return its result."""
    now, head = work.now, definite + key
    if _reads_unwritten(steps, work, key):
        return ILLEGAL
    _take_free_steps(steps, work, head, definite)
    depth, longest = 0, 0
    work.frame_length[0], work.frame_last[0] = now[_LENGTH], _NONE
    while work.following[head] != head:
        longest = max(longest, now[_LENGTH])
        answers.length[key] = longest
        step = _next_step(steps, work, key, head, definite, work.frame_last[depth])
        if step == _NONE:
            if depth == 0:
                return ILLEGAL
            depth -= 1
            _undo(steps, work, work.frame_length[depth], definite)
            continue
        now[_TRIED] += 1
        if now[_TRIED] > steps_max:
            return OUT_OF_STEPS
        if now[_REMEMBERED] == len(table.used):
            return OUT_OF_ROOM
        work.frame_last[depth] = steps.returned[step] if step < definite else INFINITY + step
        _take(steps, work, step, definite)
        _take_free_steps(steps, work, head, definite)
        if _store(work, table):
            depth += 1
            work.frame_length[depth], work.frame_last[depth] = now[_LENGTH], _NONE
        else:
            _undo(steps, work, work.frame_length[depth], definite)
    return LEGAL


@kernel
def run(
    steps: VectorSteps,
    work: VectorWork,
    table: VectorTable,
    answers: VectorAnswers,
    keys: Any,
    definite: int,
    most: int,
) -> None:
    """Search `keys` one after another, each with at most `most` steps tried."""
    now = work.now
    for key in keys:
        now[_TRIED] = 0
        ended = _search(steps, work, table, answers, key, definite, most)
        answers.ended[key] = ended
        answers.steps[key] = now[_TRIED]
        if ended == LEGAL:
            base = steps.order_begin[key]
            for index in range(now[_LENGTH]):
                answers.order[base + index] = work.trail[index]
            answers.length[key] = now[_LENGTH]
        _undo(steps, work, 0, definite)
        for index in range(now[_REMEMBERED]):
            table.full[table.used[index]] = 0
        now[_REMEMBERED] = 0
