"""The history as the rules of a user-defined workload (a `Promise`) see it.

A `Call` is one operation with its arguments and result, and `CallLog` holds all that have not
failed. `CallView` answers what a rule may ask about the call that it judges: which calls were
acknowledged before it began, and which may have taken effect before it ended.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable
from copy import deepcopy
from dataclasses import dataclass
from operator import attrgetter
from typing import Any, Final, Generic, NamedTuple

from reprise.harness.history.paired import NEVER, Paired
from reprise.harness.history.promise_calls import ARGS, RESULT
from reprise.workloads.promise.parts import Args_co
from reprise.workloads.promise.results import restored

IMMUTABLE: Final = frozenset({int, str, bytes, float, bool, type(None)})


@dataclass(frozen=True)
class Call(Generic[Args_co]):
    """One call of the client's method `name`. If it is not `ok`, its outcome is unknown and its
    `result` is None.
    """

    name: str
    args: Args_co
    result: Any = None
    ok: bool = False


def call_of(operation: Paired) -> Call[Any]:
    """Return an operation of the history as a call."""
    result = restored(operation.result[RESULT]) if operation.ok else None
    return Call(operation.f, tuple(operation.argument[ARGS]), result, operation.ok)


def copied(value: Any) -> Any:
    """Return a copy that a user's code may change without changing the history."""
    # The usual types are many times as fast without `deepcopy`.
    kind = type(value)
    if kind in IMMUTABLE:
        return value
    if kind in (list, tuple):
        return kind(value if IMMUTABLE.issuperset(map(type, value)) else map(copied, value))
    if kind is dict:
        return {key: copied(item) for key, item in value.items()}
    return deepcopy(value)


def _is_mutable(call: Call[Any]) -> bool:
    return not IMMUTABLE.issuperset(map(type, (call.result, *call.args)))


class CallLog:
    """The calls that have not failed, by name."""

    def __init__(self, operations: Iterable[Paired] = ()) -> None:
        """`operations` are in the order of their invocations."""
        self.possible: defaultdict[str, list[Call[Any]]] = defaultdict(list)
        self.acknowledged: defaultdict[str, list[Call[Any]]] = defaultdict(list)
        self.called: defaultdict[str, list[int]] = defaultdict(list)
        """Where in the history each of `possible` began."""
        self.returned: defaultdict[str, list[int]] = defaultdict(list)
        """Where each of `acknowledged` ended."""
        possible = [operation for operation in operations if operation.possible]
        calls = {operation.called: call_of(operation) for operation in possible}
        self._mutable = {call.name for call in calls.values() if _is_mutable(call)}
        self.asked: set[str] = set()
        """The names of the calls that rules have asked for."""
        for operation in possible:
            self.possible[operation.f].append(calls[operation.called])
            self.called[operation.f].append(operation.called)
        for operation in sorted(possible, key=attrgetter("returned")):
            if operation.ok:
                self.acknowledged[operation.f].append(calls[operation.called])
                self.returned[operation.f].append(operation.returned)

    def add(self, call: Call[Any]) -> None:
        """Add a call of a run that goes on. It lies before any moment that will be asked for."""
        if _is_mutable(call):
            self._mutable.add(call.name)
        self.possible[call.name].append(call)
        self.called[call.name].append(-1)
        if call.ok:
            self.acknowledged[call.name].append(call)
            self.returned[call.name].append(-1)

    def for_a_rule(self, name: str, calls: list[Call[Any]]) -> list[Call[Any]]:
        """Return `calls` of one name so that a rule cannot change the history through them."""
        self.asked.add(name)
        if name not in self._mutable:
            return calls
        return [Call(name, copied(call.args), copied(call.result), call.ok) for call in calls]


class CallView(NamedTuple):
    """The view of the call that lasts from `called` to `returned`; by default, that of the end."""

    log: CallLog
    called: int = NEVER
    returned: int = NEVER

    def acknowledged(self, name: str) -> list[Call[Any]]:
        """Return the calls that had succeeded before this one began."""
        count = bisect_left(self.log.returned[name], self.called)
        return self.log.for_a_rule(name, self.log.acknowledged[name][:count])

    def possible(self, name: str) -> list[Call[Any]]:
        """Return the other calls that began before this one ended, and have not failed."""
        began = self.log.called[name]
        calls = self.log.possible[name][: bisect_left(began, self.returned)]
        own = bisect_left(began, self.called)
        if own < len(calls) and began[own] == self.called:
            del calls[own]
        return self.log.for_a_rule(name, calls)
