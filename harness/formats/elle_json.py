"""Histories for elle-cli in JSON: one array of operations with Jepsen's keys.

    [{"index": 0, "type": "invoke", "process": 0, "f": "txn", "value": [["append", 255, 8]],
      "time": 1},
     {"index": 1, "type": "ok", "process": 0, "f": "txn", "value": [["append", 255, 8]], "time": 2}]

Strings take the place of keywords, as the checkers expect. Keys of JSON objects are strings even if
they were numbers, as in the balances of a bank. Without ``f``, a list of lists is a transaction;
for operations without a process see `missing_processes`.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from reprise.harness.formats.jepsen_edn import with_results
from reprise.harness.formats.missing_processes import UNNAMED, add_processes, named_client
from reprise.harness.formats.source import LINE_BYTES_MAX, UNREADABLE, HistorySource, reason_of
from reprise.harness.history.journal import HistoryDamaged
from reprise.harness.history.operation import NEMESIS, Kind, Operation

_AT_BYTE: Final = re.compile(r"\(byte (\d+)\)")


class _Entry(msgspec.Struct, gc=False):
    """One element of the array; keys without a field in `Operation` are ignored."""

    type: Kind
    process: int | str = UNNAMED
    f: str = ""
    value: Any = None
    index: int = -1
    time: int = -1
    error: Any = None


_array_decoder = msgspec.json.Decoder(list[msgspec.Raw])
_entry_decoder = msgspec.json.Decoder(_Entry)


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`, after parsing the whole array. Raise HistoryDamaged with
    the line number.
    """
    return add_processes(source, _operations(source))


def _operations(source: HistorySource) -> Iterator[Operation]:
    content = b"".join(source.blocks())
    source.line = 1
    if len(content) > LINE_BYTES_MAX * 8:
        raise source.damage(f"begins an array of more than {LINE_BYTES_MAX * 8:,} bytes")
    source.text(content)
    try:
        entries = _array_decoder.decode(content)
    except UNREADABLE as error:
        raise _json_error(source, content, error) from None
    counted = 0
    for raw in entries:
        text = bytes(raw)
        begin = content.index(text, counted)
        source.line += content.count(b"\n", counted, begin)
        counted = begin
        yield _operation(source, text)
        source.line += text.count(b"\n")
        counted = begin + len(text)


def _json_error(source: HistorySource, content: bytes, error: Exception) -> HistoryDamaged:
    """Return the error for invalid JSON, with the line of the byte that the decoder names."""
    at = _AT_BYTE.search(str(error))
    position = int(at[1]) if at else len(content)
    source.line += content.count(b"\n", 0, position)
    return source.damage(f"is not part of a valid JSON array: {reason_of(error)}")


def _operation(source: HistorySource, text: bytes) -> Operation:
    source.check_values(text)
    try:
        entry = _entry_decoder.decode(text)
    except UNREADABLE as error:
        raise source.damage(
            f"begins something that is not an operation: {reason_of(error)}"
        ) from None
    if isinstance(entry.process, str) and (problem := named_client(entry.process, entry.type)):
        raise source.damage(problem)
    process = NEMESIS if isinstance(entry.process, str) else entry.process
    is_transaction = isinstance(entry.value, list) and all(
        isinstance(micro, list) for micro in entry.value
    )
    f = entry.f or ("txn" if is_transaction else "")
    if not f:
        raise source.damage("begins an operation without an f")
    reason = entry.error
    if not isinstance(reason, str):
        reason = "" if reason is None else msgspec.json.encode(reason).decode()
    return Operation(
        index=entry.index,
        time_ns=entry.time,
        process=process,
        type=entry.type,
        f=f,
        value=with_results(entry.value) if f == "txn" else entry.value,
        error=reason,
    )
