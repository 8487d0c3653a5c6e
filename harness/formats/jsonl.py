"""Reprise's own ``history.jsonl``: one `Operation` per line (see `harness.history.journal`). The
fastest format.

`read` yields operations. `read_events` builds columns directly and decodes each distinct value only
once; it scans large files with `scanner`. A line can be split at newlines because JSON escapes them
inside values.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any, BinaryIO, Final

import msgspec

from reprise.harness.formats.line_shape import (
    ERROR,
    INDEX,
    NODE,
    PROCESS,
    SKIPPED,
    TIME,
    TYPE,
    VALUE,
    F,
    LineShape,
    NotScannable,
)
from reprise.harness.formats.scanning import scan_events, scanning_pays
from reprise.harness.formats.source import UNREADABLE, HistorySource, reason_of
from reprise.harness.history.columns import (
    BLOCK_OPERATIONS,
    Events,
    EventsBuilder,
    without_collector,
)
from reprise.harness.history.journal import HistoryInvalid
from reprise.harness.history.operation import Kind, Operation
from reprise.harness.history.values import plain

SCANNED_BYTES_MIN: Final = 48 << 20
"""File size from which scanning outweighs the import of the compiler."""

_NULL: Final = msgspec.Raw(b"null")


class _Line(msgspec.Struct, gc=False):
    """An `Operation` whose value is not decoded."""

    f: str
    index: int = -1
    time_ns: int = -1
    process: int = 0
    type: Kind = "invoke"
    value: msgspec.Raw = _NULL


class _AnsweredLine(_Line):
    """The same with the answer."""

    error: str = ""
    node: str = ""


_decoder = msgspec.json.Decoder(Operation)
_line_decoder = msgspec.json.Decoder(_Line)
_answered_decoder = msgspec.json.Decoder(_AnsweredLine)
_any_decoder: msgspec.json.Decoder[Any] = msgspec.json.Decoder()
_encoder = msgspec.json.Encoder(enc_hook=plain)


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`. Drop an incomplete last line; raise HistoryDamaged with the
    line number.
    """
    for block in source.blocks():
        before = source.line
        operations, lines = _decoded(source, block, _decoder)
        for operation, line in zip(operations, lines, strict=True):
            source.line = line
            yield operation
        source.line = max(source.line, before + block.count(b"\n"))


def read_events(source: HistorySource, *, answers: bool = False) -> Events:
    """Return the events of `source`, with the same errors as `read`; with `answers` also
    `Events.answer`.
    """
    if scanning_pays(source, SCANNED_BYTES_MIN):
        try:
            shape_of = _answered_shape if answers else _shape
            return scan_events(source, b"null", shape_of, _read_line, _originals)
        except NotScannable:
            source.again()
    builder = EventsBuilder()
    with without_collector():
        for block in source.blocks():
            lines, _ = _decoded(source, block, _answered_decoder if answers else _line_decoder)
            source.line += block.count(b"\n")
            texts: list[list[Any]] = [[bytes(line.value) for line in lines]]
            if answers:
                texts += [line.error for line in lines], [line.node for line in lines]
            builder.add(lines, *texts)
        try:
            return builder.events(_decode_all)
        except UNREADABLE:
            source.again()
    for _ in read(source):  # finds the damaged line
        pass
    raise AssertionError("a value failed to decode, but its operation did not")


def _decode_all(texts: list[bytes | str]) -> list[Any]:
    """Decode values; errors and nodes are encoded first."""
    lines = [text if type(text) is bytes else _encoder.encode(text) for text in texts]
    return _any_decoder.decode_lines(b"\n".join(lines))


def _read_line(line: bytes) -> Operation | None:
    try:
        return _decoder.decode(line) if line.strip() else None
    except UNREADABLE:
        raise NotScannable from None


def _originals(texts: bytes) -> list[Any]:
    try:
        return _any_decoder.decode_lines(texts)
    except UNREADABLE:
        raise NotScannable from None


_FIELDS: Final = {
    "index": INDEX,
    "time_ns": TIME,
    "process": PROCESS,
    "type": TYPE,
    "f": F,
    "value": VALUE,
    "error": SKIPPED,
    "node": SKIPPED,
}
"""The fields in the order in which `write` writes them."""


def _shape(_: bytes) -> LineShape:
    return LineShape(
        keys=[f'"{key}":'.encode() for key in _FIELDS],
        fields=list(_FIELDS.values()),
        optional=[field != F for field in _FIELDS.values()],
        before_name=b'"',
        behind_name=b'"',
    )


def _answered_shape(line: bytes) -> LineShape:
    return msgspec.structs.replace(_shape(line), fields=[*list(_FIELDS.values())[:-2], ERROR, NODE])


def _decoded(
    source: HistorySource, block: bytes, decoder: msgspec.json.Decoder[Any]
) -> tuple[list[Any], Sequence[int]]:
    """Decode the lines of `block`, and return the number of each: all at once, or one by one if one
    is damaged or blank.
    """
    if block.isspace():
        return [], []
    if not block.isascii():
        source.text(block, 1)
    first_line = source.line
    source.line += 1
    source.check_values(block[: block.find(b"\n") + 1 or None])  # only the first can be so long
    source.line = first_line
    count = block.count(b"\n") + (not block.endswith(b"\n"))
    try:
        operations = decoder.decode_lines(block)
        if len(operations) == count:
            return operations, range(first_line + 1, first_line + 1 + count)
    except UNREADABLE:
        pass
    operations, numbers = [], []
    for line in block.split(b"\n"):
        source.line += 1
        if not line.strip():
            continue
        try:
            operations.append(decoder.decode(line))
            numbers.append(source.line)
        except UNREADABLE as error:
            last = source.line == first_line + count and not block.endswith(b"\n")
            if last and not isinstance(error, RecursionError):
                source.torn = line.decode(errors="replace")
                break
            raise source.damage(f"is not an operation: {reason_of(error)}") from None
    source.line = first_line
    return operations, numbers


def write(operations: Iterator[Operation], file: BinaryIO) -> None:
    """Write one operation per line. Raise HistoryInvalid for a value that JSON cannot represent."""
    encode: Callable[[list[Operation]], bytes] = _encoder.encode_lines
    while block := list(islice(operations, BLOCK_OPERATIONS)):
        try:
            file.write(encode(block))
        except (TypeError, ValueError, OverflowError) as error:
            raise HistoryInvalid(f"a value cannot be written as JSON: {error}") from None
