"""The public functions with which users declare their own workload, in a subclass of `Promise`.

`operation` and `read` declare calls of the client; `unique`, `argument_of` and `result_of` say
where their arguments come from; `always` and `eventually` mark the methods that are rules about the
answers. A mistake raises TypeError at once, so that its message gets the user's line.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from math import inf
from random import Random
from typing import TYPE_CHECKING, Any, Final, Generic, TypeAlias, TypeVar, overload

import msgspec

from reprise.harness.history.shown import brief

Args_co = TypeVar("Args_co", bound=tuple[Any, ...], covariant=True)
_Value_co = TypeVar("_Value_co", covariant=True)
_A = TypeVar("_A")
_B = TypeVar("_B")
_C = TypeVar("_C")
_Method = TypeVar("_Method", bound=Callable[..., None])

RULES: Final = "reprise_rules"
"""The attribute in which a method keeps the rules that it was declared as."""


class Supplied(Generic[_Value_co]):
    """An argument whose values depend on the run so far."""


class Unique(Supplied[int]):
    """See `unique`."""


@dataclass(frozen=True)
class Earlier(Supplied[Any]):
    """The argument at `position` of an acknowledged call of `action`; None: its result."""

    action: Action[Any]
    position: int | None


Source: TypeAlias = Supplied[_A] | Sequence[_A] | Callable[[Random], _A]
"""Where the values of an argument come from."""


@dataclass(eq=False)
class Action(Generic[Args_co]):
    """A kind of operation. It calls the client's method with the name of its attribute."""

    sources: tuple[Source[Any], ...]
    weight: float
    reads: bool
    name: str = ""
    refusals: tuple[str, ...] = ()

    def __set_name__(self, owner: type, name: str) -> None:
        self.name = self.name or name

    if not TYPE_CHECKING:  # a type checker should refuse the call by itself

        def __call__(self, *_given: object) -> None:
            raise TypeError(
                "an operation is no decorator, and a rule cannot call it; "
                "declare it as `name = operation(...)`, and Reprise calls the client"
            )


class _Declare:
    """Declares operations. The overloads carry the types of the arguments to `Call.args`."""

    def __init__(self, *, reads: bool) -> None:
        self._reads = reads

    @overload
    def __call__(self, *, weight: float = 1, refusals: Sequence[str] = ()) -> Action[tuple[()]]: ...
    @overload
    def __call__(
        self, a: Source[_A], /, *, weight: float = 1, refusals: Sequence[str] = ()
    ) -> Action[tuple[_A]]: ...
    @overload
    def __call__(
        self, a: Source[_A], b: Source[_B], /, *, weight: float = 1, refusals: Sequence[str] = ()
    ) -> Action[tuple[_A, _B]]: ...
    @overload
    def __call__(
        self,
        a: Source[_A],
        b: Source[_B],
        c: Source[_C],
        /,
        *,
        weight: float = 1,
        refusals: Sequence[str] = (),
    ) -> Action[tuple[_A, _B, _C]]: ...
    @overload
    def __call__(
        self, *sources: Source[Any], weight: float = 1, refusals: Sequence[str] = ()
    ) -> Action[tuple[Any, ...]]: ...
    def __call__(
        self, *sources: Source[Any], weight: float = 1, refusals: Sequence[str] = (), **named: Any
    ) -> Action[Any]:
        """Return an operation with one source for each argument; `weight` is its frequency.

        A `Fail` whose message contains one of `refusals` is an answer, and may last for ever.

        Arguments may be numbers, strings, None, lists, and dicts with string keys. Results may also
        be sets, tuples, bytes and any dicts.
        """
        if named:
            raise TypeError(f"give the argument {next(iter(named))} by position, without its name")
        if not _is_amount(weight) or not (weight or self._reads):
            raise TypeError(f"weight must be a number above 0, or 0 for a read, not {weight!r}")
        for source in sources:
            _check_source(source, reads=self._reads)
        texts = tuple(refusals) if isinstance(refusals, list | tuple) else (refusals,)
        words = tuple(text for text in texts if isinstance(text, str) and text.strip())
        if words != texts:
            raise TypeError(f'refusals must be texts, as in ["sold out"], not {brief(refusals)}')
        if words and self._reads:
            raise TypeError("a read has no refusals; let the client return them as results")
        return Action(sources, weight, self._reads, refusals=words)


operation: Final = _Declare(reads=False)
"""Declare an operation that may change something: ``pay = operation(unique(), range(1, 9))``."""

read: Final = _Declare(reads=True)
"""Declare an operation that changes nothing. With ``weight=0`` it runs only after the faults."""


def unique() -> Supplied[int]:
    """Return an argument that is a new positive number in each call."""
    return Unique()


def argument_of(action: Action[Any], position: int = 0) -> Supplied[Any]:
    """Return an argument that repeats one of an acknowledged call of `action`."""
    _require_write(action, "argument_of")
    if position not in range(len(action.sources)):
        raise TypeError(f"that operation has no argument at position {position!r}; the first is 0")
    return Earlier(action, position)


def result_of(action: Action[Any]) -> Supplied[Any]:
    """Return an argument that an earlier call of `action` has returned, and that is not None."""
    _require_write(action, "result_of")
    return Earlier(action, None)


@dataclass(frozen=True)
class PromiseRule:
    """A method that judges the answers of `action`, or without one the whole run."""

    method: Callable[..., object]
    action: Action[Any] | None
    takes_args: bool
    is_eventual: bool
    within_s: float | None

    @property
    def name(self) -> str:
        """The name of its method."""
        return self.method.__name__


def always(action: Action[Any] | None = None) -> Callable[[_Method], _Method]:
    """Declare a rule for every answer of `action`; without one, for the run as a whole.

    The method gets the answer, and the arguments of the call if it has parameters for them.
    """
    if not isinstance(action, Action | None):
        raise TypeError("write @always(name), with an operation of the class, or @always()")
    return lambda method: _with_rule(method, action, is_eventual=False, within_s=None)


def eventually(
    action: Action[Any], *, within_s: float | None = None
) -> Callable[[_Method], _Method]:
    """Declare a rule that must come to hold after the faults; the read `action` is polled.

    Without `within_s`, polling ends when the answers have stopped changing for the system's
    recovery timeout, or for its ``settle_s`` if that is longer.
    """
    if not (isinstance(action, Action) and action.reads):  # type: ignore[redundant-expr]
        raise TypeError("write @eventually(name), with an operation that is declared by read()")
    if within_s is not None and not _is_amount(within_s):
        raise TypeError(f"within_s must be a number of seconds, not {within_s!r}")
    return lambda method: _with_rule(method, action, is_eventual=True, within_s=within_s)


def _with_rule(
    method: _Method, action: Action[Any] | None, *, is_eventual: bool, within_s: float | None
) -> _Method:
    if inspect.iscoroutinefunction(method) or inspect.isgeneratorfunction(method):
        raise TypeError(f"the rule {method.__name__} must be a plain method: no async, no yield")
    takes_args = action is not None and takes(method, 2 + len(action.sources))
    if not takes_args and not takes(method, 1 if action is None else 2):
        wanted = "self, the answer, and all or none of the arguments" if action else "only self"
        raise TypeError(f"the rule {method.__name__} must take {wanted}")
    rule = PromiseRule(method, action, takes_args, is_eventual, within_s)
    setattr(method, RULES, (*getattr(method, RULES, ()), rule))
    return method


def takes(function: Callable[..., object], count: int) -> bool:
    """Return whether `function` can be called with so many arguments."""
    try:
        inspect.signature(function).bind(*range(count))
    except TypeError:
        return False
    except ValueError:  # Python does not know the parameters of some built-in functions
        pass
    return True


def require_plain(value: Any) -> None:
    """Raise TypeError unless an argument is the same after a scenario file has stored it."""
    try:
        is_plain = msgspec.json.decode(msgspec.json.encode(value)) == value
    except (TypeError, ValueError):
        is_plain = False
    if not is_plain:
        raise TypeError(
            f"{brief(value)} cannot be an argument; use numbers, texts, None, lists, "
            "and dicts with texts as keys"
        )


def _check_source(source: object, *, reads: bool) -> None:
    if isinstance(source, Action):
        raise TypeError("to take a value from an operation, use argument_of or result_of")
    if isinstance(source, Unique) and reads:
        raise TypeError("a read of a unique() value finds nothing; use argument_of(operation)")
    if isinstance(source, Sequence) and source and not isinstance(source, str | bytes):
        for value in () if isinstance(source, range) else source:
            require_plain(value)
    elif callable(source) and takes(source, 1):
        require_plain(source(Random(0)))  # noqa: S311 - no secret
    elif not isinstance(source, Supplied):
        raise TypeError(
            f"an argument cannot be drawn from {brief(source)}; give a list or a range of values, "
            "unique(), argument_of(...), result_of(...), or a function of a random.Random"
        )


def _require_write(action: object, function: str) -> None:
    if not isinstance(action, Action) or action.reads:
        raise TypeError(f"{function} takes an attribute that is declared by operation()")


def _is_amount(value: object) -> bool:
    return isinstance(value, int | float) and 0 <= value < inf
