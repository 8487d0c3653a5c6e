"""Open a text file as UTF-8, however it was stored: compressed, or as UTF-16.

Compressed files are unpacked, and UTF-16 (what PowerShell's ``>`` writes) and UTF-32 are converted,
into a temporary copy, so that readers see bytes of UTF-8 and can seek. Unpacking stops as soon
as a file grows more than a history does.
"""

import bz2
import codecs
import gzip
import lzma
import sys
import zlib
from collections.abc import Callable
from pathlib import Path
from tempfile import SpooledTemporaryFile
from typing import Any, BinaryIO, Final, cast

from reprise.harness.errors import UserMistake

MEMORY_MAX: Final = 1 << 26
"""Size up to which a converted copy stays in memory."""

UNPACKED_FREE_BYTES: Final = 1 << 28
GROWTH_MAX: Final = 200
"""Beyond the free bytes, a file may unpack to so many times its size. Histories grow 10 to 50
times.
"""

LAYERS_MAX: Final = 3
"""How often a file may have been compressed."""

_BLOCK_BYTES: Final = 1 << 20

_UNPACKERS: Final[dict[bytes, Callable[[BinaryIO], Any]]] = {
    b"\x1f\x8b": lambda file: gzip.GzipFile(fileobj=file, mode="rb"),
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\0": lzma.LZMAFile,
}
_OTHER_ARCHIVES: Final = {
    b"\x28\xb5\x2f\xfd": ("zstd", "zstd -d"),
    b"PK\x03\x04": ("zip", "unzip"),
    b"7z\xbc\xaf\x27\x1c": ("7-Zip", "7z x"),
    b"\x04\x22\x4d\x18": ("lz4", "lz4 -d"),
}
"""First bytes -> name of the format, and the command that unpacks it."""

_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""Byte order marks; that of UTF-32 begins like that of UTF-16."""

_BEGIN_BYTES: Final = 8


def open_decoded(path: Path, needed: int = sys.maxsize) -> BinaryIO:
    """Open `path` for reading as UTF-8. Raise OSError, and UserMistake if it cannot be unpacked or
    converted.

    Files that are neither compressed nor UTF-16 or UTF-32 are opened as they are. Others may end
    after the `needed` bytes.
    """
    file: BinaryIO = path.open("rb")
    try:
        size = path.stat().st_size
        for _ in range(LAYERS_MAX + 1):
            begin = file.read(_BEGIN_BYTES)
            file.seek(0)
            unpacker = _unpacker_of(begin, path)
            if unpacker is None:
                encoding = _encoding_of(begin)
                return _converted(file, encoding, path, needed) if encoding else file
            file = _unpacked(file, unpacker, path, size, needed)
    except BaseException:
        file.close()
        raise
    file.close()
    raise UserMistake(f"{path} is compressed more than {LAYERS_MAX} times; unpack it first")


def _unpacker_of(begin: bytes, path: Path) -> Callable[[BinaryIO], Any] | None:
    for magic, (name, command) in _OTHER_ARCHIVES.items():
        if begin.startswith(magic):
            raise UserMistake(
                f"{path} is compressed with {name}; unpack it first: {command} {path}"
            )
    return next((one for magic, one in _UNPACKERS.items() if begin.startswith(magic)), None)


def _encoding_of(begin: bytes) -> str:
    """Return the encoding of a text that begins with these bytes; empty for UTF-8 and others."""
    for mark, encoding in _MARKS:
        if begin.startswith(mark):
            return encoding
    if len(begin) == _BEGIN_BYTES and not any(begin[1::2]) and all(begin[0::2]):
        return "utf-16-le"
    if len(begin) == _BEGIN_BYTES and not any(begin[0::2]) and all(begin[1::2]):
        return "utf-16-be"
    return ""


def _unpacked(
    file: BinaryIO, unpacker: Callable[[BinaryIO], Any], path: Path, size: int, needed: int
) -> BinaryIO:
    """Return the content of `file`; `size` is that of the file on the disk."""
    copy = _temporary()
    try:
        with file, unpacker(file) as content:
            # A character of UTF-32 takes four bytes.
            while copy.tell() // 4 <= needed and (block := content.read(_BLOCK_BYTES)):
                copy.write(block)
                if copy.tell() > max(UNPACKED_FREE_BYTES, GROWTH_MAX * min(size, file.tell())):
                    copy.close()
                    raise UserMistake(
                        f"{path} unpacks to more than the limit of {UNPACKED_FREE_BYTES:,} bytes "
                        f"and {GROWTH_MAX} times its size; if it is sound, unpack it first"
                    )
    except (EOFError, zlib.error, lzma.LZMAError, OSError) as error:
        copy.close()
        if isinstance(error, OSError) and error.errno is not None:
            raise
        raise UserMistake(f"{path} cannot be unpacked: {error}") from None
    copy.seek(0)
    return copy


def _converted(file: BinaryIO, encoding: str, path: Path, needed: int) -> BinaryIO:
    copy = _temporary()
    decoder = codecs.getincrementaldecoder(encoding)()
    try:
        with file:
            block = b" "
            while block and copy.tell() < needed:
                block = file.read(_BLOCK_BYTES)
                copy.write(decoder.decode(block, final=not block).encode())
    except UnicodeError as error:
        copy.close()
        raise UserMistake(f"{path} is not valid {encoding.upper()}: {error}") from None
    copy.seek(0)
    return copy


def _temporary() -> BinaryIO:
    return cast(BinaryIO, SpooledTemporaryFile(max_size=MEMORY_MAX))


def read_bytes(path: Path, bytes_max: int) -> bytes:
    """Return the content of a small file. Raise OSError, and UserMistake if it is longer."""
    with open_decoded(path, bytes_max + 1) as file:
        content = file.read(bytes_max + 1)
    if len(content) > bytes_max:
        raise UserMistake(f"{path} is longer than the limit of {bytes_max:,} bytes")
    return content


def read_text(path: Path) -> str:
    """Return the text of a small file, without a byte order mark. Raise OSError and UserMistake."""
    with open_decoded(path) as file:
        content = file.read()
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = 1 + content.count(b"\n", 0, error.start)
        raise UserMistake(f"{path}: line {line} is not valid UTF-8: {error.reason}") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")
