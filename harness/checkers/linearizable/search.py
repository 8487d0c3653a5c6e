"""Searches for a linearization of the operations of one key, for any model (Wing & Gong, with
Lowe's cache of configurations).

The search takes an operation that was called before every missing return and whose result fits the
state, continues, and backtracks at a dead end. It never visits a configuration (state, operations
taken) twice. Three rules lose no linearization:

* An operation that fits and changes nothing is taken at once and never undone.
* Of several operations that do the same, the one that returns first goes first.
* A crashed operation comes last, and a crashed read never.

A search with `expiries` has a fourth: no operation directly follows a crashed one whose effect it
hides. Users' models need that, because nothing can sort out their unseen writes beforehand.

Configurations are stored, not hashed, so an invalid verdict is a proof. `search_kernel` is the
compiled version for small states.
"""

from collections.abc import Iterator, Sequence
from typing import Literal

import msgspec

from reprise.harness.checkers.linearizable.calls import INFINITY, CallKind, Calls
from reprise.harness.checkers.linearizable.sequential import (
    IMPOSSIBLE,
    Model,
    ModelAction,
    ModelState,
    actions,
)

SEES_ONLY = frozenset({CallKind.READ, CallKind.READ_LIST, CallKind.READ_MANY, CallKind.CAS_REFUSED})
"""Kinds of operations that change nothing."""


class SearchLimits(msgspec.Struct, frozen=True):
    """Limits of a search, after which it returns ``"unknown"``: steps tried, configurations stored,
    memory for these, and memory for just-in-time linearization.
    """

    steps_max: int = 20_000_000
    remembered_max: int = 4_000_000
    remembered_bytes_max: int = 1 << 30
    sweep_bytes_max: int = 1 << 30


_CONFIGURATION_BYTES, _ITEM_BYTES = 600, 32
"""Approximate memory for a configuration, and for each item of its state; sets need more than
tuples.
"""


def _bytes_of(state: ModelState) -> int:
    """Return the approximate memory for a state. Only its first element may be large."""
    if isinstance(state, tuple) and state and isinstance(state[0], tuple):
        state = state[0]
    return _ITEM_BYTES * len(state) if isinstance(state, tuple | frozenset) else _ITEM_BYTES


class Found(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a search. `order` is a linearization if the history is valid, otherwise the
    longest partial one.

    `stuck` are the rows that had to come next there. ``"unknown"`` means that the budget was used
    up.
    """

    valid: bool | Literal["unknown"]
    steps: int
    order: tuple[int, ...] = ()
    stuck: tuple[int, ...] = ()


class _Configuration(msgspec.Struct):
    """A configuration: all definite rows below `low` are taken, and those in `window` (one bit each
    from `low` on).

    `crashed` has one bit for each crashed row that was taken.
    """

    state: ModelState
    low: int
    window: int
    crashed: int
    before_crashed: ModelState = IMPOSSIBLE
    """The state before the last row that was taken, if that is a crashed one."""

    def key(self) -> tuple[ModelState, int, int, int]:
        return self.state, self.low, self.window, self.crashed


class _Search:
    def __init__(self, calls: Calls, model: Model, expiries: Sequence[int] = ()) -> None:
        row_actions = actions(calls)
        called, returned = calls.called.tolist(), calls.returned.tolist()
        definite = [row for row, end in enumerate(returned) if end < INFINITY]
        crashed = [
            row
            for row, end in enumerate(returned)
            if end >= INFINITY and row_actions[row].kind not in SEES_ONLY
        ]
        self._rows = definite + crashed
        """Row of each step: definite steps in order of their calls, then crashed ones."""
        self._definite = len(definite)
        self._step = model.step
        self._initial = model.initial
        self._actions: list[ModelAction] = [row_actions[row] for row in self._rows]
        self._called: list[int] = [called[row] for row in self._rows]
        self._returned: list[int] = [returned[row] for row in self._rows]
        self._expiries = [expiries[row] for row in self._rows] if expiries else []
        self._path: list[int] = []

    def run(self, budget: SearchLimits, *, by_time: bool = False) -> Found:
        """Run the search; may be called once."""
        current = _Configuration(self._initial, 0, 0, 0)
        bound, ready = self._take_reads(current)
        best, stuck = list(self._path), ready
        best_reach = (bound if by_time else 0, len(best))
        seen = {current.key()}
        stack = [(current, 0, self._branches(current, bound, ready))]
        steps = stored_bytes = 0
        while stack:
            current, length, branches = stack[-1]
            if current.low == self._definite:
                return Found(valid=True, steps=steps, order=self._as_rows(self._path))
            branch = next(branches, None)
            if branch is None:
                stack.pop()
                del self._path[length:]
                continue
            steps += 1
            if (
                steps > budget.steps_max
                or len(seen) > budget.remembered_max
                or stored_bytes > budget.remembered_bytes_max
            ):
                return self._result("unknown", steps, best, stuck)
            step, current = branch
            length = len(self._path)
            self._path.append(step)
            bound, ready = self._take_reads(current)
            key = current.key()
            if key in seen:
                del self._path[length:]
                continue
            seen.add(key)
            stored_bytes += _CONFIGURATION_BYTES + _bytes_of(current.state)
            reach = (bound if by_time else 0, len(self._path))
            if reach > best_reach:
                best, stuck, best_reach = list(self._path), ready, reach
            stack.append((current, length, self._branches(current, bound, ready)))
        return self._result(False, steps, best, stuck)

    def _result(
        self, valid: Literal[False, "unknown"], steps: int, best: list[int], stuck: list[int]
    ) -> Found:
        return Found(
            valid=valid, steps=steps, order=self._as_rows(best), stuck=self._as_rows(stuck)
        )

    def _as_rows(self, steps: list[int]) -> tuple[int, ...]:
        return tuple(self._rows[step] for step in steps)

    def _take_reads(self, current: _Configuration) -> tuple[int, list[int]]:
        """Take all operations that fit and change nothing. Return the earliest missing return and
        the definite steps that may come next.
        """
        while True:
            bound, ready, took = INFINITY, [], False
            step, bit = current.low, 1
            while step < self._definite and self._called[step] < bound:
                if not current.window & bit:
                    action = self._actions[step]
                    if (
                        action.kind in SEES_ONLY
                        and self._step(current.state, action) is not IMPOSSIBLE
                    ):
                        current.window |= bit
                        self._path.append(step)
                        current.before_crashed = IMPOSSIBLE
                        took = True
                    else:
                        ready.append(step)
                        bound = min(bound, self._returned[step])
                step += 1
                bit <<= 1
            if not took:
                break
        done = (~current.window & (current.window + 1)).bit_length() - 1
        current.low += done
        current.window >>= done
        return bound, ready

    def _branches(
        self, current: _Configuration, bound: int, ready: list[int]
    ) -> Iterator[tuple[int, _Configuration]]:
        """Yield each step worth trying with the configuration after it, in order of returns."""
        tried = set()
        for step in sorted(ready, key=self._returned.__getitem__):
            action = self._actions[step]
            if action in tried:
                continue
            tried.add(action)
            state = self._step(current.state, action)
            if state is not IMPOSSIBLE and not self._hides(current, action, state):
                window = current.window | 1 << (step - current.low)
                yield step, _Configuration(state, current.low, window, current.crashed)
        for step in range(self._definite, len(self._rows)):
            if self._called[step] > bound:
                break
            bit = 1 << (step - self._definite)
            action = self._actions[step]
            if current.crashed & bit or action in tried:
                continue
            if self._expiries and self._expiries[step] < bound:
                continue
            tried.add(action)
            state = self._step(current.state, action)
            if state is IMPOSSIBLE or state == current.state or self._hides(current, action, state):
                continue
            crashed = current.crashed | bit
            yield step, _Configuration(state, current.low, current.window, crashed, current.state)

    def _hides(self, current: _Configuration, action: ModelAction, after: ModelState) -> bool:
        """Return whether `action` also leads to `after` without the crashed row before it."""
        if not self._expiries or current.before_crashed is IMPOSSIBLE:
            return False
        return bool(self._step(current.before_crashed, action) == after)


def search(
    calls: Calls,
    model: Model,
    budget: SearchLimits,
    expiries: Sequence[int] = (),
    *,
    by_time: bool = False,
) -> Found:
    """Search for a linearization of `calls`, which must all be of one key.

    `expiries` has for each row the position after which it takes no effect if it has crashed.
    Unless all are `INFINITY`, only a valid verdict is a proof.

    With `by_time` the longest order is the one that explains the history for the longest time. The
    first of its stuck rows to return is then the first wrong answer.
    """
    return _Search(calls, model, expiries).run(budget, by_time=by_time)
