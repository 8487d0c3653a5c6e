"""Read many transactions of a ``history.edn`` at once, since large histories consist mostly of
them.

One regular expression splits lines that differ only in numbers and micro-operations. Their values
become JSON by replacing words, and a JSON parser reads them all in one call. Only values made of
brackets, integers, ``nil`` and the words ``:append``, ``:r`` and ``:w`` are read like this, so that
a wrong replacement cannot give valid JSON. `jepsen_edn` reads everything else.
"""

import re
from typing import Any, Final

import msgspec

from reprise.harness.history.operation import Operation

_PATTERNS: Final = {
    "index": r"(-?(?:0|[1-9][0-9]{0,17}))",
    "time": r"(-?(?:0|[1-9][0-9]{0,17}))",
    "type": r":(invoke|ok|fail|info)",
    "process": r"(0|[1-9][0-9]{0,17})",
    "f": r":(txn)",
    "value": r"(\[.{0,1000000}\])",
}
_ORDERS: Final = (
    ("index", "time", "type", "process", "f", "value"),
    ("type", "f", "value", "process", "time", "index"),
    ("type", "f", "value", "time", "process", "index"),
    ("process", "type", "f", "value", "index", "time"),
    ("type", "process", "f", "value", "time", "index"),
    ("type", "process", "f", "value", "index"),
    ("index", "type", "process", "f", "value"),
    ("process", "type", "f", "value"),
    ("type", "f", "value", "process"),
)
"""Orders of the keys in histories of Jepsen's versions, elle-cli, and written by hand."""

_LINES: Final = tuple(
    (order, re.compile(r"\{" + ",? ".join(f":{key} {_PATTERNS[key]}" for key in order) + r"\}\n"))
    for order in _ORDERS
)
_WORDS: Final = ((b":append", b'"append"'), (b":r", b'"r"'), (b":w", b'"w"'), (b"nil", b"null"))
_WITHOUT_RESULT: Final = re.compile(rb'\["r",[^,\]]*\]')
"""A read without a place for its result."""

_PLAIN: Final = b"[] \n-0123456789"
_values = msgspec.json.Decoder(list[list[Any]])


class LineBatch(msgspec.Struct, frozen=True):
    """Operations of consecutive lines, and the position after them.

    If `operations` is empty, the lines up to `end` must be read one by one.
    """

    operations: list[Operation]
    end: int


def batch_at(text: str, begin: int) -> LineBatch:
    """Return the operations that can be read at once from `begin` on, the start of a line."""
    for order, line in _LINES:
        found = line.match(text, begin)
        if found is None:
            continue
        rows = []
        end = begin
        while found is not None:
            rows.append(found.groups())
            end = found.end()
            found = line.match(text, end)
        columns = dict(zip(order, zip(*rows, strict=True), strict=True))
        values = _decoded(columns["value"])
        if values is None:
            return LineBatch([], end)
        unknown = ["-1"] * len(rows)
        return LineBatch(
            [
                Operation(
                    index=int(index),
                    time_ns=int(time_ns),
                    process=int(process),
                    type=kind,
                    f="txn",
                    value=value,
                )
                for index, time_ns, process, kind, value in zip(
                    columns.get("index", unknown),
                    columns.get("time", unknown),
                    columns["process"],
                    columns["type"],
                    values,
                    strict=True,
                )
            ],
            end,
        )
    return LineBatch([], begin)


def no_batch(_: str, begin: int) -> LineBatch:
    """Return no operations."""
    return LineBatch([], begin)


def _decoded(values: tuple[str, ...]) -> list[list[Any]] | None:
    """Return the values as data, or None if one of them is not a plain transaction."""
    text = "\n".join(values).encode()
    words = text.translate(None, _PLAIN)
    for word, _ in _WORDS:
        words = words.replace(word, b"")
    if words:
        return None
    text = text.replace(b" ", b",")
    for word, json in _WORDS:
        text = text.replace(word, json)
    if _WITHOUT_RESULT.search(text):
        return None
    try:
        return _values.decode(b"[" + text.replace(b"\n", b",") + b"]")
    except msgspec.MsgspecError:
        return None
