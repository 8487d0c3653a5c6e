"""The note in a converted history that names its original format.

Formats differ in what they mean by a read of nil, a failed compare-and-set or the order of lines.
The note is a further key of the first operation, which other tools ignore.
"""

import re
from typing import Final

ORIGIN_KEY: Final = "converted-from"

_NOTE: Final = re.compile(rf'[^\n]*[:"]{ORIGIN_KEY}(?: |":)"([\w-]+)"\}}\r?\n'.encode())
_ENDINGS: Final = {"edn": ', :{key} "{origin}"}}', "jsonl": ',"{key}":"{origin}"}}'}

CAN_NOTE: Final = tuple(_ENDINGS)
"""The formats that have room for the note."""


def with_origin(lines: bytes, format_name: str, origin: str) -> bytes:
    """Return the `lines` of a history in `format_name`, with the note in the first."""
    ending = _ENDINGS[format_name].format(key=ORIGIN_KEY, origin=origin)
    return lines.replace(b"}\n", f"{ending}\n".encode(), 1)


def noted_origin(head: bytes) -> str:
    """Return the format that the note at the beginning of a file names, or ``""``."""
    found = _NOTE.match(head)
    return found[1].decode() if found else ""
