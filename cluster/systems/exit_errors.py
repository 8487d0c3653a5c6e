"""Decides from the end of a program's log whether it has exited because of an outage, such as a
lost connection to its database, or because of a bug of its own. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from reprise.cluster.backtraces import (
    TRACEBACK,
    LoggedCrash,
    crash_behind,
    is_caught,
    last_uncaught,
    members_of,
)
from reprise.cluster.error_line import (
    error_and_crash,
    error_line_of,
    is_crash,
    without_ignored,
)

_REPORTS: Final = (
    r"(?:ERROR|WARNING): (?!Leak)\w+Sanitizer: (?!thread leak)|Sanitizer:DEADLYSIGNAL",
    r"SUMMARY: UndefinedBehaviorSanitizer: |^Found \d+ data race",
    # glibc. After `perror`, a capital letter would follow.
    r"\b(?:[mc]alloc|realloc|free|malloc_consolidate|m(?:un|re)map_chunk|tcache_\w+)\(\): [a-z]",
    r"double free or corruption|corrupted (?:size vs\. prev_size|double-linked list)",
    r"\bmalloc\.c:\d+.{0,80}[Aa]ssertion|Fatal glibc error: malloc",
    r"\*\*\* (?:stack smashing|buffer overflow) detected",
    # Other allocators
    r"<jemalloc>: .{0,200}(?:Failed assertion|size mismatch|[Ii]nvalid deallocation)",
    r"Attempt to (?:free|realloc) invalid pointer|mimalloc: error: |Scudo ERROR: ",
)
_REPORT: Final = re.compile("|".join(_REPORTS), re.MULTILINE)
_UNDEFINED: Final = re.compile(r":\d+:\d+: runtime error: ")
"""A program usually survives this report, so it counts only as the last error."""
_LEAKS: Final = re.compile(r"==\d+==\s*(?:ERROR: )?LeakSanitizer")

_LINK: Final = r"(?:conn(?:ection)?|socket|stream|channel|transport|session|link)"
_BROKEN: Final = (
    r"(?:clos(?:e|ed|ing)|lost|loss|reset|refused|abort|broken|terminat|fail|error|exception"
    r"|drop|ended|expired|bad|dead|hang up|shut ?down)"
)
_OUTAGES: Final = (
    rf"\b{_LINK}\b.{{0,80}}\b{_BROKEN}",
    rf"\b(?!error|exception){_BROKEN}\w*(?: \w+){{0,3}} {_LINK}\b",
    r"\b(?:no|invalid) connection\b|\bnot connected|\bdisconnect|\bconnect (?:\w+ )?(?:fail|e[rx])",
    r"(?:not|n't|unable to|failed to|error(?: \d+)?) (?:re)?connect|\bauto reconnect",
    r"\btimed? ?out\b|deadline.exceeded|missed heartbeats|broken pipe|server has gone away",
    r"\beof\b|end of (?:file|stream)|incomplete read|no route to host|is unreachable",
    r"\be(?:conn(?:reset|refused|aborted)|pipe|timedout|(?:host|net)unreach)\b",
    r"code\W+unavailable|(?:to|from) the backend|(?:send data to|receive data from) server",
    # How clients name a broken connection, and their last try at it.
    r"\b(?:connect\w*|network|amqp|read|write|remote protocol) (?:error|exception|failure)",
    r"\bclosed?\b|\bnot open\b|isn't writeable|\bbad conn|from the pool|interface error: \(0,",
    r"(?:not|n't|to) (?:reach|ping)\b|\bg[ai]v(?:e|ing) up\b|\bmax(?:imum)? retries",
    r"\bno (?:\w+ ){0,2}(?:available|respon|heartbeat|leader|database|broker|server)",
    # What a server answers that starts, stops, fails over or has a failing disk.
    r"starting up|shut(?:ting)? ?down|recovery mode|not (?:yet )?accepting|loading the dataset",
    r"unavailable|\bis (?:down|away|gone)\b|server stopped|bad gateway",
    r"(?:status|http|code|error)\D{0,12}50[234]\b",
    r"not (?:\w+ )?(?:primary|master)|master not found|leader changed|repl state change",
    r"\bmisconf\b|read.?only|no space left|disk full|input/output error|\bi/?o error",
)
_OUTAGE: Final = re.compile("|".join(_OUTAGES), re.IGNORECASE)
_CHILD_IS_DEAD: Final = re.compile(
    r"\b(?:worker|child|(?:sub)?process)\b.{0,80}\b(?:died|dead|exit|lost|terminat|killed|crash)"
    r"|\bsigkill\b|signal:? (?:9|killed)|process (?:pool|lookup)|no such process",
    re.IGNORECASE,
)
_BUG: Final = re.compile(
    r"\b(?:Attribute|Type|Name|Key|Index|UnboundLocal|Assertion|Reference)Error\b|NullPointer"
    r"|\b(?:Value|NoMethod|ZeroDivision)Error\b|IllegalArgument"
    r"|[Aa]ssertion\b.*\bfailed|runtime error: |(?:closed|nil) channel|index out of bounds"
    r"|on a `None` value|undefined value|PRECONDITION_FAILED|unknown delivery tag"
    r"|^Fatal Python error: "
)
"""Such an error may name a connection, but it is about the code that handles one."""
_SOURCE_LOCATION: Final = re.compile(r"[\w./-]+\.[a-z]{1,4}(?::| line )\d+")
"""The name of a source file says nothing about an error."""
_UNRETRIEVED: Final = re.compile(
    r".*Future exception was never retrieved\nfuture: .*\n\S+(?:: .*)?$", re.MULTILINE
)
"""asyncio logs the errors of abandoned futures, often after a crash. They have ended nothing."""
_NODE_CAUSE: Final = re.compile(r"^ +\[cause\]: (.*)", re.MULTILINE)
"""``fetch`` raises a TypeError, whatever has gone wrong."""
_BETWEEN_WORDS: Final = re.compile(r"(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|_")


class Uncaught(NamedTuple):
    """`errors` begins with an uncaught error and goes on with its causes. `output` shows it."""

    errors: list[str]
    output: str
    may_abort: bool
    """Whether it can end a process with a signal. A traceback of Python cannot."""


def reports_corruption(output: str) -> bool:
    """Return whether a sanitizer or the allocator has reported more than leaks."""
    return bool(_REPORT.search(output) or _UNDEFINED.search(_error_in(output)))


def uncaught_in(output: str) -> list[Uncaught]:
    """Return the uncaught errors that may have ended a process.

    There can be several: those of a group or of children, and one that follows a backtrace. Other
    lines after a crash do not count, because threads and exit handlers can log anything then.
    """
    output = without_ignored(_without_leaks(output))
    backtraces, later = last_uncaught(output)
    # Only the last one can be that of a supervisor, which stands for a crash above it.
    found = [error for earlier in backtraces[:-1] for error in _errors_of(earlier, earlier)]
    found += _errors_of(backtraces[-1], output) if backtraces else []
    last = error_line_of(_UNRETRIEVED.sub("", later))
    # The line of a supervisor stands for the crash of its child.
    if last and (is_crash(last) or crash_behind(last, output)) and not is_caught(last, output):
        found.append(Uncaught(_with_causes(last, output), later, may_abort=is_crash(last)))
    return found


def failure_after_outage(output: str, *, of_child: bool) -> tuple[str, LoggedCrash | None]:
    """Return the error line and the crash with which to sign an exit after an outage.

    An uncaught error of the program's own counts, even if errors of the connection follow it.
    Otherwise, to accept those would accept the bug too.
    """
    line, crash = error_and_crash(output)
    own = [
        uncaught
        for uncaught in uncaught_in(output)
        if not is_about_outage(uncaught.errors, of_child=of_child)
    ]
    if not own or any((crash.error if crash else line) in uncaught.errors for uncaught in own):
        return line, crash
    return error_and_crash(own[-1].output)


def _errors_of(backtrace: str, output: str) -> list[Uncaught]:
    """Return the error of `backtrace`, or each error of its group."""
    if members := members_of(backtrace):
        errors = {
            member: _with_causes(error_line_of(member, counts_caught=True), member)
            for member in members
        }
    else:
        errors = {backtrace: _with_causes(error_line_of(backtrace), output)}
    may_abort = TRACEBACK not in backtrace
    return [Uncaught(causes, part, may_abort) for part, causes in errors.items()]


def _with_causes(error: str, output: str) -> list[str]:
    root = None if _BUG.search(error) else crash_behind(error, output)
    below = output.rpartition(error)[2] if error and error in output else ""
    return [error, *([root.error] if root else []), *_NODE_CAUSE.findall(below)]


def tells_of_bug(error: str) -> bool:
    """Return whether `error` is one that only a mistake in the code raises, such as a KeyError."""
    return bool(_BUG.search(error)) or reports_corruption(error)


def is_about_outage(errors: Sequence[str], *, of_child: bool = False) -> bool:
    """Return whether one of `errors` tells of a broken connection, a timeout or a server that is
    away; with `of_child`, or of a dead process.
    """
    patterns = [_OUTAGE, _CHILD_IS_DEAD] if of_child else [_OUTAGE]
    messages = [
        _BETWEEN_WORDS.sub(" ", _SOURCE_LOCATION.sub("", error))
        for error in errors
        if not _BUG.search(error)
    ]
    return any(pattern.search(message) for pattern in patterns for message in messages)


def _error_in(output: str) -> str:
    return error_line_of(_without_leaks(output), counts_caught=True)


def _without_leaks(output: str) -> str:
    """Leaks are looked for after the program has chosen to end."""
    return _LEAKS.split(output, maxsplit=1)[0]
