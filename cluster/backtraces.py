"""Reads the crashes in a program's output: the root of each chain of errors, and its place. Pure.

It knows the backtraces of Python, Go, Rust, Java, Node and the sanitizers, and C's ``assert``.
`cluster.frames` says which frame is the place.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from cluster import frames
from cluster.frames import Frame, place_among
from cluster.log_record import plain_text

_LINE_MAX: Final = 4000
_MESSAGE_ROWS_MAX: Final = 20
"""How far the frames may be from the first line of their error."""
_MARGIN: Final = re.compile(r"^(?:[\d:]{8} )?(?:[\w.-]+\d)? +\|(?: |$)")
"""What foreman and its kind put before each line, and Python before those of a group of errors."""
_OF_A_SUPERVISOR: Final = re.compile(
    r"Worker failed to boot|App failed to load|Application startup failed|unable to load app"
    r"|\b(?i:worker|child|process)\b.{0,60}\b(?:died|exited|crashed)\b|\bapp crashed\b"
    r"|^npm (?:ERR!|error) |ELIFECYCLE|\bgave up: |returned non-zero exit status"
)
"""Such a line only tells that another process has failed."""


class Crash(NamedTuple):
    """The `error` at the root, verbatim, and the function in which it arose, if that is known."""

    error: str
    place: str


class _Report(NamedTuple):
    """A backtrace in these `rows` of the output. Its `stack` begins with the innermost frame."""

    rows: range
    error: str
    stack: list[Frame]

    def wrapped_in(self, outer: _Report) -> _Report:
        """Return one report for both. The `outer` frames count if this has none of the user's."""
        rows = range(min(self.rows.start, outer.rows.start), max(self.rows.stop, outer.rows.stop))
        return _Report(rows, self.error, self.stack + outer.stack)


def crashes_by_row(output: str) -> dict[int, Crash]:
    """Return the crash that each line of a backtrace belongs to, by the number of the line."""
    return _crashes(_rows(output))


def crash_behind(line: str, output: str) -> Crash | None:
    """Return the crash for which the telling `line` of a program's last `output` stands.

    Any other backtrace is of an error that the program has survived, unless `line` is that of a
    supervisor.
    """
    rows = _rows(output)
    crashes, line = _crashes(rows), _MARGIN.sub("", line).removeprefix("| ").strip()
    last_first = [(rows[at].strip(), crashes[at]) for at in sorted(crashes, reverse=True)]
    # A telling line may have the next line or a statement appended.
    told = (one for row, one in last_first if row == line or _is_continued(row, line))
    own = next(told, None)
    if not _OF_A_SUPERVISOR.search(own.error if own else line):
        return own
    return next((one for _, one in last_first if not _OF_A_SUPERVISOR.search(one.error)), own)


def _is_continued(row: str, line: str) -> bool:
    return (row.endswith(":") or row == "AssertionError") and line.startswith(row)


def _rows(output: str) -> list[str]:
    return [_MARGIN.sub("", plain_text(row[:_LINE_MAX]).rstrip()) for row in output.split("\n")]


def _crashes(rows: Sequence[str]) -> dict[int, Crash]:
    crashes: dict[int, Crash] = {}
    for read in (_java_and_node, _python, _go, _rust, _sanitizers, _c_asserts):
        for report in read(rows):
            crashes |= dict.fromkeys(report.rows, Crash(report.error, place_among(report.stack)))
    return crashes


def _end(rows: Sequence[str], at: int, pattern: re.Pattern[str]) -> int:
    """Return the first row from `at` on that does not match."""
    while at < len(rows) and pattern.match(rows[at]):
        at += 1
    return at


def _announced(
    rows: Sequence[str], head: re.Pattern[str], first_frame: re.Pattern[str]
) -> Iterator[tuple[int, re.Match[str], int]]:
    """Yield the row and the match of each `head` that frames follow, and the row of the first."""
    waiting: tuple[int, re.Match[str]] | None = None
    for at, row in enumerate(rows):
        if match := head.search(row):
            waiting = (at, match)
        elif waiting and at - waiting[0] <= _MESSAGE_ROWS_MAX and first_frame.match(row):
            yield (*waiting, at)
            waiting = None


_INDENTED: Final = re.compile(r"\s")
_PYTHON_FRAME: Final = re.compile(r'\s+File "(.*)", line \d+, in (\S+)')


def _python(rows: Sequence[str]) -> list[_Report]:
    reports: list[_Report] = []
    for at, row in enumerate(rows):
        if not row.endswith("Traceback (most recent call last):"):
            continue
        if (end := _end(rows, at + 1, _INDENTED)) == len(rows):
            break
        found = filter(None, map(_PYTHON_FRAME.match, reversed(rows[at:end])))
        stack = [frames.of_python(one[2], one[1]) for one in found]
        # Only their statements tell apart two asserts that have no message.
        statement = next(one.strip() for one in reversed(rows[at:end]) if one.strip(" ^~"))
        error = f"{rows[end]}: {statement}" if rows[end] == "AssertionError" else rows[end]
        above = "\n".join(rows[max(0, at - 2) : at])
        start = at - 1 if "Exception in thread " in above.rpartition("\n")[2] else at
        report = _Report(range(start, end + 1), error, stack)
        # A handler that fails by accident has a bug of its own, whatever it was handling.
        is_passed_on = "During handling of the above" in above and _raises(rows[at:end])
        if reports and ("was the direct cause of" in above or is_passed_on):
            report = reports.pop().wrapped_in(report)
        elif reports and "+-+---" in above:  # the first error of a group
            report = report.wrapped_in(reports.pop())
        reports.append(report)
    return reports


def _raises(traceback: Sequence[str]) -> bool:
    """Return whether the innermost statement is a ``raise``."""
    statements = [below for row, below in pairwise(traceback) if _PYTHON_FRAME.match(row)]
    return bool(statements) and statements[-1].lstrip().startswith("raise ")


_GO_PANIC: Final = re.compile(r"^(?:panic|fatal error): .*|http: panic serving .*")
_GOROUTINE: Final = re.compile(r"goroutine \d+ .*\]:$")
_GO_STACK: Final = re.compile(r"\t|\S+\(.*\)$")


def _go(rows: Sequence[str]) -> Iterator[_Report]:
    for at, head, first in _announced(rows, _GO_PANIC, _GOROUTINE):
        end = _end(rows, first + 1, _GO_STACK)
        stack: list[Frame] = []
        for call, file in pairwise(rows[first + 1 : end]):
            if call.startswith("panic("):
                stack.clear()  # those were deferred functions, which ran because of this panic
            elif file.startswith("\t"):
                stack.append(frames.of_go(call.rpartition("(")[0], file))
        yield _Report(range(at, end), head[0], stack)


_RUST_PANIC: Final = re.compile(r"panicked at (?:'(.*)', \S+|\S+:)$")
_RUST_FRAME: Final = re.compile(r" +\d+: +(?:0x\w+ - )?(\S.*)(?:\n +at (.*))?")


def _rust(rows: Sequence[str]) -> Iterator[_Report]:
    for at, head, first in _announced(rows, _RUST_PANIC, re.compile("stack backtrace:")):
        end = _end(rows, first + 1, _INDENTED)
        stack = [frames.of_rust(*one) for one in _RUST_FRAME.findall("\n".join(rows[first:end]))]
        if place_among(stack):  # without symbols, the file in the telling line is the best place
            yield _Report(range(at, end), f"panicked: {head[1] or rows[at + 1]}", stack)


_THROWN: Final = re.compile(
    r"^(?P<cause>Caused by: | +\[cause\]: )(?P<root>.*)"
    r"|^Exception in thread \".*|^(?:[a-z]\w*\.)+[A-Z][\w$]*(?::.*)?$"
    r"|^[\w.$]*(?:Error|Exception|error)(?: \[\w+\])?(?::.*)?$"
)
_AT: Final = re.compile(r"\s+(?:at |\.\.\. \d+ )")
_BEFORE_CAUSE: Final = re.compile(r"\s(?! *\[cause\])|Emitted 'error' event ")
_JAVA_FRAME: Final = re.compile(r"\s+at (?:\S*/)?([\w.$<>]+)\(")
_NODE_FRAME: Final = re.compile(r"\s+at (?:async )?(?:(.+?)(?: \[as \S+\])? \()?(.*)")


def _java_and_node(rows: Sequence[str]) -> list[_Report]:
    reports: list[_Report] = []
    for at, head, first in _announced(rows, _THROWN, _AT):
        stack = []
        for row in rows[first : _end(rows, first, _AT)]:
            if java := _JAVA_FRAME.match(row):
                stack.append(frames.of_java(java[1]))
            elif node := _NODE_FRAME.match(row):
                stack.append(frames.of_node(node[1] or "", node[2]))
        end = _end(rows, first, _BEFORE_CAUSE)
        report = _Report(range(at, end), head["root"] or head[0], stack)
        if head["cause"] and reports and reports[-1].rows.stop == at:
            report = report.wrapped_in(reports.pop())
        reports.append(report)
    return reports


_SANITIZER: Final = re.compile(
    r"(?:ERROR|WARNING): (\w+Sanitizer: .*?)(?: on .*| \(.*|: .*)?$|:\d+: (runtime error: .*)"
)
_NATIVE_FRAME: Final = re.compile(r" +#\d+ (?:0x\w+ +)?(?:in )?(.*?) ?(\S*:\d+.*|\(\S+\+0x.*|\S+)$")
_REPORT_ROWS_MAX: Final = 500


def _sanitizers(rows: Sequence[str]) -> Iterator[_Report]:
    for at, head, first in _announced(rows, _SANITIZER, _NATIVE_FRAME):
        end = _end(rows, first, _NATIVE_FRAME)
        found = filter(None, map(_NATIVE_FRAME.match, rows[first:end]))
        stack = [frames.of_native(one[1], one[2]) for one in found]
        rest = enumerate(rows[end : end + _REPORT_ROWS_MAX], end + 1)
        end = next((after for after, row in rest if row.startswith("SUMMARY: ")), end)
        yield _Report(range(at, end), head[1] or head[2], stack)


_C_ASSERT: Final = re.compile(r"\S+: (\S+):\d+: (.+?): (Assertion `.*' failed\.)$")


def _c_asserts(rows: Sequence[str]) -> Iterator[_Report]:
    for at, row in enumerate(rows):
        if found := _C_ASSERT.match(row):
            yield _Report(range(at, at + 1), found[3], [frames.of_native(found[2], found[1])])
