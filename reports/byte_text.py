"""Bytes of other people's programs as text: lines of logs, messages, written data.

Templates escape markup. Here goes what a terminal would obey and what a browser would hide.
"""

import re
import zlib
from contextlib import suppress
from typing import Final

LINE_LENGTH_MAX: Final = 600
DATA_LENGTH_MAX: Final = 160

_ESCAPES: Final = re.compile(rb"\x1b\[[0-9;?]*[A-Za-z]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)")
"""Colours, moves of the cursor, and titles."""
_BINARY: Final = re.compile(rb"[^\t\n\r -~]+")
_DEFLATED: Final = re.compile(rb"\x78[\x01\x5e\x9c\xda]")
"""The header of zlib, which may follow a short one of the program."""
_HEADER_BYTES: Final = 16
_WORD: Final = re.compile(rb"[A-Za-z0-9_.:/-]{4,}")


def line_text(line: bytes) -> str:
    r"""Return a line without terminal escapes, and with ``\x00`` for what cannot be printed."""
    plain = _ESCAPES.sub(b"", line).rstrip(b"\r\n")
    try:
        text = plain.decode()
    except UnicodeDecodeError:  # letters in it are chance, and a browser needs long for their fonts
        text = plain.decode("ascii", errors="backslashreplace")
    text = text[: LINE_LENGTH_MAX + 1].expandtabs(4)
    if not text.isprintable():
        text = "".join(
            character if character.isprintable() else ascii(character)[1:-1] for character in text
        )
    if len(text) > LINE_LENGTH_MAX:
        return f"{text[:LINE_LENGTH_MAX]}… ({len(line):,} bytes)"
    return text


def inflated(data: bytes) -> bytes:
    """Return the beginning of what zlib has packed into `data`; any other data as it is."""
    if header := _DEFLATED.search(data, 0, _HEADER_BYTES):
        with suppress(zlib.error):
            packed = data[header.start() :]
            return zlib.decompressobj().decompress(packed, 4 * DATA_LENGTH_MAX) or data
    return data


def data_text(data: bytes, size: int) -> str:
    """Return what can be read in `data`, the beginning of `size` bytes; a dot stands for the
    rest. Compressed data is not shown, because no mask has seen the secrets in it.
    """
    if inflated(data) != data:
        return "compressed"
    is_cut = len(data) < size
    if 2 * len(_BINARY.sub(b"", data)) > len(data):
        text = "·".join(part.decode() for part in _BINARY.split(data))
    else:  # single letters are mostly chance here
        text = "·".join(word.decode() for word in _WORD.findall(data))
    text = " ".join(text.split())
    return text[:DATA_LENGTH_MAX] + ("…" if text and (is_cut or text[DATA_LENGTH_MAX:]) else "")
