"""Encodes operations as steps between small states, for the compiled search: register,
cas-register, kv, mutex.

A step may *need* a state and may *lead* to one. The state of a register is its value, of a mutex
its owner or free, of a key-value store its list. Only lists that some read returned, and their
prefixes, are states of their own, numbered as nodes of a tree. All other lists share one state, the
*sink*, which no step needs. An append leads along the edges of its value, and from any other node
into the sink. If no read returned its value, it always leads into the sink.

Everything is numbered densely over all keys, and key k starts in state k. A crashed operation that
changes nothing has no step. Definite steps are sorted by key and call, crashed ones by key, *class*
(equal need and lead) and call.
"""

from typing import Any, NamedTuple

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, CallKind, Calls, Column
from reprise.harness.checkers.linearizable.forced_order import number_values

NOTHING = -1
"""No state needed, no state led to, no value appended."""


class EncodedSteps(NamedTuple):
    """The columns of the search: one line per key, definite step, crashed class, crashed step, or
    edge, in this order.
    """

    begin: Any
    """Key -> its first definite step (with one extra line at the end)."""
    crash_begin: Any
    """Key -> its first crashed class."""
    order_begin: Any
    """Key -> its first step if definite and crashed steps are counted together."""
    called: Any
    returned: Any
    need: Any
    lead: Any
    append: Any
    step_class: Any
    class_begin: Any
    """Crashed class -> its first crashed step."""
    crash_need: Any
    crash_lead: Any
    crash_append: Any
    crash_step_class: Any
    crash_called: Any
    crash_of: Any
    """Crashed step -> its crashed class."""
    edge_begin: Any
    """Appended value -> its first edge."""
    edge_from: Any
    edge_to: Any
    mark: Any
    """Two random numbers for each step, definite ones first, for the hash of the set of taken
    steps.
    """
    other_mark: Any


class Encoded(msgspec.Struct, frozen=True, kw_only=True):
    """Steps, the row of each step (definite ones first), and the number of keys, states and
    classes.
    """

    steps: EncodedSteps
    rows: Column
    keys: int
    states: int
    classes: int
    lists: bool
    """Whether states are lists, so that the last state is the sink."""


class _Transitions(msgspec.Struct):
    """What each row needs and leads to, and the edges of appended values."""

    need: Column
    lead: Column
    append: Column
    states: int
    edges: list[tuple[int, int, int]]
    """(value, from, to)"""
    lists: bool = False


def encode(calls: Calls, model: str) -> Encoded:
    """Encode all keys of `calls`."""
    transitions = _ENCODERS[model](calls)
    definite = calls.returned < INFINITY
    changes = (transitions.lead >= 0) | (transitions.append >= 0)
    width = transitions.states + 2
    breadth = width + int(transitions.append.max(initial=0)) + 2
    target = np.where(transitions.append >= 0, width + transitions.append, transitions.lead + 1)
    found, step_class = np.unique((transitions.need + 1) * breadth + target, return_inverse=True)
    by_key = np.argsort(calls.key, kind="stable")
    definite_rows = by_key[definite[by_key]]
    crashed = np.flatnonzero(~definite & changes)
    crashed_rows = crashed[
        np.lexsort((calls.called[crashed], step_class[crashed], calls.key[crashed]))
    ]
    return Encoded(
        steps=_columns(
            calls, transitions, step_class.astype(np.int64), definite_rows, crashed_rows
        ),
        rows=np.concatenate([definite_rows, crashed_rows]),
        keys=calls.keys,
        states=transitions.states,
        classes=len(found),
        lists=transitions.lists,
    )


def _columns(
    calls: Calls,
    transitions: _Transitions,
    step_class: Column,
    definite_rows: Column,
    crashed_rows: Column,
) -> EncodedSteps:
    lines = np.arange(calls.keys + 1)
    key, crash_key = calls.key[definite_rows], calls.key[crashed_rows]
    is_first = np.ones(len(crashed_rows), dtype=np.bool_)
    is_first[1:] = (np.diff(crash_key) != 0) | (np.diff(step_class[crashed_rows]) != 0)
    heads = np.flatnonzero(is_first)
    begin = np.searchsorted(key, lines)
    edges = np.array(sorted(transitions.edges), dtype=np.int64).reshape(-1, 3)
    values = np.arange(int(transitions.append.max(initial=-1)) + 2)
    count = len(definite_rows) + len(crashed_rows)
    return EncodedSteps(
        begin=begin,
        crash_begin=np.searchsorted(crash_key[heads], lines),
        order_begin=begin + np.searchsorted(crash_key, lines),
        called=calls.called[definite_rows],
        returned=calls.returned[definite_rows],
        need=transitions.need[definite_rows],
        lead=transitions.lead[definite_rows],
        append=transitions.append[definite_rows],
        step_class=step_class[definite_rows],
        class_begin=np.append(heads, len(crashed_rows)),
        crash_need=transitions.need[crashed_rows[heads]],
        crash_lead=transitions.lead[crashed_rows[heads]],
        crash_append=transitions.append[crashed_rows[heads]],
        crash_step_class=step_class[crashed_rows[heads]],
        crash_called=calls.called[crashed_rows],
        crash_of=np.cumsum(is_first) - 1,
        edge_begin=np.searchsorted(edges[:, 0], values),
        edge_from=edges[:, 1].copy(),
        edge_to=edges[:, 2].copy(),
        mark=marks(count, 1),
        other_mark=marks(count, 2),
    )


def marks(count: int, series: int) -> Column:
    """Return `count` pseudorandom numbers (splitmix64), always the same for one `series`."""
    z = np.arange(1, count + 1, dtype=np.uint64) + np.uint64(series << 48)
    z *= np.uint64(0x9E3779B97F4A7C15)
    z = (z ^ (z >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
    z = (z ^ (z >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
    signed: Column = (z ^ (z >> np.uint64(31))).view(np.int64)
    return signed


def _register(calls: Calls) -> _Transitions:
    kind = calls.kind
    cas = kind == CallKind.CAS
    (code, code_to), states = number_values(calls.key, calls.value, calls.value_to)
    need = np.where(kind == CallKind.WRITE, NOTHING, code)
    lead = np.where(
        kind == CallKind.WRITE, code, np.where(cas & (code != code_to), code_to, NOTHING)
    )
    return _Transitions(need, lead, np.full(len(calls), NOTHING), states, [])


def _mutex(calls: Calls) -> _Transitions:
    (held,), states = number_values(calls.key, calls.value + 1)
    acquires = calls.kind == CallKind.ACQUIRE
    need, lead = np.where(acquires, calls.key, held), np.where(acquires, held, calls.key)
    return _Transitions(need, lead, np.full(len(calls), NOTHING), states, [])


def _kv(calls: Calls) -> _Transitions:
    kind, definite = calls.kind, calls.returned < INFINITY
    if not np.isin(kind, (CallKind.APPEND, CallKind.READ_LIST)).any():
        return _register(calls)
    need, lead, append = (np.full(len(calls), NOTHING) for _ in range(3))
    nodes: dict[tuple[int, int], int] = {}
    keys = calls.keys
    key, value = calls.key.tolist(), calls.value.tolist()
    reading = (kind == CallKind.READ_LIST) | (kind == CallKind.READ)
    for row in np.flatnonzero(reading & definite).tolist():
        node = key[row]
        items = calls.items_of(row)
        if kind[row] == CallKind.READ and value[row] != NIL:
            items = (value[row],)
        for item in items:
            node = nodes.setdefault((node, item), keys + len(nodes))
        need[row] = node
    sink = keys + len(nodes)
    for row in np.flatnonzero(kind == CallKind.WRITE).tolist():
        lead[row] = nodes.get((key[row], value[row]), sink)
    seen_values = sorted({item for _, item in nodes})
    appends = kind == CallKind.APPEND
    seen_later = appends & np.isin(calls.value, np.array(seen_values, dtype=np.int64))
    append[seen_later] = calls.value[seen_later]
    lead[appends & ~seen_later] = sink
    edges = [(item, node, after) for (node, item), after in nodes.items()]
    return _Transitions(need, lead, append, sink + 1, edges, lists=True)


_ENCODERS = {"register": _register, "cas-register": _register, "mutex": _mutex, "kv": _kv}
