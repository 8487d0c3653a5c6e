"""Finds the *error line* in the output of a program that has failed: the line that says why. It
also reduces that line to a part of the *signature* by which findings are grouped into bugs. Pure.

The last line seldom says why: a backtrace, a help text or a farewell follows the error. And one
error seldom reads the same twice, because it has times, offsets and ids in it.

Both steps know the forms of languages and log libraries, and guess from English words. Where they
must guess, they keep too much: one bug with two signatures costs a look, but two bugs with one
signature hide each other.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from enum import IntEnum
from itertools import pairwise, takewhile
from typing import NamedTuple

from reprise.cluster.backtraces import (
    TRACEBACK,
    LoggedCrash,
    after_caught_error,
    crash_behind,
    is_caught,
)
from reprise.cluster.log_record import LogRecord, plain_text, read_record
from reprise.cluster.masking.active_masks import cut_to, masked
from reprise.cluster.random_tokens import without_tokens

MESSAGE_MAX = 240
"""Characters of a line without its particulars."""
CAUGHT = "; before that it caught "
"""What joins the last line of a program and the error that it has caught before."""
_LINE_MAX, _LINES_MAX = 4000, 5000
"""How much of a line is read, and how many of the last lines."""
_NEAR_LINES = 12
"""A program that has printed so much after an error, not counting backtraces, has survived it."""
_ROUNDS_MAX = 8


class _Weight(IntEnum):
    """How likely a line is to tell the error."""

    FAREWELL = 0
    ROUTINE = 1
    WARNING = 2
    PLAIN = 3
    ERROR = 4
    FATAL = 5
    CRASH = 6


class _Line(NamedTuple):
    text: str
    weight: _Weight


def _any_of(*patterns: str, flags: int = 0) -> re.Pattern[str]:
    return re.compile("|".join(patterns), flags)


_CRASH = _any_of(
    r"^panic: |^fatal error: |\bpanicked at |has overflowed its stack",
    r"\b[Aa]ssert(?:ion)?\b.{0,500}\bfailed\b|\b(?i:failed \w*assert)|^Check failed: ",
    r"^==> .* is not true|^Guru Meditation|crashed by signal",
    r"^terminate called |^terminating (?:with|due to) |\w+Sanitizer: |^Fatal Python error: ",
)
_GOES_ON = re.compile(r"panicked at .*:\d+:$|^terminate called after throwing")
"""Rust and C++ put the message into the next line."""
_IGNORED = re.compile(rf"(?m)^Exception ignored .*\n{re.escape(TRACEBACK)}\s*\n(?:[ \t].*\n)*.*")
"""Python prints and survives the errors of destructors and exit handlers, often after a crash."""
_REASONS = re.compile(r"\nCaused by:\n(?:[ \t].*\n)*[ \t]+(?:\d+: )?(?=\S)")
"""Rust lists the reasons below an error. This matches up to the last one, which is their root."""
_EXCEPTION = re.compile(
    r"(?:Caused by: |Exception in thread \".*?\" )?[\w.$]*(?:Error|Exception)(?: \[\w+\])?(?::|$)"
)
_UNCAUGHT = _any_of(
    _EXCEPTION.pattern,
    r"\S+:\d+:in [`'].* \([A-Z][\w:]*\)$",  # Ruby
    r"[^\[\d].* at \S+ line \d+(?:, <\S*> line \d+)?\.$",  # Perl
    r"PHP Fatal error: |Unhandled exception\. ",
)
"""No logger has put a time or a level before these."""
_JAVA_EXCEPTION = re.compile(r"Caused by: |(?:[a-z]\w*\.){2,}[A-Z][\w$]*(?::|$)")
_WRAPPED = "Caused by: "
"""How Java begins an exception that the one above it only passes on."""
_GIVES_UP = re.compile(r"(?i)[,;.] (?:exiting|aborting)\b|^Exception in thread \"main\"")
_ABORTS = re.compile(r"(?i)\b(?:initiali[sz]ation|start-?up|recovery) aborted\b|^fatal assertion$")
_SURVIVED = _any_of(
    r"\b(?:ignoring|skipping|retrying|continuing|truncating|will retry|falling back)\W*$",
    r"(?:^|[,;:(] ?)(?:ignor|skipp|dropp|discard|truncat|repair)ing\b|\busing (?:the )?default",
    r"\bis (?:starting up|shutting down|in recovery mode|not yet accepting connections)$",
    flags=re.IGNORECASE,
)
"""The program goes on, or only turns a client away."""
_FAILED_TEST = re.compile(r"E {3,}\S|\s+\w+_test\.go:\d+: ")
"""How pytest and Go's tests give the reason."""
_FRAME = _any_of(
    r"\s|#\d+\s|\S+\(\S*\)\s?\[0x|stack backtrace:|assert (?!.*failed)",
    r"goroutine \d+ |created by |\[signal |[\w./-]+\.[\w.()*\[\]]+\(.*\)$|panic\(",
    "Emitted 'error' event ",
)
_BANNER = re.compile(r"[\W_]*$|(?:===|---|___|!!!)")
_ADVICE = _any_of(
    r"(?:note|hint|help|usage|detail|context|statement):|try |see |please ",
    r"\[SQL: |\[parameters: |\(Background on this error ",  # below each error of SQLAlchemy
    flags=re.IGNORECASE,
)
_FAREWELL = _any_of(
    r"(?:\w+ ){0,3}(?:exit(?:ing|ed)?|abort(?:ing|ed)|shut(?:ting)? ?down|terminat(?:ing|ed))\W*",
    r"(?:good)?bye\W*|done\W*|Aborted \(core dumped\)|Node\.js v\S+",
    r"(?:error: )?(?:\d+ )?(?:(?:check|test|verification|validation|command)s? )?fail(?:ed)?\W*",
    r"(?:found )?\d+ (?:error|problem|failure)\(?s?\)?(?: found)?\W*",
    r".{0,80}\bexit(?:ed|ing)?(?: \w+){0,3} (?:code|status)\W+(?:code=)?\d+\W*",
    r"[\w ]{0,40}, (?:exiting|aborting) abnormally\W*|aborting \w+ due to [\w ]+",
    r"[\w ,;]{0,60} (?:(?:previous|earlier|above) errors?|errors? above)\W*",
    r"make(?:\[\d+\])?: \*\*\*.*|FAILED \(\w+=.*|FAIL\s+\S+\s+[\d.]+s|\d+ failed\b.* in [\d.]+s",
    r"ran \d+ tests? in [\d.]+s",
    flags=re.IGNORECASE,
)
_TROUBLE = _any_of(
    r"(?<!\bno )(?<!\b0 )(?<!without )(?:error|exception|fail)(?!\w*[=:] ?(?:0|none|null)\b)",
    r"\b(?:fatal|panic|corrupt|invalid|unexpected|unable|refus|mismatch|inconsisten|malformed)",
    r"\b(?:bad|wrong|lost|missing|torn|damaged|broken|denied|unknown|unrecognized|no such)\b",
    r"\b(?:can)?not\b|n't\b|\bexpected\b|segmentation fault",
    flags=re.IGNORECASE,
)


def error_line_of(output: str, *, counts_caught: bool = False) -> str:
    """Return the line that tells the error, from the last `output` of a program that has failed.

    The line is verbatim, but for colours. A message that stands in two lines is joined. Pass the
    output of one start only; for none, the result is ``""``. With `counts_caught`, an error that
    the program has caught and logged outweighs the lines after it.
    """
    output = without_ignored(output)
    last = output.splitlines()[-_LINES_MAX:]
    rows = [plain_text(cut_to(row, _LINE_MAX)).rstrip() for row in last]
    rows = _REASONS.sub(": ", "\n".join(filter(None, rows))).splitlines()
    lines = _before_the_abort([*_weighed(rows)]) or [_line(row.strip()) for row in rows]
    if crash := _first_of_last_crashes(lines):
        return crash
    near = [line for line in lines if line.weight > _Weight.FAREWELL][-_NEAR_LINES:] or lines
    best = max(reversed(near), key=lambda line: line.weight, default=_Line("", _Weight.PLAIN))
    if best.weight <= _Weight.ERROR and not counts_caught and is_caught(best.text, output):
        # A program that says more than goodbye may have survived the error that it caught.
        rest = after_caught_error(output)
        if near[-1].text in rest:
            return error_line_of(rest)
    if best.weight < _Weight.ERROR:
        # With no error above them, indented lines are a list of findings and no backtrace.
        listed = (row.strip() for row in reversed(rows[-_NEAR_LINES:]) if row[0].isspace())
        return next((item for item in listed if item.count(" ") > 1 and is_error(item)), best.text)
    return best.text


def error_and_crash(output: str, *, has_ended: bool = True) -> tuple[str, LoggedCrash | None]:
    """Return the error line, and the crash with which to sign it if there is a backtrace.

    The log does not tell whether an error that was caught just before that line has caused the
    exit, and each of them alone may be the same for two bugs. So the crash then names both. For a
    program that still runs, only the error counts.
    """
    output = without_ignored(output)
    error = error_line_of(output, counts_caught=True)
    line = error_line_of(output) if has_ended else error
    crash = crash_behind(line, output)
    if not crash and line != error and (caught := crash_behind(error, output)):
        crash = LoggedCrash(f"{read_record(line).message}{CAUGHT}{caught.error}", caught.place)
    return line, crash


def rough_line(line: str, crash: LoggedCrash | None) -> str:
    """Return the text for the rough signature of what `error_and_crash` has returned.

    It keeps a caught error, or to accept an exit with `line` alone would accept that error too.
    """
    return crash.error if crash and CAUGHT in crash.error else line


def is_error(line: str) -> bool:
    """Return whether an error line names an error, and is not just the program's last output."""
    return _line(line).weight >= _Weight.ERROR


def is_routine(line: str) -> bool:
    """Return whether a line is a farewell or mere information, with no word of trouble."""
    return _line(line).weight <= _Weight.ROUTINE and not _TROUBLE.search(line)


def tells_of_trouble(text: str) -> bool:
    """Return whether `text` has a word such as "failed" or "corrupt"."""
    return bool(_TROUBLE.search(text))


def is_crash(line: str) -> bool:
    """Return whether an error line has the form in which a runtime ends a program."""
    return _line(line).weight == _Weight.CRASH or bool(_UNCAUGHT.match(line))


def announced_error(lines: Sequence[str]) -> str:
    """Return the error that the first of these lines of a log only announces, as a banner does;
    ``""`` if that line tells it.
    """
    if _GOES_ON.search(lines[0]):
        return error_line_of("\n".join(lines[:2]))
    backtrace = takewhile(lambda line: line.startswith(("\t", _WRAPPED)), lines[1:])
    if wrapped := [line for line in backtrace if line.startswith(_WRAPPED)]:
        return wrapped[-1]
    if not _BANNER.match(read_record(lines[0]).message):
        return ""
    following = _weighed([line for line in lines[1:] if line])
    return next((line.text for line in following if line.weight >= _Weight.FATAL), "")


def follows_from(message: str, earlier: str) -> bool:
    """Return whether a process logs `message` only because of its `earlier` one.

    In Rust a panic poisons the locks that it holds. In Go a logger panics with what it has logged.
    """
    panic = message.removeprefix("panic: ")
    is_repeated = panic != message and panic in earlier and not earlier.startswith("panic: ")
    return is_repeated or "PoisonError" in message


def without_ignored(output: str) -> str:
    """Return `output` without the errors that Python has ignored, unless they are all of it."""
    rest = _IGNORED.sub("", output)
    return rest if rest.strip() else output


def _before_the_abort(lines: list[_Line]) -> list[_Line]:
    """Once a program gives up after an error, each of its layers may log that it has failed too."""
    for at, (error, line) in enumerate(pairwise(lines), 1):
        are_errors = min(error.weight, line.weight) >= _Weight.ERROR
        if are_errors and _ABORTS.search(read_record(line.text).message):
            return lines[:at]
    return lines


def _first_of_last_crashes(lines: Sequence[_Line]) -> str:
    """One panic sets off others, for example at the lock that it has poisoned."""
    crash_rows = [at for at, line in enumerate(lines) if line.weight == _Weight.CRASH]
    if crash_rows and any(
        line.weight == _Weight.FATAL for line in lines[crash_rows[-1] + _NEAR_LINES :]
    ):
        return ""  # only a thread has ended then
    while len(crash_rows) > 1 and crash_rows[-1] - crash_rows[-2] <= _NEAR_LINES:
        crash_rows.pop()
    return lines[crash_rows[-1]].text if crash_rows else ""


def _weighed(rows: Sequence[str]) -> Iterator[_Line]:
    """Yield the lines that are no frames of a backtrace."""
    in_traceback, statement = False, ""
    of_exceptions = _Weight.ERROR
    for row, following in zip(rows, [*rows[1:], ""], strict=False):
        text = row.strip()
        if text.endswith(TRACEBACK):
            in_traceback, statement = True, ""
        elif in_traceback and row[0].isspace():
            statement = text if text.strip("^~") else statement
        elif in_traceback:
            in_traceback = False
            # Only their statements tell apart two asserts that have no message.
            is_bare = text == "AssertionError" and statement
            yield _Line(f"{text}: {statement}" if is_bare else text, _Weight.ERROR)
        elif _GOES_ON.search(text):
            yield _Line(f"{text} {following.strip()}".strip(), _Weight.CRASH)
        elif _FAILED_TEST.match(row):
            yield _Line(text, _Weight.CRASH)
        elif _JAVA_EXCEPTION.match(row):
            yield _Line(text, of_exceptions)
        elif not _FRAME.match(row):
            record = read_record(text)
            of_exceptions = _weight_of_exceptions(record)
            yield _Line(text, _weight(record))


def _weight_of_exceptions(record: LogRecord) -> _Weight:
    """Java prints an exception below the record that says how grave it is."""
    if record.level == "fatal" or _GIVES_UP.search(record.message):
        return _Weight.FATAL
    return _Weight.WARNING if record.level in ("info", "warning") else _Weight.ERROR


def _line(text: str) -> _Line:
    return _Line(text, _weight(read_record(text)))


def _weight(record: LogRecord) -> _Weight:
    level, message = record
    if _ADVICE.match(message) or _FAREWELL.fullmatch(message):
        return _Weight.FAREWELL
    if _BANNER.match(message):
        return _Weight.PLAIN if _TROUBLE.search(message) else _Weight.FAREWELL
    if level == "panic" or (level != "info" and _CRASH.search(message)):
        return _Weight.CRASH
    is_exception = _EXCEPTION.match(message)
    if _SURVIVED.search(message) and not is_exception:
        return _Weight.WARNING
    if level in ("fatal", "error") or is_exception:
        return _Weight.FATAL if level == "fatal" or _GIVES_UP.search(message) else _Weight.ERROR
    if _TROUBLE.search(message):
        return _Weight.WARNING if level else _Weight.ERROR
    return _Weight.ROUTINE if level else _Weight.PLAIN


_PARTICULARS = [
    (re.compile(pattern), replacement)
    for pattern, replacement in (
        # Which thread meets a bug is chance, and lines of source move.
        (r"^thread '.*?' (?:\(\d+\) )?|^Exception in thread \".*?\" |^Caused by: |^E {3,}", ""),
        (r"(\.(?:rs|go|c|cc|cpp|h|py|java|js|zig))(?::\d+)+", r"\1"),
        (r" \[recovered.*?\]", ""),
        (r"\bb(['\"])(?![\w -]{1,20}\1)(?:(?!\1)[^\\]|\\.)*\1", "BYTES"),
        (r"\b([^\W\d])\1{7,}\b", "N"),  # padding, of any length
        (r"(?:\\x[0-9a-f]{2}|\\u[0-9a-f]{4}|\\0|\ufffd)+", ""),
        # Folders differ between machines, worlds and runs; the name of the file tells enough.
        (r"(?<![\w/.}])/(?:var/)?tmp/[\w.-]++(?!/)|\btmp(?=[a-z0-9_]{8}\b)\w+|\.tmp\w{6}\b", "TMP"),
        (r"(?<![\w/.}])/(?:[\w.@+=~-]+/+)+(?=[\w.])", ""),
        (r"\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? (?=\w{3} +\d|\d)", ""),
        (r"\b(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec) +(?=\d)", ""),
        (r"\d{4}-\d\d-\d\d[T ]\d\d:[\d:.,]*\d(?:Z| ?[+-]\d\d:?\d\d)?(?: UTC)?", "N"),
        (r"(?i)\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[a-f]{8,}\b", "N"),
        (r"\[[0-9a-f]*:[0-9a-f:]+\](?=:\d)|\blocalhost(?=:\d)", "N"),
        (r"(?<=\d) ?(?:[nuµm]?s|[kKMGT]i?B)\b", ""),
    )
]
_WORD_WITH_DIGIT = re.compile(r"(?i:utf-\d+)|(?<![^\W_])[^\W\d_]*+\d[^\W_]*")
_TERM = re.compile(
    r"(?i)\w+(?:error|exception)|sqlite3|utf-?\d+|crc32c?|sha256|md5|base64|lz4|u?int(?:8|16|32|64)"
)
_NUMBERED_WORD = re.compile(r"(?![a-fA-F]+\d)([A-Za-z][a-z]{2,})\d+")
_NUMBERS = re.compile(r"(?<![^\W_])(?:[-+](?=N))?N(?:[-.,:/_ ]N(?![^\W_]))*(?![^\W_])")
_REPEATED = re.compile(
    r"(?<![^\s\[({=])([^\s,})\]][^,]{0,60}?|\([^()]{1,60}\))(?:,? \1|,\1)+(?!\w)"
)


def without_particulars(line: str, nodes: Collection[str] = ()) -> str:
    """Return what stays the same in `line` when its error occurs again.

    The prefix of the log and the folders of paths are left out. Numbers, times, addresses, ids and
    the names of `nodes` all become ``N``: an id may by chance have only digits.

    Entries and memories of users have these texts, so what this returns must not change.
    """
    return _steady(line, nodes, keeps_tokens=True)


def signed_message(line: str, nodes: Collection[str] = ()) -> str:
    """Return `line` as a signature has it: `without_particulars`, and without random tokens."""
    return _steady(line, nodes, keeps_tokens=False)


def whole_message(line: str, nodes: Collection[str] = ()) -> str:
    """Return `signed_message` with the middle that this leaves out of a long line."""
    return _steady(line, nodes, keeps_tokens=False, most=_LINE_MAX)


def _steady(
    line: str, nodes: Collection[str], *, keeps_tokens: bool, most: int = MESSAGE_MAX
) -> str:
    names = "|".join(map(re.escape, sorted(filter(None, nodes), key=len, reverse=True)))
    # Without its digits or its folders, a secret would not be found any more.
    line = plain_text(masked(line)[:_LINE_MAX]).strip()
    # One prefix may hide another, as when a wrapper logs the line of its child.
    for _ in range(_ROUNDS_MAX):
        message = read_record(line).message or line
        before, line = line, _generalised(message, names, most, keeps_tokens=keeps_tokens)
        if line == before:
            break
    return line


def _generalised(message: str, names: str, most: int, *, keeps_tokens: bool) -> str:
    for pattern, replacement in _PARTICULARS:
        message = pattern.sub(replacement, message)
    if not keeps_tokens:
        message = without_tokens(message)
    if names:
        message = re.sub(rf"(?<![^\W_])(?:{names})(?![^\W_])", "N", message)
    message = _WORD_WITH_DIGIT.sub(_without_digits, " ".join(message.split()))
    # How many elements a list has is a number too.
    message = _REPEATED.sub(r"\1", _NUMBERS.sub("N", message))
    if len(message) <= most:
        return message
    # A chain of errors ends with its root.
    half = (most - len(" ... ")) // 2
    return f"{message[:half]} ... {message[-half:]}"


def _without_digits(word: re.Match[str]) -> str:
    if _TERM.fullmatch(word[0]):
        return word[0]
    numbered = _NUMBERED_WORD.fullmatch(word[0])
    return f"{numbered[1]}N" if numbered else "N"
