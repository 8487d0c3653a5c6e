"""Histories of Jepsen, Knossos and elle-cli in EDN: ``history.edn``, old and new.

An operation is a map or a record (``#jepsen.history.Op{...}``), with its keys in any order, one per
line or all in one vector. The oldest examples of Knossos have a vector per operation, ``[0 :invoke
:write 3]``, with an error at the end. Keys without a field in `Operation` (``:exception``,
``:clock-offsets``) are ignored; ``:type`` is required. A process that is a keyword is the nemesis.
Without ``:f``, a list of micro-operations is a transaction, as in elle-cli; for operations without
``:process`` see `missing_processes`.

Most operations of a history have the same keys in the same order. The first operation of each order
gives a *shape*, a regular expression for the whole map, which splits the operations that follow.
Everything else is read by `edn.read_form`. A shape matches only words, numbers, plain strings and
vectors of these, so that both ways give the same values. Sequences of transactions are read even
faster (`edn_lines`).
"""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import Any, BinaryIO, Final

from reprise.harness.formats.edn import (
    EdnDamaged,
    EdnUnfinished,
    atoms,
    read_form,
    skip_blank,
    write_form,
)
from reprise.harness.formats.edn_lines import LineBatch, batch_at, no_batch
from reprise.harness.formats.missing_processes import UNNAMED, add_processes, named_client
from reprise.harness.formats.source import LINE_BYTES_MAX, HistorySource
from reprise.harness.history.operation import NEMESIS, Kind, Operation
from reprise.harness.history.values import Keyword, Tagged

Make = Callable[[Mapping[str, Any]], Operation]

SHAPES_MAX: Final = 16
"""Maximum number of remembered shapes; a history has two or three."""

POSITIONS: Final = ("process", "type", "f", "value", "error")
"""The fields of an operation that is a vector; the last two may be missing."""

MINIMUM: Final = 3

_JUDGED: Final = frozenset(["process", "type", "f", "value", "key", "index", "time"])
"""The fields that must be EDN; the value of the nemesis need not."""

_SHAPE_KEYS_MAX: Final = 32
_SHAPE_CHARACTERS_MAX: Final = 1 << 22
"""Larger operations are left to `read_form`, which has bounds."""

# Before Python 3.11.5, a possessive group without `|(?!)` keeps what its failed round has read.
_SCALAR: Final = r'(?:[^\s,;"\\()\[\]{}#^]++|"[^"\\]*+")'
_FLAT: Final = r"""(?:[^\[\](){}"\\#;^'`~@]++|"[^"\\]*+"|(?!))*+"""
_VECTOR: Final = rf"\[{_FLAT}(?:\[{_FLAT}(?:\[{_FLAT}\]{_FLAT}|(?!))*+\]{_FLAT}|(?!))*+\]"
FIELD: Final = rf"({_SCALAR}|{_VECTOR})"
"""Text that `parse_field` can decode."""

_parts = re.compile(r'[\[\]]|"[^"]*+"|[^\s,\[\]"]++').findall
"""Split a vector into brackets, strings and words."""

_KINDS: Final[dict[Any, Kind]] = {"invoke": "invoke", "ok": "ok", "fail": "fail", "info": "info"}


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`. Raise HistoryDamaged with the line number."""
    return add_processes(source, operations(source, operation_of, batch_at))


def operations(
    source: HistorySource, make: Make, batch_at: Callable[[str, int], LineBatch] = no_batch
) -> Iterator[Operation]:
    """Yield an operation for every map of `source`.

    `make` creates it from the map, or raises EdnDamaged. `batch_at` may read several lines at once
    (see `edn_lines`).
    """
    forms = _Forms(make)
    texts = _Texts(source)
    source.line = 1
    enclosed = ""
    for text in texts:
        counted = position = single = 0
        while True:
            begin = _skip_discarded(text, position)
            source.line += text.count("\n", counted, begin)
            counted = position = begin
            if begin == len(text):
                break
            if text[begin] in "[(" and not enclosed:
                inside = skip_blank(text, begin + 1)
                if inside == len(text):
                    break
                if text[inside] not in "{[(#^])":
                    enclosed = "none"
                    continue
                enclosed, position = {"[": "]", "(": ")"}[text[begin]], begin + 1
                continue
            if text[begin] == enclosed:
                enclosed, position = "closed", begin + 1
                continue
            if enclosed == "closed":
                raise source.damage("follows the end of the history")
            if begin >= single and enclosed in ("", "none"):
                run = batch_at(text, begin)
                single = run.end
                for operation in run.operations:
                    yield operation
                    source.line += 1
                if run.operations:
                    enclosed, counted = "none", run.end
                    position = run.end
                    continue
            try:
                operation, position = forms.next(text, begin)
            except EdnUnfinished:
                break
            except EdnDamaged as error:
                source.line += text.count("\n", begin, error.position)
                raise source.damage(str(error)) from None
            enclosed = enclosed or "none"
            yield operation
        texts.rest = text[position:]
    if texts.rest:
        raise source.damage("begins a form that is incomplete at the end of the file")
    if enclosed in ("]", ")"):
        raise source.damage("is the last, but the closing bracket of the history is missing")


def _skip_discarded(text: str, position: int) -> int:
    """Return the position after blanks and complete forms that ``#_`` discards."""
    position = skip_blank(text, position)
    while text.startswith("#_", position):
        try:
            position = skip_blank(text, read_form(text, position + 2)[1])
        except EdnDamaged:  # reported when it is read as an operation
            break
    return position


class _Texts:
    """The text of a source in pieces. Each begins with `rest`, the unfinished form of the one
    before, and is four times as long, so that a form of many blocks is read in linear time.
    """

    def __init__(self, source: HistorySource) -> None:
        self.rest = ""
        self._source = source

    def __iter__(self) -> Iterator[str]:
        blocks: list[bytes] = []
        size = 0
        for block in self._source.blocks():
            blocks.append(block)
            size += len(block)
            if size >= min(3 * len(self.rest), LINE_BYTES_MAX - len(self.rest)):
                yield self._joined(blocks)
                blocks, size = [], 0
        if blocks:
            yield self._joined(blocks)

    def _joined(self, blocks: list[bytes]) -> str:
        if len(self.rest) > LINE_BYTES_MAX:
            raise self._source.damage(f"begins a form longer than {LINE_BYTES_MAX:,} characters")
        return self.rest + self._source.text(b"".join(blocks), self.rest.count("\n"))


class _Forms:
    """Reads one operation after the other from a text, with shapes where possible."""

    def __init__(self, make: Make) -> None:
        self._make = make
        self._shapes: dict[tuple[str, ...], re.Pattern[str]] = {}
        self._keys: tuple[str, ...] = ()
        """The keys of the shape that matched last."""

    def next(self, text: str, begin: int) -> tuple[Operation, int]:
        """Return the operation that begins at `begin`, and its end. Raise EdnDamaged."""
        last_shape, stop = self._shapes.get(self._keys), begin + _SHAPE_CHARACTERS_MAX
        found = last_shape.match(text, begin, stop) if last_shape else None
        if found is None:
            for keys, shape in self._shapes.items():
                found = shape.match(text, begin, stop)
                if found is not None:
                    self._keys = keys
                    break
        if found is not None:
            try:
                values = [parse_field(field) for field in found.groups()]
            except EdnDamaged:
                pass  # `read_form` knows in which field
            else:
                return self._create(dict(zip(self._keys, values, strict=True)), begin), found.end()
        flaws: dict[Any, EdnDamaged] = {}
        form, end = read_form(text, begin, flaws)
        fields = form.value if isinstance(form, Tagged) else form
        if isinstance(fields, list) and MINIMUM <= len(fields) <= len(POSITIONS):
            fields = dict(zip(POSITIONS, fields, strict=False))
            flaws = {
                POSITIONS[min(position, len(fields) - 1)]: flaws[position] for position in flaws
            }
        elif isinstance(fields, dict):
            self._add_shape(tuple(fields))
        else:
            raise EdnDamaged(f"has {text[begin:end][:40]}, which is not an operation", begin)
        for field, flaw in flaws.items():
            if field in _JUDGED and (
                field != "value" or type(fields.get("process")) is not Keyword
            ):
                raise flaw
        return self._create(fields, begin), end

    def _create(self, fields: Mapping[str, Any], begin: int) -> Operation:
        try:
            return self._make(fields)
        except EdnDamaged as error:
            error.position = begin
            raise

    def _add_shape(self, keys: tuple[Any, ...]) -> None:
        if keys in self._shapes or len(self._shapes) == SHAPES_MAX:
            return
        if 0 < len(keys) <= _SHAPE_KEYS_MAX and all(type(key) is Keyword for key in keys):
            fields = r"[\s,]++".join([rf":{re.escape(key)}[\s,]*+{FIELD}" for key in keys])
            record = r"(?:\#(?:jepsen\.history|knossos\.op)\.Op\s*+)?"
            self._shapes[keys] = re.compile(record + r"\{" + fields + r"\}")


def parse_field(field: str) -> Any:
    """Return the value of a field that a shape has matched."""
    if field[0] != "[":
        return field[1:-1] if field[0] == '"' else atoms[field]
    plain = '"' not in field and "," not in field
    if plain and "[" not in field[1:]:
        return [atoms[word] for word in field[1:-1].split()]
    parts = field.replace("[", " [ ").replace("]", " ] ").split() if plain else _parts(field)
    items: list[Any] = []
    open_lists = [items]
    for part in parts:
        if part == "[":
            items = []
            open_lists[-1].append(items)
            open_lists.append(items)
        elif part == "]":
            open_lists.pop()
            items = open_lists[-1]
        else:
            items.append(part[1:-1] if part[0] == '"' else atoms[part])
    value: list[Any] = items[0]
    return value


def operation_of(fields: Mapping[str, Any]) -> Operation:
    """Return the operation that a map describes. Raise EdnDamaged for a missing or wrong field."""
    get = fields.get
    process, f, error, kind = get("process"), get("f"), get("error", ""), _kind(get("type"))
    value = get("value")
    if f is None and _is_micro_operations(value):
        f = "txn"
    if not isinstance(f, str) or not f:
        raise EdnDamaged(f"has an operation whose :f is {write_form(f)}", 0)
    if type(process) is Keyword:
        if problem := named_client(str(process), kind):
            raise EdnDamaged(problem, 0)
        process = NEMESIS
    elif process is None:
        process = UNNAMED
    elif type(process) is not int or process < 0:
        raise EdnDamaged(f"has an operation whose :process is {write_form(process)}", 0)
    index, time_ns, node = get("index", -1), get("time", -1), get("node")
    if type(index) is not int or type(time_ns) is not int:
        raise EdnDamaged("has an operation whose :index or :time is not an integer", 0)
    if not isinstance(error, str):
        error = "" if error is None else write_form(error)
    return Operation(
        index=index,
        time_ns=time_ns,
        process=process,
        type=kind,
        f=str(f),
        value=with_results(value) if f == "txn" else value,
        error=error,
        node=node if isinstance(node, str) else "",
    )


def _is_micro_operations(value: Any) -> bool:
    return isinstance(value, list) and all(
        isinstance(micro, list) and micro and isinstance(micro[0], str) for micro in value
    )


def with_results(value: Any) -> Any:
    """Return a transaction whose reads have a place for their result, which ``[:r :x]`` lacks."""
    if not isinstance(value, list) or not any(
        isinstance(micro, list) and len(micro) == 2 and micro[0] == "r" for micro in value
    ):
        return value
    return [
        [*micro, None] if isinstance(micro, list) and len(micro) == 2 and micro[0] == "r" else micro
        for micro in value
    ]


def _kind(keyword: Any) -> Kind:
    try:
        return _KINDS[keyword]
    except (KeyError, TypeError):
        raise EdnDamaged(f"has an operation whose :type is {write_form(keyword)}", 0) from None


def micro_operations(value: Any) -> Any:
    """Return the value of a transaction with the name of each micro-operation as a keyword."""
    if not isinstance(value, list):
        return value
    return [
        [Keyword(micro[0]), *micro[1:]]
        if isinstance(micro, list) and micro and type(micro[0]) is str
        else micro
        for micro in value
    ]


def _with_keyword_keys(value: Any) -> Any:
    """Return a map whose string keys are keywords."""
    if not isinstance(value, dict):
        return value
    return {Keyword(key) if type(key) is str else key: item for key, item in value.items()}


_TO_KEYWORDS: Final[dict[str, Callable[[Any], Any]]] = {
    "txn": micro_operations,
    "transfer": _with_keyword_keys,
}
"""f -> conversion of its value, where JSON has strings and Jepsen's checkers expect keywords."""


@lru_cache
def _name(f: str) -> str:
    return write_form(Keyword(f))


def write(operations: Iterator[Operation], file: BinaryIO) -> None:
    """Write one map per line. Raise TypeError for values that EDN cannot represent."""
    for operation in operations:
        process = ":nemesis" if operation.process == NEMESIS else operation.process
        value = operation.value
        to_keywords = _TO_KEYWORDS.get(operation.f)
        if to_keywords is not None:
            value = to_keywords(value)
        line = (
            f"{{:index {operation.index}, :time {operation.time_ns}, :type :{operation.type}, "
            f":process {process}, :f {_name(operation.f)}, :value {write_form(value)}"
        )
        if operation.error:
            line += f", :error {write_form(operation.error)}"
        if operation.node:
            line += f", :node {write_form(operation.node)}"
        file.write(f"{line}}}\n".encode())
