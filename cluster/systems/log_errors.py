"""The lines of a log that count as errors unless a system names its own: panics, failed assertions,
crashes.

The patterns are not anchored, because timestamps, prefixes and JSON may surround a message. A stack
trace alone is no error: programs log those of exceptions that they handle.
"""

from __future__ import annotations

from collections.abc import Mapping

_WORD = r"(?:(?<![\w./-])|(?<=\\[nrt]))"
"""The start of a word that is no part of a name or path; in JSON it may follow an
escaped newline.
"""
_NO_SETTING = r"(?!\s*(?:true|false|on|off|yes|no|none|null|0)\s*(?:$|[,;)}\"\\]))"
"""What follows is not the value of a setting or of a counter."""
_AN_EXCEPTION = r"(?=\\?\"|.{0,2000}?(?:Error|Exception))"
"""Java's name of a thread follows, or the name of an exception: a kill may have cut the stack
short.
"""
_NO_BROKEN_CONNECTION = (
    r"(?!.{0,2000}?(?:"
    r"(?:IO|OS|EOF|Socket|Connect|BrokenPipe|Time[oO]ut|Interrupted|Closed|NoRoute|Incomplete|JSONDecode)"
    r"\w{0,40}(?:Error|Exception)|not enough values to unpack|struct\.error|with base 10: b?''))"
)
"""No error of input and output follows, nor one of parsing a request that was cut short: faults and
ready checks end the threads of connections so.
"""

UNCAUGHT = "Exception in thread "
"""How Java and Python announce an exception that ends a thread."""

LOG_ERRORS: Mapping[str, str] = {
    # Go, and loggers with the level "panic"
    rf"{_WORD}panic: {_NO_SETTING}": "panic",
    rf"{_WORD}D?PANIC\b(?![-./])": "panic",
    rf"(?i){_WORD}(?:level|lvl|severity)\\?\"?[=:] ?\\?\"?d?panic\b": "panic",
    (
        rf"(?i){_WORD}(?:panic (?:serving|recovered|occurred)|recovered (?:from )?(?:a "
        r")?panic)\b"
    ): "panic",
    (
        r"fatal error: (?:concurrent map|all goroutines|sync: "
        r"|unexpected signal|stack overflow)"
    ): "fatal ",
    # Rust
    rf"{_WORD}(?:panicked at|task \d+ panicked)\b": "panic",
    r"fatal runtime error: ": "fatal ",
    # C and C++, and the assertions of other languages
    rf"(?i)(?:{_WORD}|debug_)assert(?:ion)? fail(?:ed|ure)\b": "assert",
    rf"(?i){_WORD}assert(?:ion)?\b.{{0,500}}?(?<!\b0 )\bfailed\b(?![=:] ?0\b)": "assert",
    r"FAILED \w{0,20}assert\(|Fatal assertion": "assert",
    r"(?:^|\d\]? |\"|: )Check failed: ": "check failed",
    r"terminate called |terminating (?:with|due to) uncaught exception": "terminat",
    r"[Ss]egmentation fault": "segmentation fault",
    r"(?:ERROR: Address|ERROR: Memory)Sanitizer": "sanitizer",
    r"stack smashing detected": "smashing",
    r"double free or corruption|free\(\): (?:invalid|double free)": "free",
    # Java and Python
    r"(?<!except )(?:(?<![\w$])|(?<=\\[nrt]))AssertionError\b(?!\.)": "assert",
    rf"{UNCAUGHT}{_AN_EXCEPTION}{_NO_BROKEN_CONNECTION}": "exception in thread",
    r"Fatal Python error: |A fatal error has been detected by the Java Runtime": "fatal ",
    r"(?<![Nn]o )(?<!for )(?<!avoid )(?<!prevent )data corruption": "corruption",
}
"""Pattern -> a text in lower case that every match contains, which is much faster to look for."""
