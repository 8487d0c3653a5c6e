"""Scan large ``history.edn`` files: one map per line, with the keys of each in the same order.

`jepsen_edn` reads everything else: vectors, records, forms of several lines, transactions, and
operations without a process.
"""

import re
from typing import Any, Final

import msgspec
import numpy as np

from reprise.harness.formats.edn import EdnDamaged, read_form, skip_blank
from reprise.harness.formats.jepsen_edn import FIELD, operation_of, parse_field, read
from reprise.harness.formats.line_shape import (
    INDEX,
    PROCESS,
    SKIPPED,
    TIME,
    TYPE,
    VALUE,
    F,
    LineShape,
    NotScannable,
)
from reprise.harness.formats.missing_processes import UNNAMED
from reprise.harness.formats.origin import ORIGIN_KEY
from reprise.harness.formats.scanning import scan_events, scanning_pays
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.columns import INFO, INVOKE, Events, events_from
from reprise.harness.history.operation import Operation
from reprise.harness.history.values import Keyword

SCANNED_BYTES_MIN: Final = 16 << 20
"""File size from which scanning gains more time than compiling the scanner takes."""

_FIELDS: Final = {
    "index": INDEX,
    "time": TIME,
    "process": PROCESS,
    "type": TYPE,
    "f": F,
    "value": VALUE,
    "error": SKIPPED,
    "node": SKIPPED,
    ORIGIN_KEY: SKIPPED,
}
_OPTIONAL: Final = ("value", "error", "node", ORIGIN_KEY)
_PLAIN: Final = b"0123456789-\n []nil"
_field = re.compile(FIELD)
_values: msgspec.json.Decoder[Any] = msgspec.json.Decoder()


def read_events(source: HistorySource) -> Events:
    """Return the events of `source`. Raise HistoryDamaged with the line number."""
    if scanning_pays(source, SCANNED_BYTES_MIN):
        try:
            events = scan_events(source, b"nil", _shape_of, _read_line, _decode_all)
            if not _reuses_process(events):
                return events
        except NotScannable:
            pass
        source.again()
    return events_from(read(source))


def _reuses_process(events: Events) -> bool:
    """Return whether a process invokes again after ``info`` (see `reused_processes`), which
    `jepsen_edn` handles.
    """
    ended = np.flatnonzero((events.type == INFO) & (events.process >= 0))
    crashed, first = np.unique(events.process[ended], return_index=True)
    invoked = np.flatnonzero((events.type == INVOKE) & np.isin(events.process, crashed))
    return bool((invoked > ended[first][np.searchsorted(crashed, events.process[invoked])]).any())


def _fields_of(line: bytes) -> dict[Any, Any] | None:
    """Return the map on a line, or None for an empty line. Raise NotScannable."""
    text = line.decode()
    begin = skip_blank(text, 0)
    if begin == len(text):
        return None
    try:
        form, end = read_form(text, begin)
    except EdnDamaged:
        raise NotScannable from None
    if not isinstance(form, dict) or skip_blank(text, end) != len(text):
        raise NotScannable
    return form


def _read_line(line: bytes) -> Operation | None:
    fields = _fields_of(line)
    if fields is None:
        return None
    try:
        operation = operation_of(fields)
    except EdnDamaged:
        raise NotScannable from None
    if operation.process == UNNAMED or operation.f == "txn":
        raise NotScannable
    return operation


def _shape_of(line: bytes) -> LineShape:
    keys = list(_fields_of(line) or ())
    if not all(type(key) is Keyword and key in _FIELDS for key in keys):
        raise NotScannable
    all_keys = [*keys, *(key for key in ("error", "node") if key not in keys)]
    return LineShape(
        keys=[f":{key} ".encode() for key in all_keys],
        fields=[_FIELDS[key] for key in all_keys],
        optional=[key not in keys or key in _OPTIONAL for key in all_keys],
        before_name=b":",
        behind_name=b"",
    )


def _decode_all(texts: bytes) -> list[Any]:
    """Decode values: as JSON if they are integers, nil and vectors of these, else one by one."""
    if not texts.translate(None, _PLAIN):
        try:
            return _values.decode_lines(texts.replace(b"nil", b"null").replace(b" ", b","))
        except msgspec.MsgspecError:
            pass
    return [_decode(text) for text in texts.decode().splitlines()]


def _decode(text: str) -> Any:
    try:
        if _field.fullmatch(text):
            return parse_field(text)
        value, end = read_form(text)
    except EdnDamaged:
        raise NotScannable from None
    if skip_blank(text, end) != len(text):
        raise NotScannable
    return value
