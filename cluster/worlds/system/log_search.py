"""Searches the log of a node for error lines that match patterns, whatever its size, colours and
encoding. The matches become events of the trace, which checkers report.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import BinaryIO, NamedTuple

from reprise.cluster.backtraces import UNCAUGHT, LoggedCrash, announces_uncaught, crashes_by_row
from reprise.cluster.colours import without_colours
from reprise.cluster.error_line import announced_error
from reprise.cluster.masking.active_masks import cut_to, masked
from reprise.cluster.systems.log_errors import LOG_ERRORS

BLOCK_BYTES = 1 << 20
_OVERLAP_BYTES = 2048
"""How much of a line that is longer than a block is searched again with its next part."""
_LINE_MAX = 300
_BEFORE_MATCH = 60
_ERROR_MAX = 4000
_FOLLOWING = 40
"""So many lines after a banner may tell its error."""
_COMPARED_MAX = 20_000
_NUMBER = re.compile(r"\b\w*\d\w*")

_CONTROLS = bytes([*range(9), *range(11, 32), 127])
_SPACES = bytes.maketrans(_CONTROLS, b" " * len(_CONTROLS))
_EXCEPTION = re.compile(r"\b(\w+(?:Error|Exception|\.error)(?::.*)?)$")
_OTHER_CLASS = re.compile(r"(?:\w+\.)*[A-Z][a-z]\w*(?:: .*)?$")
_JAVA_THREAD = 'Exception in thread "'
_HEADING = "|".join(map(re.escape, UNCAUGHT))
_BEFORE_TRACEBACK = re.compile(
    rf"((?:{_HEADING})(?!\\?\")(?:(?!\w(?:Error|Exception)\b).){{0,400}}?):?"
    rf"(?=[ \"'}}]*\n(?:.*\n){{1,100}}?.{{0,200}}?{_EXCEPTION.pattern})",
    re.MULTILINE,
)
"""Python names what an exception has ended before the stack, and the exception after it."""


class Match(NamedTuple):
    """The fields of `cluster.trace.Logged`, and the crash if the line is part of a backtrace."""

    line: str
    error: str
    crash: LoggedCrash | None = None


def first_of_each_error(matches: Iterator[Match], limit: int) -> Iterator[Match]:
    """Yield the first `limit` matches, and as many again that tell of other errors: a program that
    repeats one error must not hide the next.
    """
    seen: set[str] = set()
    for number, match in enumerate(islice(matches, _COMPARED_MAX)):
        # This only saves the time of comparing signatures, which the checker does.
        error = _NUMBER.sub("", " ".join(match.crash or [match.error or match.line]))
        if number < limit or error not in seen:
            yield match
        seen.add(error)
        if len(seen) >= 2 * limit:
            return


def find_matches(log: BinaryIO, end: int, patterns: Sequence[str]) -> Iterator[Match]:
    """Yield the lines from the position of `log` to byte `end` that match one of `patterns`.

    Lines are searched without colours and control characters, and with patterns of the user also as
    they are. Long ones are shortened.
    """
    searches = [(re.compile(pattern), LOG_ERRORS.get(pattern, "").encode()) for pattern in patterns]
    words = {word for _, word in searches}
    for block in _blocks(log, end):
        plain = undecorated(block)
        lower = plain.lower()
        present = {word for word in words if word in lower}
        found: dict[int, str] = {}
        for form, asked in {block: present & {b""}, plain: present}.items():
            lines = _lines(form) if asked else []
            for word in asked:
                chosen = [pattern for pattern, its_word in searches if its_word == word]
                found |= _matches(lines, word.decode(), chosen)
        crashes = crashes_by_row(plain.decode(errors="replace")) if found else {}
        for number in sorted(found):
            whole = cut_to(lines[number], _ERROR_MAX)
            error = announced_error([whole, *lines[number + 1 : number + _FOLLOWING]]) or whole
            yield Match(found[number], "" if error == found[number] else error, crashes.get(number))


def skip_to(log: BinaryIO, end: int) -> None:
    """Move on to byte `end` by reading, since the log of a simulation may not be able to seek."""
    for _ in _blocks(log, end):
        pass


def _blocks(log: BinaryIO, end: int) -> Iterator[bytes]:
    """Yield whole lines, many at a time; a line that is longer than a block comes in parts."""
    rest = b""
    while piece := log.read(max(0, min(BLOCK_BYTES, end - log.tell()))):
        block, newline, rest = (rest + piece).rpartition(b"\n")
        if not newline and len(rest) >= BLOCK_BYTES:
            block, rest = rest, rest[-_OVERLAP_BYTES:]
        yield block
    yield rest


def undecorated(block: bytes) -> bytes:
    """Return `block` without colours, and with spaces for control characters."""
    return without_colours(block).translate(_SPACES)


def _lines(block: bytes) -> list[str]:
    """Return the lines of `block`; one that announces an uncaught error of Python also has that."""
    text = block.decode(errors="replace")
    rows = text.split("\n")
    if announces_uncaught(text):
        # With a prefix before each line, a traceback is known only by its last line.
        joined = _BEFORE_TRACEBACK.sub(r"\1: \2", text).split("\n")
        # The first exception below the heading may be one that was only being handled.
        for at, crash in crashes_by_row(text).items():
            is_heading = announces_uncaught(rows[at]) and _JAVA_THREAD not in rows[at]
            exception = _EXCEPTION.search(crash.error) or _OTHER_CLASS.match(crash.error)
            if is_heading and exception:
                joined[at] = f"{rows[at].rstrip().removesuffix(':')}: {exception[0]}"
        rows = joined
    return [*map(str.strip, rows)]


def _matches(
    lines: Sequence[str], word: str, patterns: Sequence[re.Pattern[str]]
) -> dict[int, str]:
    """Return the lines with `word` that match, by their numbers."""
    asked = [line for line in lines if word in line.lower()] if word else lines
    starts = {
        match.string: match.start()
        for pattern in patterns
        for match in filter(None, map(pattern.search, asked))
    }
    numbered = enumerate(lines) if starts else ()
    return {number: _shortened(line, starts[line]) for number, line in numbered if line in starts}


def _shortened(line: str, start: int) -> str:
    """Return a part of `line` that shows the match at `start`."""
    if len(line) <= _LINE_MAX:
        return line
    line, start = masked(line), len(masked(line[:start]))
    if len(line) <= _LINE_MAX or start < _LINE_MAX // 2:
        return line[:_LINE_MAX]
    return "..." + line[start - _BEFORE_MATCH :][: _LINE_MAX - len("...")]
