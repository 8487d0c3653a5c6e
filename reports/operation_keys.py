"""Find the keys that an operation of the history names, so that the HTML report of a run can filter
operations by key.

A history does not declare its keys, so the shape of a value decides.
"""

from typing import Any, Final

_FIELDS: Final = ("key", "dek_id", "from", "to")
"""Data keys and accounts count as keys. ``assets/filter.js`` finds the same fields in text."""


def keys_of(value: Any) -> tuple[str, ...]:
    """Return the keys of ``[key, value]``, of steps ``[f, key, value]``, or of named fields."""
    if isinstance(value, dict):
        found = [value.get(field) for field in _FIELDS]
    elif not isinstance(value, list):
        return ()
    elif len(value) == 2 and isinstance(value[0], str):
        return (value[0],)
    else:
        found = [step[1] for step in value if isinstance(step, list) and len(step) == 3]
    return tuple(dict.fromkeys(str(key) for key in found if isinstance(key, str | int)))
