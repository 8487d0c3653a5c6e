"""The models as sequential objects in plain Python. They define what a correct result is.

A model has an initial state and a step function (state, action) -> next state, or `IMPOSSIBLE` if
the action cannot have had its result in that state. States are hashable. The monitors do not use
these models, so the verifier and the tests, which do, are independent of them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from reprise.harness.checkers.linearizable.calls import ANYONE, INFINITY, NIL, CallKind, Calls

IMPOSSIBLE = object()
"""The next state of an action whose result does not fit."""

ModelState = Any


class ModelAction(msgspec.Struct, frozen=True):
    """The effect of one operation; `known` is whether it returned, so that its result is known."""

    kind: CallKind
    value: int
    value_to: int
    items: tuple[int, ...]
    known: bool


class Model(msgspec.Struct, frozen=True):
    """A sequential object: initial state, supported kinds of operations, and step function."""

    initial: ModelState
    kinds: tuple[CallKind, ...]
    step: Callable[[ModelState, ModelAction], ModelState]


def _register(state: ModelState, action: ModelAction) -> ModelState:
    kind = action.kind
    if kind == CallKind.WRITE:
        return action.value
    if kind == CallKind.CAS:
        return action.value_to if state == action.value else IMPOSSIBLE
    if kind == CallKind.CAS_REFUSED:
        return state if state != action.value else IMPOSSIBLE
    return state if state == action.value or not action.known else IMPOSSIBLE


def _kv(state: ModelState, action: ModelAction) -> ModelState:
    kind = action.kind
    if kind == CallKind.WRITE:
        return (action.value,)
    if kind == CallKind.APPEND:
        return (*state, action.value)
    items = action.items
    if kind == CallKind.READ:
        items = () if action.value == NIL else (action.value,)
    return state if state == items or not action.known else IMPOSSIBLE


def _registers(state: ModelState, action: ModelAction) -> ModelState:
    registers = dict(state)
    if action.kind == CallKind.TXN_MANY:
        for is_write, register, value in zip(*[iter(action.items)] * 3, strict=True):
            if is_write:
                registers[register] = value
            elif action.known and registers.get(register, NIL) != value:
                return IMPOSSIBLE
        return tuple(sorted(registers.items()))
    pairs = list(zip(action.items[::2], action.items[1::2], strict=True))
    if action.kind == CallKind.WRITE_MANY:
        registers.update(pairs)
        return tuple(sorted(registers.items()))
    matches = all(registers.get(register, NIL) == value for register, value in pairs)
    return state if matches or not action.known else IMPOSSIBLE


def _set(state: ModelState, action: ModelAction) -> ModelState:
    if action.kind == CallKind.ADD:
        return state | {action.value}
    matches = sorted(state) == sorted(action.items)
    return state if matches or not action.known else IMPOSSIBLE


def _counter(state: ModelState, action: ModelAction) -> ModelState:
    if action.kind == CallKind.ADD:
        return state + action.value
    return state if state == action.value or not action.known else IMPOSSIBLE


def _removal(position: int) -> Callable[[ModelState, ModelAction], ModelState]:
    """Return the step function of a container that removes the element at `place`."""

    def step(state: ModelState, action: ModelAction) -> ModelState:
        if action.kind == CallKind.INSERT:
            return (*state, action.value)
        if not action.known:
            return state[1:] if position == 0 else state[:-1]
        if not state or action.value == NIL:
            return state if not state and action.value == NIL else IMPOSSIBLE
        if state[position] != action.value:
            return IMPOSSIBLE
        return state[1:] if position == 0 else state[:-1]

    return step


def _unordered_queue(state: ModelState, action: ModelAction) -> ModelState:
    """Apply an action to an unordered queue. The state is (elements, crashed removals that have
    removed nothing yet).

    A crashed removal can be deferred until another removal finds the queue empty; by then the
    crashed ones must have removed everything that was left.
    """
    elements, deferred = state
    if action.kind == CallKind.INSERT:
        return tuple(sorted((*elements, action.value))), deferred
    if not action.known:
        return elements, deferred + 1
    if action.value == NIL:
        return IMPOSSIBLE if len(elements) > deferred else ((), deferred - len(elements))
    if action.value not in elements:
        return IMPOSSIBLE
    position = elements.index(action.value)
    return elements[:position] + elements[position + 1 :], deferred


_FREE = -1
"""State of a free lock; otherwise the state is its owner."""


def _mutex(state: ModelState, action: ModelAction) -> ModelState:
    if action.kind == CallKind.ACQUIRE:
        return action.value if state == _FREE else IMPOSSIBLE
    return _FREE if state == action.value else IMPOSSIBLE


def _reentrant_mutex(state: ModelState, action: ModelAction) -> ModelState:
    """Apply an action to a lock whose state is (owner, holds); see `reentrant`."""
    owner, holds = state
    if ANYONE not in (owner, action.value) and owner != action.value:
        return IMPOSSIBLE
    owner = max(owner, action.value)
    if action.kind == CallKind.ACQUIRE:
        return IMPOSSIBLE if 0 < action.value_to <= holds else (owner, holds + 1)
    return (owner if holds > 1 else ANYONE, holds - 1) if holds else IMPOSSIBLE


_CONTAINER = (CallKind.INSERT, CallKind.REMOVE)

MODELS = {
    "register": Model(NIL, (CallKind.READ, CallKind.WRITE), _register),
    "cas-register": Model(NIL, (CallKind.READ, CallKind.WRITE, CallKind.CAS), _register),
    "refusing-register": Model(
        NIL, (CallKind.READ, CallKind.WRITE, CallKind.CAS, CallKind.CAS_REFUSED), _register
    ),
    "kv": Model((), (CallKind.READ, CallKind.READ_LIST, CallKind.WRITE, CallKind.APPEND), _kv),
    "multi-register": Model(
        (), (CallKind.READ_MANY, CallKind.WRITE_MANY, CallKind.TXN_MANY), _registers
    ),
    "set": Model(frozenset(), (CallKind.ADD, CallKind.READ_LIST), _set),
    "counter": Model(0, (CallKind.ADD, CallKind.READ), _counter),
    "queue": Model((), _CONTAINER, _removal(0)),
    "stack": Model((), _CONTAINER, _removal(-1)),
    "unordered-queue": Model(((), 0), _CONTAINER, _unordered_queue),
    "mutex": Model(_FREE, (CallKind.ACQUIRE, CallKind.RELEASE), _mutex),
    "reentrant-mutex": Model((ANYONE, 0), (CallKind.ACQUIRE, CallKind.RELEASE), _reentrant_mutex),
}


def actions(calls: Calls) -> list[ModelAction]:
    """Return the rows as actions."""
    rows = zip(
        calls.kind.tolist(),
        calls.value.tolist(),
        calls.value_to.tolist(),
        calls.returned.tolist(),
        strict=True,
    )
    return [
        ModelAction(CallKind(kind), value, value_to, calls.items_of(row), returned < INFINITY)
        for row, (kind, value, value_to, returned) in enumerate(rows)
    ]
