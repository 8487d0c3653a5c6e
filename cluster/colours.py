"""Takes the colours out of a program's output, so that patterns see its text. Pure."""

import re
from typing import Final

_COLOUR: Final = re.compile(rb"\x1b\[[0-9;?]*[A-Za-z]")
_SPELT_COLOUR: Final = re.compile(rb"(?:\\u001[bB]|\\x1[bB]|\\033|#033)\[[0-9;]*m")
"""A colour as JSON and syslog write it."""


def without_colours(output: bytes) -> bytes:
    """Return `output` with all its lines, and without the escape sequences of a terminal."""
    if b"\x1b" in output:
        output = _COLOUR.sub(b"", output)
    if b"\\" in output or b"#033" in output:
        output = _SPELT_COLOUR.sub(b"", output)
    return output
