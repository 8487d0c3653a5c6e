"""The generator and the client side of a user-defined workload (a `Promise`).

`PromiseLoad` draws operations and their arguments from the user's declarations, calls the user's
client, and lists what the final reads must ask for. It learns the calls while it makes them,
because a shrunk run lists its operations and draws none. Nothing here judges.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Sequence, Sized
from itertools import accumulate, count, product
from math import prod
from random import Random
from typing import Any, Final

from reprise.cluster.requests import EXPECTED_REFUSAL
from reprise.cluster.trace import Event, Fault, Stopped
from reprise.cluster.worlds.run_signals import RunSignals, signals_of
from reprise.harness.errors import UserMistake
from reprise.harness.generator import Generator, RandomSource
from reprise.harness.history.operation import Operation
from reprise.harness.history.promise_calls import ARGS, RESULT, call_value, is_call
from reprise.harness.history.values import frozen
from reprise.harness.user_files import describe_error, mistake_in_file
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed
from reprise.workloads.promise.backlog import PromiseBacklog
from reprise.workloads.promise.calls import Call, CallLog, copied
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.expected_refusals import ExpectedRefusals
from reprise.workloads.promise.listed_values import FEW_VALUES, StalledValues
from reprise.workloads.promise.parts import Action, Earlier, Supplied, Unique, require_plain
from reprise.workloads.promise.results import restored, stored
from reprise.workloads.system_client import NodeCaller, Unsuccessful

_SMALL_ANSWER: Final = 200
"""A read with more items becomes rarer, or the history would grow with the square of the time."""
_COMBINATIONS_MAX: Final = 1_000
"""With more combinations of arguments, those of earlier calls are read back, and each value."""
_SEEDS: Final = 1 << 30


class PromiseLoad:
    """The calls of one run. Its unique numbers are above `base`.

    The last writes favour the listed values that have stalled.
    """

    def __init__(
        self,
        definition: Definition,
        signals: RunSignals | None = None,
        *,
        learns_refusals: bool = False,
        base: int = 0,
    ) -> None:
        self._refusals = ExpectedRefusals(learns=learns_refusals)
        self._signals = signals or RunSignals()
        self.definition = definition
        self.log = CallLog()
        self.backlog = PromiseBacklog(definition, self.log, self._all_arguments)
        self.had_faults = False
        """Whether any fault came before the ending."""
        self.attempts: Counter[str] = Counter()
        self.answers: Counter[str] = Counter()
        """The successes and the expected refusals of each operation."""
        self.stalled = StalledValues()
        self._highest = base
        self._sizes: dict[str, int] = {}
        sources = [source for action in definition.actions.values() for source in action.sources]
        self._supplied: dict[Earlier, set[Any]] = {
            source: set() for source in sources if isinstance(source, Earlier)
        }
        self._with_result: dict[str, list[Call[Any]]] = {name: [] for name in definition.actions}
        self._has_ended = False

    def generator(self, among: Sequence[Action[Any]] = ()) -> Generator:
        """Return an endless mix of all operations, or of those `among`."""
        actions = [action for action in among or self.definition.actions.values() if action.weight]

        def make(random: RandomSource, number: int) -> NextOperation:
            awaited = [*self.backlog.awaited.items()]
            if awaited and (self.backlog.only_reads or random.below(2)):
                (name, _), args = awaited[random.below(len(awaited))]
                return NextOperation(name, call_value(args, reads=True))
            ready = [action for action in actions if self.can_draw(action)]
            if wanted := [action for action in ready if action.name in self._signals.awaited_kinds]:
                return self._towards(wanted, ready, random, number)
            bounds = [*accumulate(map(self._weight, ready))]
            action = ready[bisect_right(bounds[:-1], random.fraction() * bounds[-1])]
            return _next(action, self.draw(action, random, number))

        return Mix(make, NumbersUsed(), self._highest + 1)

    def last_writes(self, due: Callable[[], Sequence[Action[Any]]]) -> Generator:
        """Return an endless mix of writes, in which those that are `due` get their best chance."""
        before = self.attempts.copy()

        def make(random: RandomSource, number: int) -> NextOperation:
            ready = [*filter(self.can_draw, self.definition.writes)]
            wanted = due() or ready
            for action in wanted:
                if self.attempts[action.name] == before[action.name]:
                    return _next(action, self.draw(action, random, number, newest=True))
            return self._towards(wanted, ready, random, number)

        return Mix(make, NumbersUsed(), self._highest + 1)

    def _towards(
        self,
        wanted: Sequence[Action[Any]],
        ready: Sequence[Action[Any]],
        random: RandomSource,
        number: int,
    ) -> NextOperation:
        """Draw mostly what is `wanted`. It may need another operation first, as a sale needs stock,
        or a recent one, as an order is paid only once.
        """
        among = wanted if random.below(2) else ready
        action = among[random.below(len(among))]
        return _next(action, self.draw(action, random, number, newest=bool(random.below(4))))

    def _weight(self, action: Action[Any]) -> float:
        return action.weight * _SMALL_ANSWER / max(_SMALL_ANSWER, self._sizes.get(action.name, 0))

    def _earlier_calls(self, action: Action[Any]) -> dict[str, list[Call[Any]]]:
        """Return the calls from which `action` can take arguments, by their name."""
        calls: dict[str, list[Call[Any]]] = {}
        for source in action.sources:
            if isinstance(source, Earlier) and source.position is None:
                calls[source.action.name] = self._with_result[source.action.name]
            elif isinstance(source, Earlier):
                calls.setdefault(source.action.name, self.log.acknowledged[source.action.name])
        return calls

    def can_draw(self, action: Action[Any]) -> bool:
        """Return whether the calls have succeeded from which `action` takes arguments."""
        return all(self._earlier_calls(action).values())

    def draw(
        self, action: Action[Any], random: RandomSource, number: int, *, newest: bool = False
    ) -> list[Any]:
        """Return arguments for `action`; the unique ones count from `number`. With `newest`, those
        of earlier calls come from the last one.
        """
        earlier = self._earlier_calls(action)
        chosen = {
            name: calls[-1 if newest else random.below(len(calls))]
            for name, calls in earlier.items()
        }
        numbers = count(number)
        args = []
        for source in action.sources:
            if isinstance(source, Earlier):
                args.append(_taken(source, chosen[source.action.name]))
            elif isinstance(source, Supplied):
                args.append(next(numbers))
            elif isinstance(source, Sequence):
                args.append(source[random.below(len(source))])
            else:
                args.append(_made_by(source, random.below(_SEEDS)))
        # Not always: the write must get its chance to work with other values.
        if self._has_ended and (stalled := self.stalled.of(action.name)) and random.below(2):
            position, value = stalled[random.below(len(stalled))]
            args[position] = value
        return args

    async def carry(self, caller: NodeCaller, operation: Operation) -> Any:
        """See `Carry`."""
        action = self.definition.actions.get(operation.f)
        if action is None or not is_call(operation.value):
            raise TypeError("list an operation of the promise, with a value like {args = [7]}")
        if caller.is_final and not self._has_ended:
            self._has_ended = True
            self.had_faults = _has_faults(caller.world.trace())
        self.attempts[action.name] += 1
        args = operation.value[ARGS]
        for source, value in zip(action.sources, args, strict=True):
            if isinstance(source, Unique):
                self._highest = max(self._highest, value)
            elif isinstance(source, Earlier) and frozen(value) not in self._supplied[source]:
                # Shrinking has left that call out. To miss its data would be a false failure.
                raise Unsuccessful("fail", f"not sent: no {source.action.name} had that value")
        try:
            result = await caller.ask(action.name, *copied(args), reads=action.reads)
        except Unsuccessful as outcome:
            call = Call(action.name, tuple(args))
            if outcome.kind == "info":
                self.note(call)
            self._follow(call, operation, caller)
            is_expected = self._refusals.see(
                action, str(outcome), lambda: _has_faults(caller.world.trace())
            )
            self._count(action, args, caller, is_answered=is_expected)
            if is_expected:
                message = str(outcome).partition(": ")[2]
                raise Unsuccessful(outcome.kind, f"{EXPECTED_REFUSAL}: {message}") from outcome
            raise
        self._count(action, args, caller, is_answered=True)
        self._refusals.succeeded(action)
        result = stored(result)
        call = Call(action.name, tuple(args), restored(result), ok=True)
        self.note(call)
        self._follow(call, operation, caller)
        return {**operation.value, RESULT: result}

    def _count(
        self, action: Action[Any], args: Sequence[Any], caller: NodeCaller, *, is_answered: bool
    ) -> None:
        self.answers[action.name] += is_answered
        self.stalled.see(
            action, args, caller.node, is_answered=is_answered, is_final=caller.is_final
        )

    def _follow(self, call: Call[Any], invoked: Operation, caller: NodeCaller) -> None:
        if self.backlog in signals_of(caller.world).backlogs:
            self.backlog.see(call, invoked.time_ns, caller.world.now_ns())

    def note(self, call: Call[Any]) -> None:
        """Remember a call that has not failed."""
        self.log.add(call)
        if not call.ok:
            return
        if call.result is not None:
            self._with_result[call.name].append(call)
        if self.definition.actions[call.name].reads and isinstance(call.result, Sized):
            self._sizes[call.name] = 0 if isinstance(call.result, str | bytes) else len(call.result)
        for source, values in self._supplied.items():
            if source.action.name == call.name:
                require_plain(_taken(source, call))
                values.add(frozen(_taken(source, call)))

    def final_reads(self) -> list[dict[str, Any]]:
        """Return every read, with all arguments for which it can show what was written."""
        return [
            {"f": action.name, "value": call_value(args, reads=True)}
            for action in self.definition.reads
            for args in {
                frozen(arguments): arguments for arguments in self._all_arguments(action)
            }.values()
        ]

    def _all_arguments(self, action: Action[Any]) -> Iterator[list[Any]]:
        # Arguments that come from one earlier call stay together, so they share an axis.
        axes: dict[str | int, Sequence[Any]] = {}
        axes.update(self._earlier_calls(action).items())
        for position, source in enumerate(action.sources):
            if not isinstance(source, Earlier):
                axes[position] = self._values(source)
        sizes = [*map(len, axes.values())]
        rows: Iterator[Sequence[Any]] = product(*axes.values())
        if prod(sizes) > _COMBINATIONS_MAX:
            rows = ([axis[at % len(axis)] for axis in axes.values()] for at in range(max(sizes)))
            yield from self._written_combinations(action)
        for row in rows:
            chosen = dict(zip(axes, row, strict=True))
            yield [
                _taken(source, chosen[source.action.name])
                if isinstance(source, Earlier)
                else chosen[position]
                for position, source in enumerate(action.sources)
            ]

    def _written_combinations(self, action: Action[Any]) -> Iterator[list[Any]]:
        """Yield the first arguments of each write that draws them as the read `action` does."""
        length = len(action.sources)
        for write in self.definition.writes:
            if write.sources[:length] == action.sources:
                yield from ([*call.args[:length]] for call in self.log.possible[write.name])

    def _values(self, source: Any) -> Sequence[Any]:
        """Return the values of a list or a function that are worth reading."""
        is_listed = isinstance(source, Sequence)
        if is_listed and len(source) <= FEW_VALUES:
            return [*source]
        used = {
            frozen(value): value
            for name, action in self.definition.actions.items()
            for call in self.log.possible[name]
            for origin, value in zip(action.sources, call.args, strict=True)
            if origin is source or (is_listed and _is_among(value, source))
        }
        return [*used.values()] or [source[0] if is_listed else _made_by(source, 0)]


def _next(action: Action[Any], args: list[Any]) -> NextOperation:
    used = sum(isinstance(source, Unique) for source in action.sources)
    return NextOperation(action.name, call_value(args, reads=action.reads), used)


def _has_faults(trace: Sequence[Event]) -> bool:
    return any(isinstance(event, Fault | Stopped) for event in trace)


def _is_among(value: Any, values: Sequence[Any]) -> bool:
    # A range would compare anything but an int with each of its numbers.
    return (type(value) is int or not isinstance(values, range)) and value in values


def _taken(source: Earlier, call: Call[Any]) -> Any:
    return call.result if source.position is None else call.args[source.position]


def _made_by(function: Any, seed: int) -> Any:
    """Return the argument that a user's function draws. Raises UserMistake."""
    try:
        value = function(Random(seed))  # noqa: S311 - seeded from the run's tape
        require_plain(value)
    except Exception as error:
        raise UserMistake(mistake_in_file(error) or describe_error(error)) from error
    return value
