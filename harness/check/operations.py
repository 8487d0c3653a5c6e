"""The operations of a model: one `OperationSpec` for each f, and the parts that it is made of.

A spec says where the parts of a value stand (`harness.history.conventions`), which form the values
must have, and what the operation does to the object if it can be linearizable. The specs themselves
are in `harness.check.models`, with the forms and effects that only one model needs.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from reprise.harness.checkers.linearizable.calls import CallKind
from reprise.harness.history.answers import problem_with_answer
from reprise.harness.history.conventions import Path, Roles
from reprise.harness.history.paired import Paired


class Form(msgspec.Struct, frozen=True):
    """The form of a value: a description, and a function that tells whether a value has it."""

    words: str
    fits: Callable[[Any], bool]


def is_integer(value: Any) -> bool:
    """Whether `value` is an integer and not a bool."""
    return type(value) is int


ANY: Final = Form("", lambda _: True)
INTEGER: Final = Form("an integer", is_integer)
LIST: Final = Form("a list", lambda value: value is None or isinstance(value, list))


class OperationEffect(msgspec.Struct, frozen=True, kw_only=True):
    """What an operation does to the object, and the columns that hold its values.

    `value`, `value_to` and `items` name a column, or nothing. With `amount` the value is an integer
    itself, not a code; with `owned` it is the process; with `joined` appended strings are read as
    one string. An effect without kind is ignored: the operation does not touch the object.
    """

    kind: CallKind | None
    value: str = ""
    value_to: str = ""
    items: str = ""
    amount: bool = False
    owned: bool = False
    joined: bool = False


READ: Final = OperationEffect(kind=CallKind.READ, value="result")
WRITE: Final = OperationEffect(kind=CallKind.WRITE, value="argument")
CAS: Final = OperationEffect(kind=CallKind.CAS, value="argument", value_to="second")
READ_LIST: Final = OperationEffect(kind=CallKind.READ_LIST, items="result")
APPEND: Final = OperationEffect(kind=CallKind.APPEND, value="argument")
ADD: Final = OperationEffect(kind=CallKind.ADD, value="argument")
INSERT: Final = OperationEffect(kind=CallKind.INSERT, value="argument")
REMOVE: Final = OperationEffect(kind=CallKind.REMOVE, value="result")
ACQUIRE: Final = OperationEffect(kind=CallKind.ACQUIRE)
RELEASE: Final = OperationEffect(kind=CallKind.RELEASE)
TRANSACTION: Final = OperationEffect(kind=CallKind.TXN_MANY)
"""Reads and writes of several registers; its value is the list of them."""
IGNORED: Final = OperationEffect(kind=None)

ANY_INITIAL: Final = object()
"""The initial value of an excerpt: each key began with some value, which is not known."""

WHOLE: Final[Path] = ()
"""The path to a whole value."""


class OperationSpec(Roles, frozen=True, kw_only=True):
    """One f of a model. An operation without effect cannot be judged for linearizability."""

    invoked: Form = ANY
    completed: Form = ANY
    completed_always: bool = False
    """Whether also the value of a completion other than ok must have its form."""
    effect: OperationEffect | None = None


Specs = Mapping[str, OperationSpec]
"""The operations of a model, by f: one entry of `harness.check.models.CONVENTIONS`."""


def is_compared(specs: Specs) -> bool:
    """Return whether values are compared whole; those of transactions are split first."""
    return all(spec.effect is not TRANSACTION for spec in specs.values())


def problem_with(operation: Paired, specs: Specs, *, keyed: bool) -> tuple[bool, str]:
    """Return whether the completion is at fault, not the invocation, and the problem or ``""``.

    With `keyed`, values are [key, value], which was checked before.
    """
    spec = specs.get(operation.f, OperationSpec())
    if not spec.invoked.fits(_without_key(operation.argument, keyed=keyed)):
        return False, f"has a value that is not {spec.invoked.words}"
    completed = operation.ok or (spec.completed_always and operation.result is not None)
    if completed and not spec.completed.fits(_without_key(operation.result, keyed=keyed)):
        return True, f"returns a value that is not {spec.completed.words}"
    if operation.ok and spec.invoked is spec.completed and spec.invoked is not ANY:
        invoked, answer = (
            _without_key(value, keyed=keyed) for value in (operation.argument, operation.result)
        )
        problem = problem_with_answer(invoked, answer)
        return bool(problem), problem
    return False, ""


def _without_key(value: Any, *, keyed: bool) -> Any:
    return value[1] if keyed and isinstance(value, list) and len(value) > 1 else value
