"""Whether an outage can be why a program has ended, as far as the end of its log tells. Pure."""

from __future__ import annotations

import re
from typing import Final

from cluster.telling_line import NODE_EVENT, telling_line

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
_CONNECTION_ERRORS: Final = (
    rf"\b{_LINK}\b.{{0,80}}\b{_BROKEN}",
    rf"\b(?!error|exception){_BROKEN}\w*(?: \w+){{0,3}} {_LINK}\b",
    r"\b(?:no|invalid) connection\b|\bnot connected|\bdisconnect|\bconnect (?:\w+ )?(?:fail|e[rx])",
    r"(?:not|n't|unable to|failed to|error(?: \d+)?) (?:re)?connect|\bauto reconnect",
    r"\btimed? ?out\b|deadline.exceeded|missed heartbeats|broken pipe|server has gone away",
    r"\beof\b|end of (?:file|stream)|incomplete read|no route to host|is unreachable",
    r"\be(?:conn(?:reset|refused|aborted)|pipe|timedout|(?:host|net)unreach)\b",
    r"code\W+unavailable|(?:to|from) the backend|(?:send data to|receive data from) server",
)
_CONNECTION_ERROR: Final = re.compile("|".join(_CONNECTION_ERRORS), re.IGNORECASE)
_MISTAKE: Final = re.compile(
    r"\b(?:Attribute|Type|Name|Key|Index|UnboundLocal|Assertion|Reference)Error\b|NullPointer"
)
"""Such an error may name a connection, but it is about the code that handles one."""
_NODE_CAUSE: Final = re.compile(r"^ +\[cause\]: (.*)", re.MULTILINE)
"""``fetch`` raises a TypeError, whatever has gone wrong."""
_BETWEEN_WORDS: Final = re.compile(r"(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|_")


def reports_corruption(output: str) -> bool:
    """Return whether a sanitizer or the allocator has reported more than leaks."""
    return bool(_REPORT.search(output) or _UNDEFINED.search(_error_in(output)))


def blames_connection(output: str, *, knows_node: bool = True) -> bool:
    """Return whether the error, or in Node its cause, is a broken connection or a timeout."""
    error = _error_in(output)
    below = output.rpartition(error)[2] if error and error in output else ""
    if not knows_node:
        return _is_about_connection(error) and NODE_EVENT not in below
    return any(map(_is_about_connection, [error, *_NODE_CAUSE.findall(below)]))


def _is_about_connection(error: str) -> bool:
    words = _BETWEEN_WORDS.sub(" ", error)
    return bool(_CONNECTION_ERROR.search(words)) and not _MISTAKE.search(error)


def _error_in(output: str) -> str:
    """Leaks are looked for after the program has chosen to end."""
    return telling_line(_LEAKS.split(output, maxsplit=1)[0], counts_caught=True)
