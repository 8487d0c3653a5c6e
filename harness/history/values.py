"""Types for values that JSON does not have, and `frozen`, which makes any value comparable.

Histories of other tools have keywords, symbols, characters, sets, ratios and tagged values. Each
type is a subclass of the plain type that checkers expect (a `Keyword` is a string without its
colon): checkers need not know them, and writers can still use them.
"""

from fractions import Fraction
from typing import Any, Final

import msgspec


class Keyword(str):
    """``:read`` or ``:jepsen.random/seed``, without the colon."""

    __slots__ = ()


class Symbol(str):
    """A word without quotes."""

    __slots__ = ()


class Character(str):
    """One character: in EDN a backslash with the letter or its name."""

    __slots__ = ()


class Parenthesised(list[Any]):
    """A list in parentheses, ``(1 2)``, where EDN normally has a vector."""

    __slots__ = ()


class Unordered(list[Any]):
    """A set, ``#{1 2}``, in its written order. `frozen` makes sets equal in any order."""

    __slots__ = ()


class Tagged(msgspec.Struct, frozen=True):
    """``#tag value``, with any tag."""

    tag: str
    value: Any


ATOMS: Final = frozenset([int, str, float, type(None), Keyword, Symbol, Character, Fraction])
"""Types whose values can be compared directly."""

_LONG: Final = 8
"""Length of a list from which looking at all types first saves time."""


def frozen(value: Any) -> Any:
    """Return `value` as a dictionary key; keys are equal if the values are.

    A keyword equals the same string and 1 equals 1.0, but true does not equal 1.
    """
    kind = type(value)
    if kind in ATOMS:
        return value
    if kind is bool:
        return (bool, value)
    if kind is Unordered:
        return (set, frozenset([frozen(item) for item in value]))
    if isinstance(value, (list, tuple)):
        return tuple(
            frozen_all(list(value)) if len(value) > _LONG else [frozen(item) for item in value]
        )
    if kind is dict:
        return (dict, frozenset([(key, frozen(item)) for key, item in value.items()]))
    if kind is Tagged:
        return (Tagged, value.tag, frozen(value.value))
    return value


def frozen_all(values: list[Any]) -> list[Any]:
    """Return every value as `frozen` does; the same list if its values are comparable."""
    if ATOMS.issuperset(map(type, values)):
        return values
    return [value if type(value) in ATOMS else frozen(value) for value in values]


def thawed(key: Any) -> Any:
    """Return a value whose `frozen` key is `key`; sets and maps are sorted by text."""
    if type(key) is not tuple:
        return key
    kind = key[0] if key else None
    if kind is bool:
        return key[1]
    if kind is Tagged:
        return Tagged(key[1], thawed(key[2]))
    if kind is set:
        return Unordered([thawed(item) for item in sorted(key[1], key=repr)])
    if kind is dict:
        return {name: thawed(item) for name, item in sorted(key[1], key=repr)}
    return [thawed(item) for item in key]


def plain(value: Any) -> Any:
    """Return a value of these types as JSON; the hook of an encoder. Raises TypeError for other
    types.

    Words become strings, a ratio ``"1/3"``, a tagged value an object with its tag and value.
    """
    if isinstance(value, (str, Fraction)):
        return str(value)
    if isinstance(value, Tagged):
        return {"tag": value.tag, "value": value.value}
    raise TypeError(f"{type(value).__name__} is not plain data")
