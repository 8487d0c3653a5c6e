"""``history.txt`` and logs in which Jepsen printed its operations, such as Porcupine's test data.

    0<TAB>:invoke<TAB>:write<TAB>3
    INFO  jepsen.util - 0<TAB>:invoke<TAB>:write<TAB>3
    INFO [2017-05-31 12:13:27,021] jepsen worker 1 - jepsen.util 0<TAB>:invoke<TAB>:write<TAB>3
    2021-01-01 12:00:00,123{GMT}<TAB>INFO<TAB>[jepsen worker 0] jepsen.util: 0<TAB>:invoke<TAB>...

A file that begins with such a prefix, or with the command that printed it (``lein test ...``), is a
log; anything may stand before the prefix, such as the time that a CI service adds. Lines of other
loggers are ignored, those of ``jepsen.util`` must be operations. In any other file every line must
be one. There are no times and indexes, so the order of lines is the order of operations.

Process, type, f, value and error are EDN forms separated by white space. If the last one is not EDN
(objects printed by Java, values of the nemesis), it is kept as text. A ``:hint`` and its number are
ignored. The value ``:timed-out`` of a completion is its error: the result is unknown.

An error, or a value of the nemesis, may go on in further lines, as the message of an exception
does. Where tabs became spaces, only what failed or has an unknown outcome can have an error.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from reprise.harness.formats.edn import EdnDamaged, read_form, skip_blank
from reprise.harness.formats.jepsen_edn import operation_of
from reprise.harness.formats.reused_processes import renumber_processes
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.values import Keyword

_PREFIX: Final = re.compile(r"(?:.*?\s)??INFO\s(?:[^\t]|\t(?=\[))*?jepsen\.util(?:\s-|:|(?=\s))\s*")
LOG: Final = re.compile(
    r"\s*(?:lein \w+ \S|(?:\d{4}-\d\d-\d\d[ T]\S+\s+)?(?:INFO|WARN|ERROR|DEBUG)\s)"
    r"|(?:.*+\n)*?(?>.*?\bINFO\s).*\bjepsen\.util\b"
)
"""The beginning of a log: a line of a logger, or the command that printed it, stands first; or a
line of ``jepsen.util`` follows."""

_PREFIX_MAX: Final = 2_000
"""Characters of a line in which its prefix is looked for."""

_OPERATION: Final = re.compile(r"\s*+(?:\d|:nemesis\b|\S++\s++:(?:invoke|ok|fail|info)\b)")
"""The beginning of a line that is an operation, or a damaged one."""

_TIMED_OUT: Final = "timed-out"
_HINT: Final = "hint"


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`. Raise HistoryDamaged with the line number."""
    return renumber_processes(source, _operations(source))


def _operations(source: HistorySource) -> Iterator[Operation]:
    is_log = LOG.match(source.head()) is not None
    found = goes_on = False
    for line in source.lines(strict=not is_log):
        prefix = _PREFIX.match(line, 0, _PREFIX_MAX) if is_log else None
        text = line[prefix.end() :] if prefix else line
        if (is_log and not prefix) or not text.strip() or (goes_on and not _OPERATION.match(text)):
            continue
        found = True
        try:
            operation = _operation(text)
        except EdnDamaged as error:
            raise source.damage(str(error)) from None
        goes_on = not is_log and (bool(operation.error) or operation.process == NEMESIS)
        yield operation
    if is_log and not found:
        raise source.damage("is the last, and no line is an operation that jepsen.util printed")
    source.note_unended()


def _operation(text: str) -> Operation:
    forms = _forms(text)
    if not 3 <= len(forms) <= 5:
        raise EdnDamaged(
            "is not an operation: process, type, f, value and error, separated by tabs", 0
        )
    process, kind, f, value, error = (*forms, None, None)[:5]
    if kind != "invoke" and value == _TIMED_OUT and type(value) is Keyword:
        value, error = None, error or value
    if process is None:
        raise EdnDamaged("has an operation whose :process is nil", 0)
    return operation_of({"process": process, "type": kind, "f": f, "value": value, "error": error})


def _is_error(kind: Any, text: str) -> bool:
    """Return whether `text`, which follows the value without a tab, can be the error."""
    return text.startswith(f":{_HINT}") or (kind in ("fail", "info") and not text[0].isdigit())


def _forms(text: str) -> list[Any]:
    """Return the forms of a line. An error, or the value of a nemesis, may be any text at the end
    of the line.
    """
    forms: list[Any] = []
    end, position = 0, skip_blank(text, 0)
    while position < len(text):
        if (
            len(forms) == 4
            and type(forms[0]) is not Keyword
            and "\t" not in text[end:position]
            and ("\t" in text or not _is_error(forms[1], text[position:]))
        ):
            raise EdnDamaged(
                f"has two values in one field: {text[:position].strip()!r} and more", 0
            )
        try:
            form, end = read_form(text, position)
        except EdnDamaged:
            may_be_text = len(forms) == 4 or (len(forms) == 3 and type(forms[0]) is Keyword)
            if not may_be_text:
                raise
            return [*forms, text[position:].strip()]
        if len(forms) == 4 and type(forms[0]) is not Keyword and type(form) is Keyword:
            if form == _HINT:
                return forms
        elif len(forms) == 5 or (len(forms) == 4 and type(forms[0]) is Keyword):
            return [*forms[:4], text[position:].strip()]
        forms.append(form)
        position = skip_blank(text, end)
    return forms
