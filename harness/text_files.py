"""Read the text files of users as UTF-8, also if they were saved as UTF-16 or UTF-32.

PowerShell's ``>`` writes UTF-16, and so do some editors on Windows.
"""

import sys
from pathlib import Path
from typing import Final

from reprise.harness.errors import UserMistake

HEAD_BYTES: Final = 4096
"""How much of a file tells its encoding."""
_WIDE: Final = ["utf_16", "utf_16_le", "utf_16_be", "utf_32", "utf_32_le", "utf_32_be"]


def wide_encoding(head: bytes) -> str:
    """Return the form of UTF-16 or UTF-32 that a file with this `head` has, or ``""``."""
    if b"\0" not in head:  # these forms have one in each character of ASCII
        return ""
    from charset_normalizer import from_bytes  # noqa: PLC0415 - it would slow down each start

    match = from_bytes(head, cp_isolation=_WIDE).best()
    return match.encoding if match else ""


def read_bytes(path: Path, bytes_max: int = sys.maxsize) -> bytes:
    """Return the content of a small file in UTF-8. Raise OSError and UserMistake."""
    with path.open("rb") as file:
        content = file.read(bytes_max + 1 if bytes_max < sys.maxsize else -1)
    if len(content) > bytes_max:
        raise UserMistake(f"{path} is longer than the limit of {bytes_max:,} bytes")
    encoding = wide_encoding(content[:HEAD_BYTES])
    try:
        return content.decode(encoding).encode() if encoding else content
    except UnicodeError as error:
        raise UserMistake(f"{path} cannot be read as text: {error}") from None


def read_text(path: Path) -> str:
    """Return the text of a small file, without a byte order mark. Raise OSError and UserMistake."""
    content = read_bytes(path)
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = 1 + content.count(b"\n", 0, error.start)
        raise UserMistake(f"{path}: line {line} is not valid UTF-8: {error.reason}") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")
