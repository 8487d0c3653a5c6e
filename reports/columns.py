"""The history as columns for the latency and operation charts, with one row per invocation and its
completion.

A small history becomes JSON arrays with the text of every operation. A large one becomes compressed
arrays of the smallest type that fits (base64), with texts only for operations that did not end with
``ok``, and with each start as the time since the one before. Above `ROWS_MAX`
some ok operations are left out, and the page says so.
"""

from __future__ import annotations

import base64
import sys
import zlib
from array import array
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec

from reprise.harness.fault_names import fault_name, shown_value
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.promise_calls import is_call
from reprise.reports.finding_context import LoggedRequest
from reprise.reports.operation_keys import keys_of
from reprise.reports.wording import compact

JSON_ROWS_MAX: Final = 20_000
ROWS_MAX: Final = 1_000_000
TEXTS_MAX: Final = 20_000
"""Maximum number of texts kept for a large history."""
KEY_BYTES_MAX: Final = 120_000
"""Maximum size of the keys of all operations on a page."""

TYPES: Final = ("ok", "fail", "info")

_COLUMNS: Final = ("start", "length", "process", "f", "type", "node")
"""`length` is the duration of the operation."""

_INTEGERS: Final = "bBhHiI"
"""The codes of arrays of integers, small ones first; ``d`` holds larger numbers."""


class OperationRow(msgspec.Struct, frozen=True, kw_only=True):
    """An invocation and its completion. Without a completion it is ``info`` and lasts until the end
    of the run.
    """

    start_us: int
    end_us: int
    process: int
    f: str
    type: str
    node: str
    text: str
    keys: tuple[str, ...] = ()


def rows(
    history: Iterable[Operation], end_ns: int, requests: Iterable[LoggedRequest] = ()
) -> list[OperationRow]:
    """Return the paired operations in order of invocation, including those of the nemesis.

    In a large history, operations that ended ``ok`` have no text. Those among `requests` name their
    log entries as stories do, so that the filter finds them by these words.
    """
    open_operations: dict[int, Operation] = {}
    pairs: list[tuple[Operation, Operation | None]] = []
    for operation in history:
        invoked = open_operations.pop(operation.process, None)
        if invoked is None:
            open_operations[operation.process] = operation
        else:
            pairs.append((invoked, operation))
    pairs += [(invoked, None) for invoked in open_operations.values()]
    pairs.sort(key=lambda pair: (pair[0].time_ns, pair[0].index))
    large = len(pairs) > JSON_ROWS_MAX
    phrases = {id(request.invoked): f"; {request.phrase}" for request in requests}

    def text(invoked: Operation, completed: Operation | None) -> str:
        if large and completed and completed.type == "ok":
            return ""
        return _text(invoked, completed) + phrases.get(id(invoked), "")

    return [_row(*pair, end_ns, text(*pair)) for pair in pairs]


def columns(all_rows: Sequence[OperationRow], around_us: int = 0) -> dict[str, Any]:
    """Return the data for the page: names, columns, texts, and how many of all operations are
    included. If the keys of all do not fit, those near `around_us` are kept.
    """
    shown = _thinned(all_rows)
    fs = sorted({row.f for row in shown})
    nodes = ["", *sorted({row.node for row in shown} - {""})]
    f_number = {f: number for number, f in enumerate(fs)}
    node_number = {node: number for number, node in enumerate(nodes)}
    values = [
        [row.start_us for row in shown],
        [row.end_us - row.start_us for row in shown],
        [row.process for row in shown],
        [f_number[row.f] for row in shown],
        [TYPES.index(row.type) for row in shown],
        [node_number[row.node] for row in shown],
    ]
    large = len(shown) > JSON_ROWS_MAX
    texts = [(index, row.text) for index, row in enumerate(shown) if not large or row.type != "ok"]
    data: dict[str, Any] = {
        "count": len(shown),
        "total": len(all_rows),
        "of_clients": sum(row.process != NEMESIS for row in all_rows),
        "types": TYPES,
        "fs": fs,
        "nodes": nodes,
        "keys": _keys(shown, around_us),
        "packed": large,
        "texts": dict(texts[:TEXTS_MAX]) if large else [text for _, text in texts],
    }
    if large:
        values[0] = differences(values[0])
    for name, column in zip(_COLUMNS, values, strict=True):
        data[name] = packed(column) if large else column
    return data


def _keys(shown: Sequence[OperationRow], around_us: int) -> dict[str, Any]:
    """Return the keys of the rows from `first` on.

    `counts` says how many each row has, and `numbers` are their positions in `names`, row by row.
    """
    middle = bisect_left(shown, around_us, key=lambda row: row.start_us)
    count = len(shown)
    while True:
        first = max(0, min(middle - count // 2, len(shown) - count))
        kept = shown[first : first + count]
        names: dict[str, int] = {}
        numbers = [names.setdefault(key, len(names)) for row in kept for key in row.keys]
        keys = {
            "first": first,
            "names": list(names),
            "counts": packed([len(row.keys) for row in kept]),
            "numbers": packed(numbers),
        }
        if len(msgspec.json.encode(keys)) <= KEY_BYTES_MAX:
            return keys
        count //= 2


def _row(invoked: Operation, completed: Operation | None, end_ns: int, text: str) -> OperationRow:
    end_us = (completed.time_ns if completed is not None else max(end_ns, invoked.time_ns)) // 1000
    return OperationRow(
        start_us=invoked.time_ns // 1000,
        end_us=end_us,
        process=invoked.process,
        f=fault_name(invoked.f) if invoked.process == NEMESIS else invoked.f,
        type=completed.type if completed is not None else "info",
        node=(completed.node if completed is not None else "") or invoked.node,
        text=text,
        keys=() if invoked.process == NEMESIS else keys_of(invoked.value),
    )


def _text(invoked: Operation, completed: Operation | None) -> str:
    """Return argument, result and error."""
    is_fault = invoked.process == NEMESIS
    text = compact(shown_value(invoked.value) if is_fault else invoked.value)
    if completed is not None:
        result = compact(shown_value(completed.value) if is_fault else completed.value)
        if is_call(completed.value):  # it has the arguments too
            text = result
        elif result and result != text:
            text += f" → {result}"
        if completed.error:
            text += f" ({completed.error})"
    else:
        text += " (never completed)"
    return text.strip()


def _thinned(all_rows: Sequence[OperationRow]) -> Sequence[OperationRow]:
    if len(all_rows) <= ROWS_MAX:
        return all_rows
    step = -(-len(all_rows) // ROWS_MAX)
    return [
        row
        for index, row in enumerate(all_rows)
        if index % step == 0 or row.type != "ok" or row.process == NEMESIS
    ]


def differences(column: Sequence[int]) -> list[int]:
    """Return each number minus the one before it, which compresses better if they rise."""
    return [number - before for number, before in zip(column, [0, *column], strict=False)]


def packed(column: list[int]) -> tuple[str, str]:
    """Return the type code of the numbers, and the compressed numbers."""
    numbers = _smallest(column)
    if sys.byteorder == "big":
        numbers.byteswap()
    return numbers.typecode, base64.b64encode(zlib.compress(numbers.tobytes(), 6)).decode()


def _smallest(column: list[int]) -> array[Any]:
    ends = min(column, default=0), max(column, default=0)
    for code in _INTEGERS:
        try:
            array(code, ends)
        except OverflowError:
            continue
        return array(code, column)
    return array("d", column)
