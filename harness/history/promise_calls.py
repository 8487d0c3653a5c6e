"""The form that the operations of a user-defined workload (a `reprise.Promise`) have in a history.

Each is a *call* of a method of the user's client. The value is ``{"args": [7, "a"]}``, and a
success adds ``"result"``. The names are the user's and tell nothing, so an operation that changes
nothing also has ``"read": true``.
"""

from collections.abc import Sequence
from typing import Any, Final

from reprise.harness.history.shown import brief

ARGS: Final = "args"
RESULT: Final = "result"
_READ: Final = "read"
_FIELDS: Final = frozenset({ARGS, RESULT, _READ})


def call_value(args: Sequence[Any], *, reads: bool) -> dict[str, Any]:
    """Return the value of an invocation."""
    return {ARGS: [*args], _READ: True} if reads else {ARGS: [*args]}


def is_call(value: Any) -> bool:
    """Return whether `value` is that of an operation of a promise."""
    return isinstance(value, dict) and isinstance(value.get(ARGS), list) and value.keys() <= _FIELDS


def is_read(value: Any) -> bool:
    """Return whether `value` is that of a read of a promise."""
    return is_call(value) and _READ in value


def has_answer(value: dict[str, Any]) -> bool:
    """Return whether an operation has a result worth showing; most writes return nothing."""
    return RESULT in value and (value[RESULT] is not None or _READ in value)


def describe_call(f: str, value: dict[str, Any]) -> str:
    """Return an invocation as Python spells it."""
    return f"{f}({', '.join(map(brief, value[ARGS]))})"
