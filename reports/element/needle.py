"""`Needle`: finds a value in the bytes of logs, messages and files, and cuts out the part around
it. Reports use it to follow the value of a finding, such as a lost write, through a run.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from reprise.workloads.recognisable import Scalar, is_recognisable

_BEFORE_BYTES: Final = 160
_AFTER_BYTES: Final = 120


class Needle:
    """The spellings of some `values`: as text, and of a large number also as 32 bits."""

    def __init__(self, values: Sequence[Scalar]) -> None:
        self._patterns = [_pattern(value) for value in values]
        self._binary = {
            spelling: b" %d " % value
            for value in values
            if isinstance(value, int) and is_recognisable(value) and value < 1 << 32
            for spelling in (value.to_bytes(4, "big"), value.to_bytes(4, "little"))
        }

    def lines_in(self, block: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield where a value stands in each line that has one, and the text around it."""
        found: dict[int, tuple[int, bytes]] = {}
        for pattern in self._patterns:
            end = 0
            while match := pattern.search(block, end):
                start = block.rfind(b"\n", 0, match.start()) + 1
                end = block.find(b"\n", match.end()) + 1 or len(block)
                found[start] = match.start(), _around(block[start:end], match.start() - start)
        yield from sorted(found.values())

    def spelled_in(self, data: bytes) -> bytes:
        """Return `data` with the values as text; nothing if it has none of them."""
        for spelling, text in self._binary.items():
            data = data.replace(spelling, text)
        return data if any(pattern.search(data) for pattern in self._patterns) else b""


def _pattern(value: Scalar) -> re.Pattern[bytes]:
    """Each pattern begins with its literal text, for which `re` has a fast search."""
    text = re.escape(str(value).encode(errors="replace"))
    if isinstance(value, str):
        edges = b"" if is_recognisable(value) else rb"(?<![^\W_]%b)(?![^\W_])" % text
    elif is_recognisable(value):  # but not the microseconds of a time
        edges = rb"(?<!\d%b)(?<!\d\.%b)(?!\d)" % (text, text)
    else:  # nor a part of a date, of an address or of a name, nor a length of Redis
        edges = rb"(?<![\w.$*-]%b)(?<!\d[:/]%b)(?!\w|[.:/-]\w)" % (text, text)
    return re.compile(text + edges)


def _around(line: bytes, at: int) -> bytes:
    start, end = max(0, at - _BEFORE_BYTES), at + _AFTER_BYTES
    return (b"..." if start else b"") + line[start:end] + (b"..." if line[end:].strip() else b"")
