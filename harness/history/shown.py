"""Text and values from histories, logs and plans, made fit to be shown: short, and without
characters that a terminal would obey or XML forbids.
"""

import re
from itertools import islice
from typing import Any, Final

from reprise.cluster.masking.active_masks import masked
from reprise.harness.history.values import Tagged, thawed

LINE_MAX: Final = 2_000
"""Characters of a line of a message or finding, and of a string in its data."""

VALUE_MAX: Final = 200
"""Characters of one value among the words of a finding."""

ITEMS_MAX: Final = 1_000
DEPTH_MAX: Final = 20
"""Items of a list or map in the data of a finding, and collections around a value."""

_CONTROL: Final = re.compile(
    "[\0-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]"
)
"""Control characters but tab and newline, those that reorder a line, and what is no character."""


def printable(text: str) -> str:
    r"""Return `text` with control characters as ``\u001b``, which JSON and EDN read as before."""
    return _CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def brief(value: Any) -> str:
    """Return ``repr(value)``, without the middle if it is long."""
    if isinstance(value, str):
        return repr(_cut(value, VALUE_MAX))
    text, end = masked(repr(shortened(value))), VALUE_MAX // 2
    return text if len(text) <= VALUE_MAX else f"{text[:end]} ... {text[-end:]}"


def short_lines(text: str) -> str:
    """Return `text` without the middle of each line that is too long."""
    if len(text) <= LINE_MAX:
        return text
    return "\n".join([_cut(line, LINE_MAX) for line in text.split("\n")])


def _cut(text: str, length: int) -> str:
    if len(text) <= length:
        return text
    text, end = masked(text), length // 4
    return f"{text[:end]} ... ({len(text) - 2 * end:,} characters left out) ... {text[-end:]}"


def shortened(value: Any, depth: int = 0) -> Any:
    """Return `value` within the bounds above, with words in the place of what is left out. Keys
    that JSON cannot have become text.
    """
    if isinstance(value, str):
        return _cut(value, LINE_MAX)
    if not isinstance(value, list | tuple | dict | Tagged):
        return value
    if depth >= DEPTH_MAX:
        return "..."
    if isinstance(value, Tagged):
        return Tagged(value.tag, shortened(value.value, depth + 1))
    more = [f"... and {len(value) - ITEMS_MAX:,} more"] if len(value) > ITEMS_MAX else []
    if isinstance(value, dict):
        pairs = islice(value.items(), ITEMS_MAX)
        return {_key(key): shortened(item, depth + 1) for key, item in pairs} | dict.fromkeys(more)
    items = [shortened(item, depth + 1) for item in value[:ITEMS_MAX]] + more
    return tuple(items) if isinstance(value, tuple) else items


def _key(key: Any) -> Any:
    if isinstance(key, str):
        return _cut(str(key), LINE_MAX)
    return key if type(key) in (int, float) else brief(thawed(key))
