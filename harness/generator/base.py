"""The interface of generators, and the plain values that can be used as one.

A generator says which operations a run performs, and when. It is an immutable value with two
methods:

* `operation(context)` returns None if the generator is exhausted, `PENDING` if it has no operation
  yet (ask again after the next event), or a pair: the next item, and the generator that remains
  after the item was dispatched. The call changes nothing, so the caller may drop the answer and ask
  again later.
* `update(context, event)` returns the generator after an invocation or completion anywhere in the
  run.

A generator whose items no thread of its context can ever take is exhausted, because it would be
pending for ever.

Plain values can be used wherever a generator is expected (`generator` converts them):

* None: nothing;
* a dict such as ``{"f": "write", "value": 3}``: that operation once; `process`, `time_ns` and
  `type` come from the context (``info`` for the nemesis, ``invoke`` for clients) unless they are
  given;
* a list or tuple: everything of its first element, then of the second ...; only the current element
  is updated;
* an iterator, such as a generator of Python: the same, but each element is fetched when it is due;
* a function without arguments or with the context as argument: what it returns is used as a
  generator until that is exhausted, then the function is called again, until it returns None.

Semantics and names are those of Jepsen's pure generators, with one simplification: a pending
generator does not change.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator
from enum import Enum
from functools import cached_property
from types import FunctionType, MethodType
from typing import Any, Final, Protocol, TypeAlias, cast

import msgspec

from reprise.harness.errors import GeneratorFailed
from reprise.harness.generator.context import Context
from reprise.harness.history.operation import NEMESIS, Kind, Operation

SECOND_NS: Final = 1_000_000_000

EMPTY_MAKES_MAX: Final = 1_000
"""How often in a row a function may return a generator that is exhausted at once."""


class PendingType(Enum):
    """The type of `PENDING`."""

    PENDING = "pending"


PENDING: Final = PendingType.PENDING


class Sleep(msgspec.Struct, frozen=True):
    """Keeps the thread of `process` busy for `duration_ns`; not part of the history."""

    time_ns: int
    process: int
    duration_ns: int


class LogLine(msgspec.Struct, frozen=True):
    """A line for the run's log; occupies no thread; not part of the history."""

    time_ns: int
    process: int
    message: str


Item: TypeAlias = Operation | Sleep | LogLine


class Generator(Protocol):
    """See the module."""

    def operation(self, context: Context) -> Answer:
        """Return None, PENDING or (item, remaining generator)."""

    def update(self, context: Context, event: Operation) -> Generator:
        """Return the generator after `event`, an operation that was just invoked or completed."""


Answer: TypeAlias = tuple[Item, Generator] | PendingType | None

Generatorish: TypeAlias = Any
"""A Generator or a plain value that can be used as one: None, dict, list, tuple, function."""


class Wrapper(msgspec.Struct, frozen=True, gc=False):
    """A generator that passes events on to the one in its field ``inner``."""

    def update(self: Any, context: Context, event: Operation) -> Any:
        inner = self.inner.update(context, event)
        return self if inner is self.inner else msgspec.structs.replace(self, inner=inner)


class Deaf(msgspec.Struct, frozen=True, gc=False):
    """Base of generators that ignore events."""

    def update(self: Any, context: Context, event: Operation) -> Any:
        return self


class _Nothing(Deaf, frozen=True, gc=False):
    """The exhausted generator."""

    def operation(self, context: Context) -> Answer:
        return None


NOTHING: Final[Generator] = _Nothing()


class _Template(Deaf, frozen=True, gc=False):
    """One operation; fields that are None come from the context."""

    f: str
    value: Any = None
    process: int | None = None
    time_ns: int | None = None
    type: Kind | None = None

    def operation(self, context: Context) -> Answer:
        process = self.process
        if process is None:
            process = context.some_free_process()
            if process is None:
                return PENDING if context.all else None
        elif not context.is_free(process):
            return PENDING if context.has(process) else None
        operation = Operation(
            time_ns=context.time_ns if self.time_ns is None else self.time_ns,
            process=process,
            type=self.type or ("info" if process == NEMESIS else "invoke"),
            f=self.f,
            value=self.value,
        )
        return operation, NOTHING


class _Sequence(msgspec.Struct, frozen=True, gc=False):
    """Everything of `head`, then of `others[position]` and those after it."""

    head: Generator
    others: tuple[Generator, ...]
    position: int = 0

    def operation(self, context: Context) -> Answer:
        head, others, position = self.head, self.others, self.position
        while True:
            answer = head.operation(context)
            if answer is PENDING:
                return PENDING
            if answer is not None:
                item, left = answer
                if position == len(others):
                    return item, left
                return item, _Sequence(left, others, position)
            if position == len(others):
                return None
            head = others[position]
            position += 1

    def update(self, context: Context, event: Operation) -> Generator:
        head = self.head.update(context, event)
        return self if head is self.head else _Sequence(head, self.others, self.position)


class _Function(Deaf, frozen=True, gc=True):
    """Everything of what `make` returns, again and again until it returns None."""

    make: Callable[[Context], Generatorish]

    def operation(self, context: Context) -> Answer:
        if not context.free:
            # No thread could take the operation, and its draws would be wasted.
            return PENDING if context.all else None
        for _ in range(EMPTY_MAKES_MAX):
            made = self.make(context)
            if made is None:
                return None
            answer = generator(made).operation(context)
            if answer is PENDING:
                return PENDING
            if answer is not None:
                item, left = answer
                return item, self if left is NOTHING else _Sequence(left, (self,))
        name = getattr(self.make, "__name__", repr(self.make))
        raise GeneratorFailed(
            f"the function {name} returned {EMPTY_MAKES_MAX} generators in a row without an "
            "operation; "
            "it must return None to end"
        )


class _Numbered(Deaf, frozen=True, gc=True):
    """`make(number)`, then `make(number + 1)` ... until one returns None or an
    exhausted generator.
    """

    make: Callable[[int], Generatorish]
    number: int

    def operation(self, context: Context) -> Answer:
        made = self.make(self.number)
        if made is None:
            return None
        rest = _Numbered(self.make, self.number + 1)
        answer = generator(made).operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        return item, rest if left is NOTHING else _Sequence(left, (rest,))


class _Iterated:
    """The rest of an iterator. It keeps the element that it fetched, so asking changes nothing."""

    def __init__(self, elements: Iterator[Generatorish]) -> None:
        self._elements = elements

    @cached_property
    def _fetched(self) -> Generator:
        for element in self._elements:
            return _Sequence(generator(element), (_Iterated(self._elements),))
        return NOTHING

    def operation(self, context: Context) -> Answer:
        return self._fetched.operation(context)

    def update(self, context: Context, event: Operation) -> Generator:
        return self


def generator(what: Generatorish) -> Generator:
    """Return `what` as a generator. Raises GeneratorFailed if it cannot be used as one."""
    kind = type(what)
    if kind is dict:
        return _template(what)
    if what is None:
        return NOTHING
    if kind is list or kind is tuple:
        elements = tuple([generator(element) for element in what])
        return _Sequence(elements[0], elements[1:]) if elements else NOTHING
    if hasattr(what, "operation") and hasattr(what, "update"):
        return cast("Generator", what)
    if isinstance(what, Iterator):
        return _Iterated(what)
    if callable(what):
        return _function(what)
    raise GeneratorFailed(
        f"{what!r} cannot be used as a generator: it is a {kind.__name__}, and allowed are None, "
        "an iterator, dict, "
        "list, tuple, a function, or anything with operation(context) and update(context, event)"
    )


def numbered(make: Callable[[int], Generatorish], start: int = 0) -> Generator:
    """Return the generator of `make(start)`, then `make(start + 1)` ... until one is None or
    exhausted.

    This writes every value only once without state: ``numbered(lambda n: {"f": "write", "value":
    n})``.
    """
    return _Numbered(make, start)


def retimed(item: Item, time_ns: int) -> Item:
    """Return `item` with another time."""
    if type(item) is Operation:
        return Operation(
            time_ns=time_ns, process=item.process, type=item.type, f=item.f, value=item.value
        )
    return msgspec.structs.replace(item, time_ns=time_ns)


def _template(fields: dict[str, Any]) -> Generator:
    try:
        return _Template(**fields)
    except TypeError:
        allowed = ", ".join(_Template.__struct_fields__)
        raise GeneratorFailed(
            f"{fields!r} is not an operation: `f` is needed, and allowed are {allowed}"
        ) from None


def _function(call: Callable[..., Generatorish]) -> Generator:
    try:
        needed = _needed_arguments(call)
    except ValueError:
        raise GeneratorFailed(
            f"{call!r} cannot be used as a generator: Python cannot tell which arguments it needs"
        ) from None
    if not needed:
        return _Function(lambda _context: call())
    if needed == 1:
        return _Function(call)
    raise GeneratorFailed(
        f"the function {call!r} cannot be used as a generator: it needs {needed} arguments, "
        "and allowed are none or the context"
    )


_UNUSUAL = inspect.CO_VARARGS | inspect.CO_VARKEYWORDS


def _needed_arguments(call: Callable[..., Any]) -> int:
    """Return the number of arguments that `call` requires. Raises ValueError if Python cannot tell.

    Functions and methods are converted very often, so they do not go through the slow
    `inspect.signature`.
    """
    function = call.__func__ if isinstance(call, MethodType) else call
    if type(function) is FunctionType and not function.__dict__:
        code = function.__code__
        if not (code.co_kwonlyargcount or code.co_flags & _UNUSUAL):
            bound = function is not call
            return code.co_argcount - len(function.__defaults__ or ()) - bound
    parameters = inspect.signature(call).parameters.values()
    return sum(parameter.default is parameter.empty for parameter in parameters)
