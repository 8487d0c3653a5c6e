"""Parses the backtraces in the output of a program under test. Pure.

For each crash it finds the error at the root of the chain, and its `place`: the function in which
it arose, which `cluster.frames` chooses. Both go into the signature by which findings are grouped.
It knows the backtraces of Python, Go, Rust, Java, Node and the sanitizers, and C's ``assert``.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from reprise.cluster import frames
from reprise.cluster.frames import BacktraceFrame, function_to_blame
from reprise.cluster.log_record import plain_text, read_record
from reprise.cluster.masking.active_masks import cut_to

TRACEBACK: Final = "Traceback (most recent call last):"
CAUGHT_AT_TOP: Final = "Caught: "
"""What `cluster.systems.caught_at_top` puts before a traceback that only looks like a crash."""
IN_A_REQUEST: Final = "Exception occurred during processing of request from"
UNCAUGHT: Final = (
    "Exception in thread ",
    "Exception ignored in thread started by",
    "Exception in callback ",
    "Task exception was never retrieved",
    "Unhandled exception in client_connected_cb",
    "Fatal error: protocol.",
    "Unhandled error in Deferred",
    IN_A_REQUEST,
)
"""How Java, Python, asyncio, Twisted and socketserver announce an exception that has ended a
thread, a task or a callback, while the process goes on.
"""
_DETAIL: Final = re.compile(r"(?:handle|future|task|protocol|transport): |$")
"""Such lines may stand between that heading and its traceback."""
_DIGITS: Final = re.compile(r"\d+")
_LINE_MAX: Final = 4000
_MESSAGE_ROWS_MAX: Final = 20
"""How far the frames may be from the first line of their error."""
_MARGIN: Final = re.compile(r"^(?:[\d:]{8} )?(?:[\w.-]+\d)? +\|(?: |$)")
"""What foreman and its kind put before each line, and Python before those of a group of errors."""
_FAILED_START: Final = re.compile(
    r"Worker failed to boot|App failed to load|Application startup failed|unable to load app"
)
"""A server says so after it has caught and printed the error that ends its application."""
_OF_A_SUPERVISOR: Final = re.compile(
    rf"{_FAILED_START.pattern}"
    r"|\b(?i:worker|child|process)\b.{0,60}\b(?:died|exited|crashed)\b|\bapp crashed\b"
    r"|^npm (?:ERR!|error) |ELIFECYCLE|\bgave up: |returned non-zero exit status"
)
"""Such a line only tells that another process has failed."""
_BETWEEN_MEMBERS: Final = re.compile(r"^ +\+(?:-\+)?-{4}.*", re.MULTILINE)
"""Python draws such lines around each error of a group."""
_END_OF_GROUP: Final = re.compile(r" +\+-+")
_LAST_ROWS: Final = 30
"""How far a crash may be from the end of the output, or from the line of its supervisor. Threads
and exit handlers can still log after a crash, so only more lines show that the program survived.
"""


class LoggedCrash(NamedTuple):
    """The `error` at the root, verbatim, and as `place` the function that raised it, if known."""

    error: str
    place: str


class _Report(NamedTuple):
    """A backtrace in these `rows` of the output. Its `stack` begins with the innermost frame."""

    rows: range
    error: str
    stack: list[BacktraceFrame]
    is_from_the_top: bool = True
    """Whether it has the form of one that ends a process."""
    may_be_logged: bool = False
    """Whether it stands below a warning or an error of a logger, and the output goes on."""

    @property
    def is_uncaught(self) -> bool:
        """Whether it has surely ended its process."""
        return self.is_from_the_top and not self.may_be_logged

    @property
    def crash(self) -> LoggedCrash:
        return LoggedCrash(self.error, function_to_blame(self.stack))

    def wrapped_in(self, outer: _Report) -> _Report:
        """Return one report for both. The `outer` frames count if this has none of the user's."""
        rows = range(min(self.rows.start, outer.rows.start), max(self.rows.stop, outer.rows.stop))
        return _Report(rows, self.error, self.stack + outer.stack, outer.is_from_the_top)


def announces_uncaught(line: str) -> bool:
    """Return whether `line` has one of the headings in `UNCAUGHT`."""
    return any(heading in line for heading in UNCAUGHT)


def crashes_by_row(output: str) -> dict[int, LoggedCrash]:
    """Return the crash that each line of a backtrace belongs to, by the number of the line."""
    crashes: dict[int, LoggedCrash] = {}
    for report in _reports(_rows(output)):
        crashes |= dict.fromkeys(report.rows, report.crash)
    return crashes


def may_have_backtrace(output: str) -> bool:
    """Return False for most output without one, far quicker than parsing would."""
    signs = (TRACEBACK, "  at ", "\tat ", "goroutine ", "stack backtrace:", " #0 ")
    return any(sign in output for sign in signs)


def counted_crashes(output: str) -> Counter[LoggedCrash]:
    """Return how often each backtrace stands in `output`. Numbers in its error may differ."""
    if not may_have_backtrace(output):
        return Counter()
    firsts: dict[tuple[str, str], LoggedCrash] = {}
    return Counter(
        firsts.setdefault((_DIGITS.sub("", crash.error), crash.place), crash)
        for crash in (report.crash for report in _reports(_rows(output)))
    )


def last_uncaught(output: str) -> tuple[list[str], str]:
    """Return the last backtraces that may have ended a process, and the output after them.

    In Python there can be several, because a parent and its children each print their own. If
    none is near the end, return no backtrace and the whole output.
    """
    rows = _rows(output)
    spans = [(report, _with_members(report.rows, rows)) for report in _reports(rows)]
    # Threads and children may outlive a crash, and print long backtraces of their own.
    in_backtraces = {at for _, span in spans for at in span}
    others = [at for at in range(len(rows)) if at not in in_backtraces]
    first_near = others[-_LAST_ROWS - 1] + 1 if len(others) > _LAST_ROWS else 0
    near = [span for report, span in spans if report.is_from_the_top and span.stop >= first_near]
    if not near:
        return [], "\n".join(rows)
    near.sort(key=lambda span: span.stop)
    *earlier, last = ("\n".join(rows[span.start : span.stop]) for span in near)
    return [*(error for error in earlier if TRACEBACK in error), last], "\n".join(
        rows[near[-1].stop :]
    )


def members_of(backtrace: str) -> list[str]:
    """Return the backtrace of each error in the group of errors with which `backtrace` ends."""
    _, *parts = _BETWEEN_MEMBERS.split(backtrace)
    if not parts or parts[-1]:
        return []
    return [part for part in parts if part.strip() and " sub-exception" not in part]


def is_caught(line: str, output: str) -> bool:
    """Return whether the error `line` is that of a backtrace which has not ended a process."""
    rows = _rows(output)
    reports = _reports(rows)
    by_row = {at: report for report in reports for at in _with_members(report.rows, rows)}
    by_row |= {at: report for report in reports for at in report.rows}
    own = (by_row[at] for at in reversed(_rows_of(line, rows)) if at in by_row)
    return next((not report.is_uncaught for report in own), False)


def crash_behind(line: str, output: str) -> LoggedCrash | None:
    """Return the crash for which the error `line` of a program's last `output` stands.

    If `line` is that of a supervisor, this is the crash that has just ended its child. Any other
    backtrace is of an error that the program has survived.
    """
    rows = _rows(output)
    by_row, own_rows = _reports_by_row(rows), _rows_of(line, rows)
    own = next((by_row[at] for at in reversed(own_rows) if at in by_row), None)
    message = own.error if own else line
    if own_rows and _OF_A_SUPERVISOR.search(message):
        end = own.rows.start if own else own_rows[-1]
        near = (by_row[at] for at in range(end, end - _LAST_ROWS, -1) if at in by_row)
        child = next((report for report in near if not _OF_A_SUPERVISOR.search(report.error)), None)
        if child and (child.is_uncaught or _FAILED_START.search(message)):
            return child.crash
    return own.crash if own else None


def after_caught_error(output: str) -> str:
    """Return the output after the last backtrace, if that has not ended a process; else ``""``."""
    last = max(_reports(_rows(output)), key=lambda report: report.rows.stop, default=None)
    if not last or last.is_uncaught:
        return ""
    return plain_text("\n".join(output.split("\n")[last.rows.stop :]))


def _with_members(report: range, rows: Sequence[str]) -> range:
    """Extend the rows of a `report` over all errors of its group; they cover only the first."""
    if not _has_group(report, rows):
        return report
    for at in range(report.stop, len(rows)):
        following = rows[at + 1] if at + 1 < len(rows) else ""
        if _END_OF_GROUP.fullmatch(rows[at]) and not _BETWEEN_MEMBERS.match(following):
            return range(report.start, at + 1)
    return report


def _has_group(report: range, rows: Sequence[str]) -> bool:
    return any("Exception Group Traceback" in rows[at] for at in report)


def _reports_by_row(rows: Sequence[str]) -> dict[int, _Report]:
    return {at: report for report in _reports(rows) for at in report.rows}


def _rows_of(line: str, rows: Sequence[str]) -> list[int]:
    """Return where an error line stands. It may have the next line or a statement appended."""
    line = _MARGIN.sub("", line).removeprefix("| ").strip()
    return [at for at, row in enumerate(map(str.strip, rows)) if _is_told(row, line)]


def _is_told(row: str, line: str) -> bool:
    return row == line or ((row.endswith(":") or row == "AssertionError") and line.startswith(row))


def _rows(output: str) -> list[str]:
    rows = (cut_to(row, _LINE_MAX) for row in output.split("\n"))
    return [_MARGIN.sub("", plain_text(row).rstrip()) for row in rows]


def _reports(rows: Sequence[str]) -> list[_Report]:
    """Of two that share a row, the later one counts."""
    readers = (_node_values, _java_and_node, _python, _go, _rust, _sanitizers, _c_asserts)
    return [report for read in readers for report in read(rows)]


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
        if not row.endswith(TRACEBACK):
            continue
        if (end := _end(rows, at + 1, _INDENTED)) == len(rows):
            break
        found = filter(None, map(_PYTHON_FRAME.match, reversed(rows[at:end])))
        stack = [frames.of_python(match[2], match[1]) for match in found]
        # Only their statements tell apart two asserts that have no message.
        statement = next(row.strip() for row in reversed(rows[at:end]) if row.strip(" ^~"))
        error = f"{rows[end]}: {statement}" if rows[end] == "AssertionError" else rows[end]
        above = "\n".join(rows[max(0, at - 2) : at])
        start = _start_of(at, rows)
        report = _Report(range(start, end + 1), error, stack, _is_from_the_top(rows[at:end]))
        # A handler that fails by accident has a bug of its own, whatever it was handling.
        is_passed_on = "During handling of the above" in above and _raises(rows[at:end])
        if reports and ("was the direct cause of" in above or is_passed_on):
            cause = reports.pop()
            if cause.is_from_the_top and _has_group(cause.rows, rows):  # it is in that group
                report = report._replace(is_from_the_top=True)
            report = cause.wrapped_in(report)
        elif reports and "+-+---" in above:  # the first error of a group
            report = report.wrapped_in(reports.pop())
        elif reports and "During handling of the above" in above:
            first = reports[-1].rows.start
            if announces_uncaught(rows[first]):  # the accident is what ends that thread
                report = report._replace(rows=range(first, end + 1))
        # A logger prints a caught error below its own record. But a crash may follow any record.
        heading = rows[report.rows.start - 1] if report.rows.start else ""
        if read_record(heading).level in ("warning", "error") and any(rows[end + 1 :]):
            report = report._replace(may_be_logged=True)
        reports.append(report)
    return reports


def _start_of(traceback: int, rows: Sequence[str]) -> int:
    """Return the row that announces a traceback as uncaught; else its own."""
    at = traceback - 1
    while at > 0 and _DETAIL.match(rows[at]):
        at -= 1
    return at if at >= 0 and announces_uncaught(rows[at]) else traceback


def _is_from_the_top(traceback: Sequence[str]) -> bool:
    """A traceback begins in the function that has caught its error, or where its process began."""
    if traceback[0].startswith(CAUGHT_AT_TOP):
        return False
    outermost = next(filter(None, map(_PYTHON_FRAME.match, traceback)), None)
    return not outermost or outermost[2] in ("<module>", "_run_module_as_main", "_bootstrap")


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
        stack: list[BacktraceFrame] = []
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
        stack = [
            frames.of_rust(*groups) for groups in _RUST_FRAME.findall("\n".join(rows[first:end]))
        ]
        if function_to_blame(
            stack
        ):  # without symbols, the file in the error line is the best place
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
        is_uncaught = head[0].startswith('Exception in thread "main"') or any(
            row.startswith("Node.js v") for row in rows[end : end + _MESSAGE_ROWS_MAX]
        )
        report = _Report(range(at, end), head["root"] or head[0], stack, is_uncaught)
        if head["cause"] and reports and reports[-1].rows.stop == at:
            report = report.wrapped_in(reports.pop())
        reports.append(report)
    return reports


_CARET: Final = re.compile(r"\s*\^+$")


def _node_values(rows: Sequence[str]) -> Iterator[_Report]:
    """Node can end at any thrown value. It prints that below the line of source and a caret."""
    thrown = None
    for at, row in enumerate(rows):
        if _CARET.match(row):
            thrown = next((below for below in range(at + 1, len(rows)) if rows[below]), None)
        elif thrown and row.startswith("Node.js v"):
            is_object = rows[thrown].endswith("{")
            end = _end(rows, thrown + 1, _INDENTED) if is_object else thrown + 1
            yield _Report(range(thrown, end), " ".join(map(str.strip, rows[thrown:end])), [])


_SANITIZER: Final = re.compile(
    r"(?:ERROR|WARNING): (\w+Sanitizer: .*?)(?: on .*| \(.*|: .*)?$|:\d+: (runtime error: .*)"
)
_NATIVE_FRAME: Final = re.compile(r" +#\d+ (?:0x\w+ +)?(?:in )?(.*?) ?(\S*:\d+.*|\(\S+\+0x.*|\S+)$")
_REPORT_ROWS_MAX: Final = 500


def _sanitizers(rows: Sequence[str]) -> Iterator[_Report]:
    for at, head, first in _announced(rows, _SANITIZER, _NATIVE_FRAME):
        end = _end(rows, first, _NATIVE_FRAME)
        found = filter(None, map(_NATIVE_FRAME.match, rows[first:end]))
        stack = [frames.of_native(match[1], match[2]) for match in found]
        rest = enumerate(rows[end : end + _REPORT_ROWS_MAX], end + 1)
        end = next((after for after, row in rest if row.startswith("SUMMARY: ")), end)
        yield _Report(range(at, end), head[1] or head[2], stack)


_C_ASSERT: Final = re.compile(r"\S+: (\S+):\d+: (.+?): (Assertion `.*' failed\.)$")


def _c_asserts(rows: Sequence[str]) -> Iterator[_Report]:
    for at, row in enumerate(rows):
        if found := _C_ASSERT.match(row):
            yield _Report(range(at, at + 1), found[3], [frames.of_native(found[2], found[1])])
