"""Check that the history of a user-defined workload (a `Promise`) is linearizable with respect to
its *model*: a plain Python class with a method for each operation. Each key is checked by itself.

The search for a linearization needs states that never change and can be hashed, and a user's model
is neither. So each step runs on a copy, and the search sees only a number for each distinct state.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Hashable, Sequence
from copy import deepcopy
from enum import Enum
from typing import Any, Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from reprise.cluster.systems.system import Fail
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.linearizable.calls import CallKind, Calls
from reprise.harness.checkers.linearizable.search import Found, SearchLimits, search
from reprise.harness.checkers.linearizable.sequential import IMPOSSIBLE, Model, ModelAction
from reprise.harness.history.paired import NEVER, Paired
from reprise.harness.history.promise_calls import ARGS, describe_call
from reprise.harness.history.shown import brief
from reprise.workloads.promise.calls import IMMUTABLE, Call, CallLog, CallView, call_of, copied
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.rules import PromiseMistake, mistake_of

WORK_MAX: Final = 20_000_000
"""The budget of one search, in items of state that are copied. A clock would not be repeatable."""
_CALL_WORK: Final = 60
_STEP_WORK: Final = 8
"""What a call of the model and a step of the search cost beside that."""
_UNDECIDED_KEYS_MAX: Final = 2
"""After so many keys have used up the budget, each further one gets a hundredth of it."""
_LATE_READS: Final = 20
"""The second search lets an operation of unknown outcome take effect so many reads later."""
_REFUSED: Final = object()


class ModelVerdict(NamedTuple):
    """The verdict about one key; unless it is valid, with the operations that show why."""

    valid: Valid
    words: str = ""
    operations: Sequence[Paired] = ()
    is_mistake: bool = False
    """Whether it is unknown because the model has raised an exception."""


class _OutOfBudget(Exception):
    """The search has done all the work that it may."""


def check_model(
    definition: Definition, operations: Sequence[Paired], work_max: int = WORK_MAX
) -> list[ModelVerdict]:
    """Return the outcome for each key, and a last one if a call has no key."""
    promise = definition.at(CallView(CallLog()))
    by_key: defaultdict[Hashable, list[Paired]] = defaultdict(list)
    mistakes: list[ModelVerdict] = []
    strays: list[Paired] = []
    for operation in operations:
        writes = operation.possible and not definition.actions[operation.f].reads
        if not (operation.ok or writes):
            continue
        try:
            by_key[promise.key(Call(operation.f, tuple(copied(operation.argument[ARGS]))))].append(
                operation
            )
        except Exception as error:  # noqa: BLE001 - the user's code
            if not mistakes:
                message = str(mistake_of("the key of the model", error))
                mistakes.append(ModelVerdict("unknown", message, is_mistake=True))
            if writes:
                strays.append(operation)
    outcomes = []
    undecided = 0
    for own in by_key.values():
        work = work_max if undecided < _UNDECIDED_KEYS_MAX else work_max // 100
        try:
            outcomes.append(_Key(definition, own).check(work))
            if outcomes[-1].valid is False and not _stands(definition, own, strays, work):
                message = f"{mistakes[0].words}; without such calls, {outcomes[-1].words}"
                outcomes[-1] = ModelVerdict("unknown", message, is_mistake=True)
            undecided += outcomes[-1].valid == "unknown"
        except PromiseMistake as mistake:
            outcomes.append(ModelVerdict("unknown", str(mistake), is_mistake=True))
    return outcomes + mistakes


def _stands(
    definition: Definition, own: Sequence[Paired], strays: Sequence[Paired], work: int
) -> bool:
    """Return whether a key is violated, whichever of the writes without a key belong to it."""
    if not strays:
        return True
    optional = [replace(stray, type="info", returned=NEVER) for stray in strays]
    together = sorted([*own, *optional], key=lambda operation: operation.called)
    try:
        return _Key(definition, together).check(work).valid is False
    except PromiseMistake:
        return False


class _Key:
    """The operations of one key, and the states that the model has reached for them."""

    def __init__(self, definition: Definition, operations: Sequence[Paired]) -> None:
        self._operations = operations
        self._calls = [*map(call_of, operations)]
        self._reads = [definition.actions[operation.f].reads for operation in operations]
        # Equal calls share the row of the first, by which the search knows them to be equal.
        self._asked = _first_rows([(call.name, call.args) for call in self._calls])
        self._alike = _first_rows(
            [(call.name, call.args, call.result, call.ok) for call in self._calls]
        )
        self._models = [definition.kind.model()]
        self._numbers: dict[Hashable, int] = {}
        self._sizes = [0]
        self._applied: dict[tuple[int, int], tuple[int, Any]] = {}
        self._work_left = 0

    def check(self, work: int) -> ModelVerdict:
        """Return the verdict. Raises PromiseMistake.

        Each operation of unknown outcome may double the orders, for all the rest of the history.
        Most take effect at once or never, so the first searches try only that.
        """
        found = first = self._search(work, self._expiries(0))
        if not all(call.ok for call in self._calls):
            if found.valid is False:
                found = self._search(work // 4, self._expiries(_LATE_READS))
            if found.valid is not True:
                found = self._search(work, [NEVER] * len(self._calls))
        if found.valid is True:
            return ModelVerdict(True)
        if found.valid is False:
            return self._dead_end(found)
        message = "the search for an order that fits the model is out of budget"
        if first.valid is False:
            suspect = self._dead_end(first).words
            message += f"; unless an operation of unknown outcome took effect late, {suspect}"
        return ModelVerdict("unknown", f"{message}; split the model by key(), or lower the --rate")

    def _expiries(self, further: int) -> list[int]:
        """Return for each operation the end of the first read that began after it was over, or
        that of so many `further` reads.
        """
        answers = [operation for operation in self._operations if operation.ok]
        reads = [
            operation
            for operation, reads in zip(self._operations, self._reads, strict=True)
            if reads
        ]
        witnesses = reads or answers
        began_ns = [witness.called_ns for witness in witnesses]
        ends = [witness.returned for witness in witnesses[further:]] + [NEVER] * (further + 1)
        return [
            ends[bisect_left(began_ns, operation.returned_ns + 1)]
            if operation.returned_ns >= 0
            else NEVER
            for operation in self._operations
        ]

    def _search(self, work: int, expiries: Sequence[int]) -> Found:
        zeros = np.zeros(len(self._calls), dtype=np.int64)
        calls = Calls(
            called=np.array([operation.called for operation in self._operations]),
            returned=np.array([operation.returned for operation in self._operations]),
            key=zeros,
            kind=np.where(self._reads, CallKind.READ, CallKind.WRITE),
            value=np.array(self._alike),
            value_to=zeros,
        )
        self._work_left = work
        try:
            return search(
                calls,
                Model(0, (CallKind.READ, CallKind.WRITE), self._step),
                SearchLimits(),
                expiries,
            )
        except _OutOfBudget:
            return Found(valid="unknown", steps=0)

    def _step(self, state: int, action: ModelAction) -> Any:
        self._work_left -= _STEP_WORK
        if self._work_left < 0:
            raise _OutOfBudget
        after, expected = self._apply(state, action.value)
        if expected is _REFUSED:
            return IMPOSSIBLE
        fits = not action.known or _matches(expected, self._calls[action.value].result)
        return after if fits else IMPOSSIBLE

    def _apply(self, state: int, row: int) -> tuple[int, Any]:
        """Return the state after a call, and what the model returns."""
        asked = (state, self._asked[row])
        if asked not in self._applied:
            call = self._calls[row]
            self._work_left -= _CALL_WORK + self._sizes[state]
            try:
                model = deepcopy(self._models[state])
                expected = getattr(model, call.name)(*copied([*call.args]))
                self._applied[asked] = state if self._reads[row] else self._number(model), expected
            except (AssertionError, Fail):
                self._applied[asked] = state, _REFUSED
            except Exception as error:
                raise mistake_of("the model", error) from error
        return self._applied[asked]

    def _number(self, model: object) -> int:
        snapshot = _Snapshot()
        number = self._numbers.setdefault(snapshot.of(model), len(self._models))
        if number == len(self._models):
            self._models.append(model)
            self._sizes.append(snapshot.items)
        return number

    def _dead_end(self, found: Found) -> ModelVerdict:
        """Return the operation at which the longest order ends, and what the model says there."""
        # The search has appended whatever operations of unknown outcome it could; none helped.
        order = [*found.order]
        while order and not self._calls[order[-1]].ok:
            order.pop()
        state = 0
        for row in order:
            state, _ = self._apply(state, row)
        row = min(found.stuck, key=lambda row: self._operations[row].returned)
        _, expected = self._apply(state, row)
        stuck = self._operations[row]
        instead = "refuses that call" if expected is _REFUSED else f"returns {brief(expected)}"
        message = (
            f"{describe_call(stuck.f, stuck.argument)} returned {brief(self._calls[row].result)}, "
            f"which fits no order of the operations; after the longest order, the model {instead}"
        )
        # The fault that matters mostly lies after the last read that still fitted.
        before = [index for index in order if self._operations[index].returned < stuck.called]
        witnesses = [index for index in before if self._reads[index]] or before
        return ModelVerdict(
            False, message, [self._operations[index] for index in [*witnesses[-1:], row]]
        )


def _first_rows(values: Sequence[Any]) -> list[int]:
    """Return for each value the position of the first that is the same."""
    first: dict[Hashable, int] = {}
    return [first.setdefault(_Snapshot().of(value), row) for row, value in enumerate(values)]


def _matches(expected: Any, result: Any) -> bool:
    """Return whether the client's `result` is the model's.

    JSON has no sets and no tuples. So a set matches a list in any order, also inside a list or a
    dict.
    """
    if isinstance(expected, set | frozenset) and isinstance(result, list):
        rows = [tuple(row) if isinstance(row, list) else row for row in result]
        try:
            return len(rows) == len(expected) and {*rows} == expected
        except TypeError:  # what cannot be hashed is in no set
            return False
    if expected == result:
        return True
    if isinstance(expected, list | tuple) and isinstance(result, list | tuple):
        return len(expected) == len(result) and all(map(_matches, expected, result))
    if isinstance(expected, dict) and isinstance(result, dict) and expected.keys() == result.keys():
        return all(_matches(item, result[key]) for key, item in expected.items())
    return False


class _Snapshot:
    """Makes a key of a value, and counts its `items`. Values with equal keys behave alike."""

    def __init__(self) -> None:
        self.items = 0
        self._seen: dict[int, tuple[int, object]] = {}
        """By id: the number of a mutable part, and the part, whose id must stay in use."""

    def of(self, value: Any) -> Hashable:
        kind: Any = type(value)
        if kind in IMMUTABLE or isinstance(value, Enum) or callable(value):
            return kind, value
        if kind is tuple:
            return self._all(value)
        if id(value) in self._seen:  # two attributes share it, or it contains itself
            return self._seen[id(value)][0]
        self._seen[id(value)] = len(self._seen), value
        if kind in (set, frozenset):
            return kind, frozenset(self._all(value))
        if kind in (list, deque):
            return kind, self._all(value)
        if kind in (dict, defaultdict):  # with its order, which a model may depend on
            return kind, self._all(value), self._all(value.values())
        # Any other object is what `copy` would rebuild it from: arguments, state, items and pairs.
        parts = value.__reduce_ex__(4)
        return kind, self._all([*parts[1:3], *(tuple(more or ()) for more in parts[3:5])])

    def _all(self, values: Any) -> tuple[Hashable, ...]:
        self.items += len(values)
        if {int, str}.issuperset(map(type, values)):
            return tuple(values)
        self.items += 4 * len(values)
        return tuple(map(self.of, values))
