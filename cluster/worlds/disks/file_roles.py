"""Guesses from its name and its first bytes whether a file of a program under test holds data, or
only diagnostics or scratch that a restart does not need. Pure.

The name ``log`` says nothing: write-ahead logs have it too.
"""

import re

SAMPLE_BYTES = 8192

_BINARY = re.compile(rb"[\x01-\x08\x0e-\x1a]")
_MESSAGE = re.compile(
    rb"\d\d:\d\d:\d\d"
    rb"|\b(?:trace|debug|info|notice|warn|warning|error|fatal|started|starting|listening|ready)\b"
    rb"|[a-z]{2} [a-z]{2,20} [a-z]{2,20} [a-z]{2}",
    re.IGNORECASE,
)
"""A time of day, a level, the word for a start, or a sentence."""
_FOR_MESSAGES = re.compile(r"(?:access|debug|diagnos|error|server\.log|stdout|stderr)[^/]*$")
_DATA = re.compile(
    r"(?:[./_-](?:aof|rdb|wal|db|sqlite3?|sst|ldb|mdb|ibd|wt|journal)|/(?:pg_)?wal/[^/]+)$"
)
_SETTINGS = re.compile(
    r"(?<![a-z])(?:conf|config|cfg|ini|ya?ml|toml|pem)(?![a-z])[^/]*$", re.IGNORECASE
)
_SCRATCH = re.compile(
    r"(?<![a-z])(?:pid|lock|tmp|temp|scratch|cache|pyc|so"
    r"|status|health|heartbeat|metrics|stats|prof|coverage|dump$"
    r"|access|requests?|debug|errors?|trace|stdout|stderr)(?![a-z])[^/]*$"
    r"|/tmp[^/]*$|/hsperfdata_|/\.?cache/|^\{folder\}/te?mp/",
    re.IGNORECASE,
)


def is_diagnostic(name: str, sample: bytes) -> bool:
    """Return whether a file that begins with `sample` has a process id, or messages for people."""
    if name.endswith(".pid"):
        return True
    text = sample.replace(b"\0", b"")  # a power loss leaves zeros
    if _BINARY.search(text) or is_named_as_data(f"/{name}"):
        return False
    if _FOR_MESSAGES.search(name):
        return True
    lines = [line for line in text.splitlines() if line[:1].strip()]  # without stack traces
    messages = sum(bool(_MESSAGE.search(line)) for line in lines)
    return messages > 0 and 2 * messages >= len(lines)


def is_named_as_data(path: str) -> bool:
    """Return whether databases name their files so."""
    return bool(_DATA.search(path))


def is_named_as_no_data(path: str) -> bool:
    """Return whether this names what a program can do without, or gets again at its start."""
    return is_named_as_scratch(path) or bool(_SETTINGS.search(path))


def is_named_as_scratch(path: str) -> bool:
    """Return whether this names what no later start of a program needs."""
    return bool(_SCRATCH.search(path))
