"""Encode the result of a call in a user-defined workload as JSON for the history, so that it comes
back with its Python types.

A run that was stopped early is judged from its file. If a set had become a list there, or the key 1
the text "1", the user's rules would judge that run differently.
"""

from collections.abc import Callable
from typing import Any, Final

_ATOMS: Final = frozenset({int, str, float, bool, type(None)})
_TAGS: Final[dict[str, Callable[[Any], Any]]] = {
    "$tuple": tuple,
    "$set": set,
    "$frozenset": frozenset,
    "$dict": dict,
    "$bytes": lambda text: text.encode("latin-1"),
}


def stored(value: Any) -> Any:
    """Return a copy of `value` in the types of JSON. Raises TypeError if it has no such form."""
    if type(value) in _ATOMS:
        return value
    if isinstance(value, list):
        return _each(stored, value)
    if isinstance(value, tuple):
        return {"$tuple": stored([*value])}
    if isinstance(value, set | frozenset):
        tag = "$set" if isinstance(value, set) else "$frozenset"
        return {tag: sorted(map(stored, value), key=repr)}  # equal runs must have equal bytes
    if isinstance(value, bytes):
        return {"$bytes": value.decode("latin-1")}
    if not isinstance(value, dict):
        raise TypeError(
            f"the client has returned a {type(value).__name__}, which a history cannot hold; "
            "turn it into numbers, texts, bytes, lists, tuples, sets or dicts"
        )
    if all(type(key) is str and key not in _TAGS for key in value):
        return {key: stored(item) for key, item in value.items()}
    return {"$dict": [[stored(key), stored(item)] for key, item in value.items()]}


def restored(value: Any) -> Any:
    """Return a copy of what `stored` was given."""
    if isinstance(value, list):
        return _each(restored, value)
    if not isinstance(value, dict):
        return value
    if (tag := next(iter(value), "")) in _TAGS:
        return _TAGS[tag](restored(value[tag]))
    return {key: restored(item) for key, item in value.items()}


def _each(convert: Callable[[Any], Any], items: list[Any]) -> list[Any]:
    # The usual large answer is a flat list, which needs no call for each item.
    return [*items] if _ATOMS.issuperset(map(type, items)) else [*map(convert, items)]
