"""The patterns for lines in a node's log that count as errors, unless a system names its own:
panics, failed assertions and crashes.

They are the fixed messages of runtimes and their libraries, since a program's own sentences may use
any word. They are not anchored, because timestamps, prefixes and JSON may surround a message. A
stack trace alone is no error: programs log those of exceptions that they handle.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from reprise.cluster.backtraces import IN_A_REQUEST, UNCAUGHT

_WORD = r"(?:(?<![\w./-])|(?<=\\[nrt]))"
"""The start of a word that is no part of a name or path; in JSON it may follow an
escaped newline.
"""
_MESSAGE = (
    rf"{_WORD}(?:(?<![a-z'] )(?<![^=]= )(?<!INFO )(?<!DEBUG )|(?<=error )|(?<=fatal )|(?<=stderr ))"
)
"""The start of a message: no sentence goes on here, and no logger calls it harmless."""
_NO_SETTING = r"(?!\s*(?:true|false|on|off|yes|no|none|null|0)\s*(?:$|[,;)}\"\\]))"
"""What follows is not the value of a setting or of a counter."""
_AN_EXCEPTION = r"(?=\\?\"|.{0,2000}?(?:Error|Exception|: [\w.]+(?:: |$)))"
"""Java's name of a thread follows, or the name of an exception: a kill may have cut the stack
short.
"""
_OF_CONNECTIONS = (
    r"(?:IO|OS|EOF|Socket|Connect|BrokenPipe|Time[oO]ut|Interrupted|Cancelled|Closed|NoRoute"
    r"|Incomplete|JSONDecode)"
)
_NO_BROKEN_CONNECTION = (
    r"(?!.{0,2000}?(?:"
    rf"{_OF_CONNECTIONS}\w{{0,40}}(?:Error|Exception)"
    rf"|: [\w.]{{0,80}}?(?:{_OF_CONNECTIONS}|Disconnect|Interrupt|SystemExit|timeout)\w*(?:: |$)"
    r"|not enough values to unpack|struct\.error|with base 10: b?''))"
)
"""No error of input and output follows, nor one of parsing a request that was cut short: faults and
ready checks end the threads of connections so.
"""
_BUG_OF_A_HANDLER = (
    r"(?=.{0,2000}?: [\w.]+(?:: |$))"
    r"(?!.{0,2000}?(?:\[Errno |SSL|IndexError|UnicodeDecodeError|UnpicklingError))"
)
"""An exception follows, and not just the heading of another thread. Handlers of socketserver leave
it to the server to drop a connection, so further errors of the system and of empty or halved
requests do not count.
"""

LOG_ERRORS: Mapping[str, str] = {
    # Go, and loggers with the level "panic"
    rf"{_MESSAGE}panic: {_NO_SETTING}|{_WORD}panic: runtime error: ": "panic",
    rf"{_MESSAGE}D?PANIC\b(?![-./])": "panic",
    rf"(?i){_WORD}(?:level|lvl|severity)\\?\"?[=:] ?\\?\"?d?panic\b": "panic",
    (
        rf"{_MESSAGE}(?i:panic (?:serving|recovered|occurred)|recovered (?:from )?(?:a )?panic)\b"
    ): "panic",
    (
        r"fatal error: (?:concurrent map|all goroutines|sync: "
        r"|unexpected signal|stack overflow)"
    ): "fatal ",
    # Rust
    rf"{_WORD}(?:panicked at (?:'|\S+:\d)|task \d+ panicked\b)": "panic",
    r"fatal runtime error: ": "fatal ",
    # C and C++, and the assertions of other languages
    rf"(?:{_MESSAGE}|debug_)(?i:assert(?:ion)? fail(?:ed|ure))\b(?![=:] ?0$)": "assert",
    rf"(?i){_WORD}assert(?:ion)? ?\\?[`'\"(].{{0,500}}?[`'\")] failed\b": "assert",
    r"FAILED \w{0,20}assert\(|Fatal assertion": "assert",
    r"(?:^|\d\]? |\"|: )Check failed: ": "check failed",
    r"terminate called (?:after|without|recursively)": "terminat",
    r"terminating (?:with|due to) uncaught exception": "terminat",
    rf"{_MESSAGE}[Ss]egmentation fault(?! (?!at )[a-z])": "segmentation fault",
    r"(?:ERROR: Address|ERROR: Memory)Sanitizer": "sanitizer",
    r"\*\*\* stack smashing detected": "smashing",
    r"double free or corruption|free\(\): (?:invalid|double free)": "free",
    # Java and Python
    rf"{_MESSAGE}AssertionError\b(?!\.)": "assert",
    rf"(?<!raise ){_WORD}AssertionError(?:: \S|\()": "assert",
    r"java\.lang\.AssertionError\b": "assert",
    **{
        rf"{re.escape(heading)}{_AN_EXCEPTION}{_NO_BROKEN_CONNECTION}": heading.lower()
        for heading in UNCAUGHT
        if heading != IN_A_REQUEST
    },
    rf"{IN_A_REQUEST}{_BUG_OF_A_HANDLER}{_NO_BROKEN_CONNECTION}": IN_A_REQUEST.lower(),
    r"Fatal Python error: |A fatal error has been detected by the Java Runtime": "fatal ",
}
"""Pattern -> a text in lower case that every match contains, which is much faster to look for."""
