"""Standard output and standard error, with control characters escaped.

Commands print names, values and lines of logs that others wrote. They all pass through here, so
none of them can move the cursor, clear the screen or set the title of a window.
"""

from __future__ import annotations

import io
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any, TextIO

from reprise.commands.campaign.run.sign_of_life import SILENCE
from reprise.harness.history.shown import printable


class _Guarded:
    """A text stream that escapes what is written to it."""

    def __init__(self, stream: TextIO) -> None:
        self.stream = stream
        if isinstance(stream, io.TextIOWrapper) and stream.encoding == "ascii":
            stream.reconfigure(encoding="utf-8")  # else click writes UTF-8 to the bytes below it

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)

    def write(self, text: str) -> int:
        SILENCE.end()
        self.stream.write(printable(text.replace("\r\n", "\n")))
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))


@contextmanager
def guarded_streams() -> Iterator[None]:
    """Escape control characters in `sys.stdout` and `sys.stderr` until the block ends."""
    before = sys.stdout, sys.stderr
    sys.stdout, sys.stderr = (stream and _Guarded(stream) for stream in before)
    try:
        yield
    finally:
        sys.stdout, sys.stderr = before


def unguarded(stream: Any) -> TextIO:
    """Return the stream itself, for a progress bar, which moves the cursor."""
    found: TextIO = stream.stream if isinstance(stream, _Guarded) else stream
    return found
