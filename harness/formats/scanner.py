"""Read large files with a compiled loop over their bytes. `scanning` decides when to use it.

`Scanner` reads lines of one `LineShape` into columns and stops before the first line that it does
not understand: another order of keys, an unknown name, or a value with anything but words, numbers,
strings and brackets. The caller reads that line with the format's ordinary reader and continues
after it, so both give the same result. Each distinct text of a value gets a number; texts are
compared byte by byte.

Compiled code follows the rules of `harness.checkers.linearizable.compiled`: numbers below 2**63, no
allocation.
"""

# ruff: noqa: PLR0917 - compiled functions cannot have keyword-only arguments

from typing import Any, Final, NamedTuple

import numpy as np

from reprise.harness.checkers.linearizable.compiled import compiled, kernel
from reprise.harness.formats.line_shape import (
    NODE,
    PROCESS,
    SKIPPED,
    TYPE,
    VALUE,
    F,
    LineShape,
    NotScannable,
)
from reprise.harness.history.columns import Codes, Events

_DIGITS_MAX: Final = 18
_NEWLINE, _SPACE, _QUOTE, _COMMA, _MINUS, _BACKSLASH = 10, 32, 34, 44, 45, 92
_OPEN_LIST, _CLOSE_LIST, _OPEN_MAP, _CLOSE_MAP = 91, 93, 123, 125
_COLON = 58
_HASH, _OPEN_PAREN, _CLOSE_PAREN, _SEMICOLON = 35, 40, 41, 59
_MASK: Final = (1 << 31) - 1
_PRIME: Final = 16_777_619
_LINE_BYTES_MIN: Final = 8
"""The length of the shortest possible operation."""

_ADDED_MAX: Final = 1_000
_ADDED_SHARE_MAX: Final = 0.1
"""If more lines than this need the ordinary reader, scanning does not pay."""

_TYPES: Final = 4
"""The names of a shape begin with the four types."""

_KINDS: Final = ("invoke", "ok", "fail", "info")


class _EncodedShape(NamedTuple):
    """A `LineShape` as arrays; ``*_begin`` holds where each text starts."""

    key: Any
    key_begin: Any
    field: Any
    optional: Any
    word: Any
    """The texts of types, then of fs, with the marks around them."""
    word_begin: Any


class _Columns(NamedTuple):
    """The scanned events of one block."""

    number: Any
    """index, time and process"""
    kind: Any
    f: Any
    text: Any
    """numbers of the texts of value, error and node; the last two only if the shape has them"""


class _Texts(NamedTuple):
    """The distinct values, errors and nodes: their texts, each followed by a newline, and a hash
    table with open addressing.
    """

    byte: Any
    begin: Any
    hash: Any
    slot: Any


@compiled
def _value_end(text: Any, position: int, end: int) -> int:
    """Return the end of the value that begins at `position`, or -1 if it is not understood."""
    depth = 0
    while position < end:
        byte = text[position]
        if byte == _QUOTE:
            position += 1
            while position < end and text[position] != _QUOTE:
                if text[position] == _BACKSLASH:
                    position += 1
                if position < end and text[position] == _NEWLINE:
                    return -1
                position += 1
        elif byte in (_OPEN_LIST, _OPEN_MAP):
            depth += 1
        elif byte == _CLOSE_LIST or (byte == _CLOSE_MAP and depth > 0):
            depth -= 1
            if depth == 0:
                return position + 1
            if depth < 0:
                return -1
        elif byte == _CLOSE_MAP or (depth == 0 and byte in (_COMMA, _SPACE)):
            return position
        elif byte in (_HASH, _SEMICOLON, _BACKSLASH, _OPEN_PAREN, _CLOSE_PAREN) or byte < _SPACE:
            return -1
        position += 1
    return -1


@compiled
def _is_plain(text: Any, begin: int, stop: int) -> bool:
    """Return whether ``text[begin:stop]`` is a keyword or a string without escapes."""
    if text[begin] != _QUOTE and text[begin] != _COLON:
        return False
    for position in range(begin + 1, stop - 1):
        if text[position] == _BACKSLASH or text[position] < _SPACE:
            return False
    return text[begin] == _COLON or (stop - begin > 1 and text[stop - 1] == _QUOTE)


@compiled
def _is_at(text: Any, position: int, end: int, word: Any, begin: int, stop: int) -> bool:
    """Return whether the bytes ``word[begin:stop]`` are at `position`."""
    if position + stop - begin > end:
        return False
    for step in range(stop - begin):  # noqa: SIM110 - a generator cannot be compiled
        if text[position + step] != word[begin + step]:
            return False
    return True


@compiled
def _value_number(text: Any, begin: int, stop: int, texts: _Texts, counts: Any) -> int:
    """Return the number of the value ``text[begin:stop]``, a new one for a new text. `counts[0]` is
    the number of texts.
    """
    found = 0
    for position in range(begin, stop):
        found = ((found ^ int(text[position])) * _PRIME) & _MASK
    last = len(texts.slot) - 1
    slot = found & last
    while texts.slot[slot] >= 0:
        number = texts.slot[slot]
        alike = texts.hash[number] == found
        alike = alike and texts.begin[number + 1] - 1 - texts.begin[number] == stop - begin
        if alike and _is_at(
            texts.byte, texts.begin[number], texts.begin[number + 1], text, begin, stop
        ):
            return int(number)
        slot = (slot + 1) & last
    number = counts[0]
    texts.slot[slot] = number
    texts.hash[number] = found
    at = texts.begin[number]
    for position in range(begin, stop):
        texts.byte[at] = text[position]
        at += 1
    texts.byte[at] = _NEWLINE
    texts.begin[number + 1] = at + 1
    counts[0] = number + 1
    return int(number)


@kernel
def _fill_slots(texts: _Texts, count: int) -> None:
    """Insert the hashes of the first `count` texts into an empty table."""
    last = len(texts.slot) - 1
    for number in range(count):
        slot = texts.hash[number] & last
        while texts.slot[slot] >= 0:
            slot = (slot + 1) & last
        texts.slot[slot] = number


@compiled
def _word_ends(text: Any, position: int, end: int) -> bool:
    """Return whether a word or number can end at `position`."""
    return position < end and text[position] in (_COMMA, _SPACE, _CLOSE_MAP)


@compiled
def _integer_at(text: Any, position: int, end: int) -> tuple[int, int]:
    """Return the integer at `position` and its end, which is -1 if there is none."""
    sign = 1
    if position < end and text[position] == _MINUS:
        sign = -1
        position += 1
    number, digits = 0, 0
    while position < end and 48 <= text[position] <= 57 and digits <= _DIGITS_MAX:
        number = number * 10 + int(text[position]) - 48
        digits += 1
        position += 1
    if digits in (0, _DIGITS_MAX + 1) or not _word_ends(text, position, end):
        return 0, -1
    if digits > 1 and text[position - digits] == 48:
        return 0, -1
    return sign * number, position


@compiled
def _name_at(
    text: Any, position: int, end: int, shape: _EncodedShape, first: int, last: int
) -> tuple[int, int]:
    """Return the position of the name at `position` among those from `first` on, and its end, which
    is -1 if there is none.
    """
    for word in range(first, last):
        begin, stop = shape.word_begin[word], shape.word_begin[word + 1]
        if _is_at(text, position, end, shape.word, begin, stop):
            after = position + stop - begin
            if _word_ends(text, after, end):
                return word - first, after
    return 0, -1


@compiled
def _store_field(
    text: Any, position: int, end: int, shape: _EncodedShape, field: int, rows: _Columns, row: int
) -> int:
    """Store the number or name at `position` in its column. Return its end, or -1 if it is not
    understood.
    """
    if field == TYPE:
        found, after = _name_at(text, position, end, shape, 0, _TYPES)
        rows.kind[row] = found
    elif field == F:
        found, after = _name_at(text, position, end, shape, _TYPES, len(shape.word_begin) - 1)
        rows.f[row] = found
    else:
        found, after = _integer_at(text, position, end)
        if field == PROCESS and found < 0:
            return -1
        rows.number[field, row] = found
    return after


@kernel
def _scan(
    text: Any,
    position: int,
    end: int,
    shape: _EncodedShape,
    rows: _Columns,
    texts: _Texts,
    counts: Any,
) -> int:
    """Read lines from `position` on into `rows`; return where the first line begins that is not
    understood.

    `counts[1]` is the number of rows. Text 0 is that of a missing value.
    """
    while position < end:
        at = position + 1
        row = counts[1]
        if text[position] != _OPEN_MAP:
            return position
        rows.number[0, row], rows.number[1, row], rows.number[2, row] = -1, -1, 0
        rows.kind[row], rows.f[row] = 0, -1
        for part in range(len(rows.text)):
            rows.text[part, row] = 0
        for which in range(len(shape.field)):
            here = at
            while here < end and text[here] in (_COMMA, _SPACE):
                here += 1
            begin, stop = shape.key_begin[which], shape.key_begin[which + 1]
            if not _is_at(text, here, end, shape.key, begin, stop):
                if shape.optional[which]:
                    continue
                return position
            here += stop - begin
            while here < end and text[here] == _SPACE:
                here += 1
            field = shape.field[which]
            if field < VALUE:
                at = _store_field(text, here, end, shape, field, rows, row)
            else:
                at = _value_end(text, here, end)
            if at <= here or (field > VALUE and not _is_plain(text, here, at)):
                return position
            if VALUE <= field < SKIPPED:
                rows.text[field - VALUE, row] = _value_number(text, here, at, texts, counts)
        if at + 1 >= end or text[at] != _CLOSE_MAP or text[at + 1] != _NEWLINE or rows.f[row] < 0:
            return position
        counts[1] = row + 1
        position = at + 2
    return position


class Scanner:
    """Collect the events of one file. Lines that `scan` does not understand are added by `add`."""

    def __init__(self, shape: LineShape, nil: bytes) -> None:
        """`nil` is the text of a missing value."""
        self._shape = shape
        self._parts = 3 if NODE in shape.fields else 1
        """How many texts of an event are kept."""
        self._fs = Codes()
        self._blocks: list[tuple[Any, ...]] = []
        self._added_values: list[Any] = []
        """Values, and errors and nodes if kept, of the events that were added by `add`."""
        self._texts = _Texts(
            byte=np.empty(1 << 16, np.uint8),
            begin=np.zeros(1 << 12, np.int64),
            hash=np.empty(1 << 12, np.int64),
            slot=np.full(1 << 13, -1, np.int32),
        )
        self._counts = np.zeros(2, np.int64)
        self._scanned = 0
        self._encoded_shape = self._encode_shape()
        self._rows = _empty_columns(0, self._parts)
        first = np.frombuffer(nil, np.uint8)
        _value_number(first, 0, len(first), self._texts, self._counts)

    def _encode_shape(self) -> _EncodedShape:
        """Return the shape as arrays, with the names of all fs found so far."""
        shape = self._shape
        words = [
            shape.before_name + name.encode() + shape.behind_name for name in (*_KINDS, *self._fs)
        ]
        return _EncodedShape(
            key=np.frombuffer(b"".join(shape.keys), np.uint8),
            key_begin=np.cumsum([0, *map(len, shape.keys)]),
            field=np.array(shape.fields, np.int64),
            optional=np.array(shape.optional, np.bool_),
            word=np.frombuffer(b"".join(words), np.uint8),
            word_begin=np.cumsum([0, *map(len, words)]),
        )

    def scan(self, content: bytes, place: int) -> int:
        """Read lines of `content` from `place` on; return where the first unknown line begins."""
        text = np.frombuffer(content, np.uint8)
        lines_max = (len(text) - place) // _LINE_BYTES_MIN + 1
        if len(self._rows.kind) < lines_max:
            self._rows = _empty_columns(lines_max, self._parts)
        self._grow(lines_max, len(text) - place)
        self._counts[1] = 0
        stopped = _scan(
            text, place, len(text), self._encoded_shape, self._rows, self._texts, self._counts
        )
        count = int(self._counts[1])
        self._scanned += count
        if count:
            rows = self._rows
            columns = (
                rows.number[2],
                rows.kind,
                rows.f,
                rows.number[1],
                rows.number[0],
                *rows.text,
            )
            self._blocks.append(tuple(column[:count].copy() for column in columns))
        return int(stopped)

    def add(self, operation: Any) -> None:
        """Add an `Operation` from the ordinary reader. Raise NotScannable if there are too many, or
        if a number has more than 63 bits.
        """
        added = len(self._added_values)
        if added >= self._parts * max(_ADDED_MAX, _ADDED_SHARE_MAX * self._scanned):
            raise NotScannable
        known = len(self._fs)
        f = self._fs[operation.f]
        self._added_values += (operation.value, operation.error, operation.node)[: self._parts]
        numbers = (
            operation.process,
            _KINDS.index(operation.type),
            f,
            operation.time_ns,
            operation.index,
            *range(-added - 1, -added - 1 - self._parts, -1),
        )
        kinds = (np.int64, np.int8, np.int32, np.int64, np.int64, *[np.int32] * self._parts)
        try:
            row = tuple(np.array([n], kind) for n, kind in zip(numbers, kinds, strict=True))
        except OverflowError:
            raise NotScannable from None
        self._blocks.append(row)
        if len(self._fs) > known:
            self._encoded_shape = self._encode_shape()

    def _grow(self, lines: int, size: int) -> None:
        """Reserve memory for further `lines` with `size` bytes in all."""
        texts, count = self._texts, int(self._counts[0])
        used = int(texts.begin[count])
        values = count + min(lines, size // _LINE_BYTES_MIN) + 2
        byte, begin, hashes, slot = texts
        if used + size + lines > len(byte):
            byte = np.concatenate([byte[:used], np.empty(used + 2 * (size + lines), np.uint8)])
        if values + 1 > len(begin):
            begin = np.concatenate([begin[: count + 1], np.zeros(2 * values, np.int64)])
            hashes = np.concatenate([hashes[:count], np.empty(2 * values + 1, np.int64)])
        wanted = 1 << (2 * values).bit_length()
        if wanted > len(slot):
            slot = np.full(2 * wanted, -1, np.int32)
            self._texts = _Texts(byte, begin, hashes, slot)
            _fill_slots(self._texts, count)
        self._texts = _Texts(byte, begin, hashes, slot)

    def texts(self) -> bytes:
        """Return the texts of all distinct values, one per line."""
        return bytes(self._texts.byte[: self._texts.begin[self._counts[0]]])

    def events(self, originals: list[Any]) -> Events:
        """Return all events; `originals` are the decoded `texts`."""
        columns = zip(*self._blocks, strict=True)
        process, kind, f, time_ns, index, *texts = (np.concatenate(column) for column in columns)
        value, *answer = (
            np.where(text < 0, len(originals) - 1 - text, text).astype(np.int32) for text in texts
        )
        return Events(
            process=process,
            type=kind,
            f=f,
            value=value,
            answer=answer,
            time_ns=time_ns,
            index=index,
            fs=[str(name) for name in self._fs],
            values=[*originals, *self._added_values],
        )


def _empty_columns(count: int, texts: int) -> _Columns:
    return _Columns(
        number=np.empty((3, count), np.int64),
        kind=np.empty(count, np.int8),
        f=np.empty(count, np.int32),
        text=np.empty((texts, count), np.int32),
    )
