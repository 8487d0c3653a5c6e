"""Checks an excerpt of a history: the state in which each key began is unknown.

Only the operations that can come first see that state, so few states are worth trying. Each is a
`InitialState`: operations before the history that produce it. A key is linearizable if it is so
after one of its starts. All keys try their first start together, then the rest their second, and so
on, with the monitors and searches that `judge` has for any history.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice, product
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from reprise.harness.checkers.linearizable.calls import (
    ANYONE,
    INFINITY,
    NIL,
    CallKind,
    Calls,
    Column,
)
from reprise.harness.checkers.linearizable.judge import LinearizabilityResult, judge
from reprise.harness.checkers.linearizable.reentrant import REENTRANT
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.search_driver import LISTING, VECTORS
from reprise.harness.checkers.linearizable.vectors import register_accesses

STARTS_MAX: Final = 256
"""Starts that are tried for a key; if there are more and none of these fits, it is unknown."""

_EXPLAINED_MAX: Final = 8
"""Starts of an invalid key among which the one that fits longest is looked for."""

_READS_MAX, _SUMS_MAX = 32, 1 << 16
"""Reads of a counter that narrow down its start, and sums of concurrent adds for each."""


class _Step(msgspec.Struct, frozen=True):
    """An operation before the history."""

    kind: int
    value: int = NIL
    value_to: int = NIL
    items: Sequence[int] = ()


class InitialState(msgspec.Struct, frozen=True):
    """One initial state of a key. The rows `seen_by` suggest it, `dropped` ones change nothing
    after it, and `amount` is taken off all reads of a counter.
    """

    steps: Sequence[_Step] = ()
    seen_by: Sequence[int] = ()
    dropped: Sequence[int] = ()
    amount: int = 0


_Starts = Iterator[InitialState | None]
"""None stands for further starts that were not worked out."""


def judge_from_any_start(calls: Calls, model: str, budget: SearchLimits) -> LinearizabilityResult:
    """Check every key as `judge` does, for a model of `STARTS`; the starts share the budget."""
    if not len(calls):
        return judge(calls, model, budget)
    by_key = np.argsort(calls.key, kind="stable")
    parts = np.split(by_key, np.flatnonzero(np.diff(calls.key[by_key])) + 1)
    rows = {int(calls.key[part[0]]): part for part in parts}
    each = np.ones(calls.keys, np.int64)
    starts: dict[int, list[InitialState]] = {}
    for key, part in rows.items():
        found = list(islice(STARTS[model](calls.select(part)), STARTS_MAX + 1))
        starts[key] = [start for start in found[:STARTS_MAX] if start is not None]
        each[key] = 0 if len(starts[key]) == len(found) else -1
    rounds = max(map(len, starts.values()))
    share = replace(budget, steps_max=max(1, budget.steps_max // rounds))
    judgements = []
    for turn in range(rounds):
        tried = {
            key: candidates[turn]
            for key, candidates in starts.items()
            if turn < len(candidates) and each[key] < 1
        }
        if not tried:
            break
        judgements.append(judge(_begun(calls, rows, tried)[0], model, share, explain=False))
        for key in tried:
            each[key] = judgements[-1].each[key] or each[key]
    merged = replace(
        next(
            (judgement for judgement in judgements if judgement.valid == "unknown"), judgements[0]
        ),
        valid=False if (each == 0).any() else "unknown" if (each < 0).any() else True,
        each=each,
        steps=sum(judgement.steps for judgement in judgements),
    )
    if merged.valid is not False:
        return merged
    key = int(np.argmax(each == 0))
    tries = starts[key][:_EXPLAINED_MAX]
    shown = [_explained(calls, rows[key], start, model, share) for start in tries]
    window, general, _ = max(shown, key=lambda candidate: (candidate[1], candidate[2]))
    return replace(merged, window=window, whatever_before=general)


def _explained(
    calls: Calls, rows: Column, start: InitialState, model: str, budget: SearchLimits
) -> tuple[tuple[int, ...], bool, int]:
    """Return a counterexample for one start of a key, whether it holds for all, and its
    last row.
    """
    key = int(calls.key[rows[0]])
    begun, origin = _begun(calls, {key: rows}, {key: start})
    found = judge(begun, model, budget)
    window = origin[list(found.window)]
    general = found.whatever_before and bool((window >= 0).all())
    window = window[window >= 0]
    seen_by = rows[[] if general else list(start.seen_by)]
    if model == VECTORS:
        row, register, _, _ = register_accesses(calls)
        related = row[np.isin(register, register[np.isin(row, window)])]
        seen_by = np.intersect1d(seen_by, related)
    return tuple(np.union1d(window, seen_by).tolist()), general, int(window.max(initial=-1))


def _begun(
    calls: Calls, rows: Mapping[int, Column], starts: Mapping[int, InitialState]
) -> tuple[Calls, Column]:
    """Return the keys of `starts`, each after its start, and the row of `calls` or -1 for
    each row.
    """
    kept = [np.delete(rows[key], list(start.dropped)) for key, start in starts.items()]
    origin = np.sort(np.concatenate(kept))
    later = calls.select(origin)
    amounts = np.zeros(calls.keys, np.int64)
    amounts[list(starts)] = [start.amount for start in starts.values()]
    steps = [(key, step) for key, start in starts.items() for step in start.steps]
    shift = 2 * len(steps)

    def joined(first: Sequence[int], rest: Column) -> Column:
        return np.concatenate([np.array(first, np.int64), rest])

    sizes = joined([0, *(len(step.items) for _, step in steps)], later.sizes())
    begun = Calls(
        called=joined(range(0, shift, 2), later.called + shift),
        returned=joined(range(1, shift, 2), np.minimum(later.returned + shift, INFINITY)),
        key=joined([key for key, _ in steps], later.key),
        kind=joined([step.kind for _, step in steps], later.kind),
        value=joined(
            [step.value for _, step in steps],
            later.value - np.where(later.kind == CallKind.READ, amounts[later.key], 0),
        ),
        value_to=joined([step.value_to for _, step in steps], later.value_to),
        begin=np.cumsum(sizes),
        items=joined([item for _, step in steps for item in step.items], later.items),
    )
    return begun, joined([-1] * len(steps), origin)


def _can_be_first(calls: Calls, *kinds: CallKind) -> Column:
    """Return the rows of `kinds` that were called before any of them returned."""
    chosen = np.isin(calls.kind, kinds)
    return np.flatnonzero(chosen & (calls.called < calls.returned[chosen].min(initial=INFINITY)))


def _register_starts(calls: Calls) -> _Starts:
    """Yield a value that was seen and never written, or else all that can have been seen first."""
    kind, definite = calls.kind, calls.returned < INFINITY
    sees = (kind == CallKind.CAS) | ((kind == CallKind.READ) & definite)
    written = np.concatenate(
        [calls.value[kind == CallKind.WRITE], calls.value_to[kind == CallKind.CAS]]
    )
    rows = np.flatnonzero(sees & definite & ~np.isin(calls.value, written))[:1]
    values: dict[int, list[int]] = {}
    if not len(rows):
        rows = _can_be_first(calls, CallKind.READ, CallKind.WRITE, CallKind.CAS)
        values[NIL] = []
        if (kind == CallKind.CAS_REFUSED).any():
            values[int(max(calls.value.max(), calls.value_to.max())) + 1] = []
    values |= {int(calls.value[row]): [row] for row in rows[sees[rows]].tolist()}
    for value, seen_by in values.items():
        yield InitialState([_Step(CallKind.WRITE, value)] if value != NIL else [], seen_by)


def _vector_starts(calls: Calls) -> _Starts:
    """Yield every combination of the values with which each register can have begun."""
    written: set[tuple[int, int]] = set()
    first_return: dict[int, int] = {}
    reads = []
    columns = (column.tolist() for column in register_accesses(calls))
    for row, register, value, is_write in zip(*columns, strict=True):
        returned = int(calls.returned[row])
        first_return[register] = min(returned, first_return.get(register, INFINITY))
        if is_write:
            written.add((register, value))
        elif returned < INFINITY:
            reads.append((register, value, row))
    choices: dict[int, dict[int, int]] = {}
    for register, value, row in reads:
        if calls.called[row] < first_return[register]:
            choices.setdefault(register, {}).setdefault(value, row)
    for register, value, row in reversed(reads):
        if (register, value) not in written:
            choices[register] = {value: row}
    for chosen in product(*(values.items() for values in choices.values())):
        pairs = zip(choices, chosen, strict=True)
        items = [number for register, (value, _) in pairs for number in (register, value)]
        steps = [_Step(CallKind.WRITE_MANY, items=items)] if items else []
        yield InitialState(steps, [row for _, row in chosen])


def _list_starts(calls: Calls) -> _Starts:
    """Yield what a first read saw, without the items at its end that can have been appended."""
    if not np.isin(calls.kind, LISTING).any():
        yield from _register_starts(calls)
        return
    appends = calls.kind == CallKind.APPEND
    lists: dict[tuple[int, ...], list[int]] = {}
    for row in _can_be_first(calls, CallKind.READ, CallKind.READ_LIST, CallKind.WRITE).tolist():
        if calls.kind[row] == CallKind.WRITE or calls.returned[row] == INFINITY:
            continue
        items = calls.items_of(row) if calls.value[row] == NIL else (int(calls.value[row]),)
        appended = set(calls.value[appends & (calls.called < calls.returned[row])].tolist())
        longest = len(items) - int((appends & (calls.returned < calls.called[row])).sum())
        shortest = len(items)
        while shortest and items[shortest - 1] in appended:
            shortest -= 1
        lists |= {items[:length]: [row] for length in range(shortest, max(shortest, longest) + 1)}
    for items, seen_by in (lists or {(): []}).items():
        yield InitialState([_Step(CallKind.APPEND, item) for item in items], seen_by)


def _set_starts(calls: Calls) -> _Starts:
    """Yield the elements that every read has: with fewer, no more reads are explained."""
    reads = np.flatnonzero(
        (calls.kind == CallKind.READ_LIST) & (calls.returned < INFINITY)
    ).tolist()
    always = set(calls.items_of(reads[0])) if reads else set()
    for row in reads[1:]:
        always.intersection_update(calls.items_of(row))
    elements = sorted(always)
    again = np.flatnonzero((calls.kind == CallKind.ADD) & np.isin(calls.value, elements))
    yield InitialState(
        [_Step(CallKind.ADD, element) for element in elements], dropped=again.tolist()
    )


def _counter_starts(calls: Calls) -> _Starts:
    """Yield the amounts that each of the first reads allows: its value, less the adds before it and
    some of those that overlap it.
    """
    adds = calls.kind == CallKind.ADD
    reads = np.flatnonzero(~adds & (calls.returned < INFINITY))
    reads = reads[np.argsort(calls.returned[reads])][:_READS_MAX]
    allowed: set[int] = set()
    seen_by = reads[:1].tolist()
    for row in reads.tolist():
        before = adds & (calls.returned < calls.called[row])
        amounts = {int(calls.value[row]) - sum(calls.value[before].tolist())}
        for add in calls.value[adds & ~before & (calls.called < calls.returned[row])].tolist():
            amounts |= {amount - add for amount in amounts}
            if len(amounts) > _SUMS_MAX:
                break
        else:
            if allowed and not allowed & amounts:
                allowed = {min(allowed)}  # none fits, and one is enough to show it
                break
            allowed = allowed & amounts or amounts
    yield from (InitialState(seen_by=seen_by, amount=amount) for amount in sorted(allowed) or [0])
    if len(reads) and not allowed:
        yield None


def _lock_starts(calls: Calls, *, reentrant: bool = False) -> _Starts:
    """Yield a free lock, and one held by an owner that can release it before anybody
    else succeeds.
    """
    yield InitialState()
    limit = int(calls.value_to.max()) if reentrant else 1
    definite, releases = calls.returned < INFINITY, calls.kind == CallKind.RELEASE
    for owner in dict.fromkeys(
        calls.value[_can_be_first(calls, CallKind.ACQUIRE, CallKind.RELEASE)]
    ):
        others = definite & (calls.value != owner)
        own = (calls.value == owner) | (calls.value == ANYONE)
        early = own & (calls.called < calls.returned[others].min(initial=INFINITY))
        released = np.flatnonzero(early & releases).tolist()[: limit or None]
        for holds in range(1, len(released) + 1):
            acquire = _Step(CallKind.ACQUIRE, int(owner), limit if reentrant else NIL)
            yield InitialState([acquire] * holds, released[:1])


STARTS: Final[dict[str, Callable[[Calls], _Starts]]] = {
    "register": _register_starts,
    "cas-register": _register_starts,
    "refusing-register": _register_starts,
    VECTORS: _vector_starts,
    "kv": _list_starts,
    "set": _set_starts,
    "counter": _counter_starts,
    "mutex": _lock_starts,
    REENTRANT: lambda calls: _lock_starts(calls, reentrant=True),
}
"""Sequential model -> the starts of one key; there is at least one."""
