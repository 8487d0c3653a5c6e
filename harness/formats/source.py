"""A history file that is being read, by line or by block, with the current line for error messages.

A reader gets a `HistorySource` and yields operations while it reads. `HistorySource.line` is the
line on which the last yielded operation begins.
"""

import io
from codecs import BOM_UTF8
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

import msgspec

from reprise.harness.history.journal import HistoryDamaged

UNREADABLE = (msgspec.MsgspecError, RecursionError)
"""Errors of a JSON decoder: invalid JSON, or lists nested without end."""

HEAD_BYTES = 1 << 16
"""Number of bytes read to detect a format."""

BLOCK_BYTES = 1 << 20
"""Size of a block."""

LINE_BYTES_MAX = 1 << 28
"""Maximum length of a line. A whole history may be a single line."""

JSON_VALUES_MAX = 10_000_000
"""Maximum number of commas and opening brackets in one operation in JSON."""

TOO_DEEP = "values are nested too deeply (the limit is 200 levels)"
"""Deeper values are read as long as Python's stack lasts."""


def reason_of(error: Exception) -> str:
    """Return the message of a JSON decoder's error."""
    return TOO_DEEP if isinstance(error, RecursionError) else str(error)


class HistorySource:
    """An open history file.

    `torn` is an incomplete last line that was dropped. `notes` are sentences on how the file was
    interpreted, which are printed with the verdict. `unit` is what `line` counts.
    """

    def __init__(self, file: BinaryIO, path: Path, unit: str = "line") -> None:
        self.path = path
        self.unit = unit
        self.line = 0
        self.torn = ""
        self.notes: list[str] = []
        self.unended = False
        """Whether the last line has no newline."""
        self.goes_on = False
        """Whether processes that invoke again after ``info`` were renumbered (see
        `reused_processes`).
        """
        self._file = file

    def damage(self, what: str) -> HistoryDamaged:
        """Return the error for the current line."""
        return HistoryDamaged(f"{self.path}: {self.unit} {self.line} {what}")

    def lines(self, *, strict: bool = True) -> Iterator[str]:
        """Yield the lines without their newlines; blank ones may be left out. Raise HistoryDamaged
        if one is not UTF-8; unless `strict`, such bytes become escapes.
        """
        for block in self.blocks():
            self.unended = not block.endswith((b"\n", b"\r"))
            if block.isspace():
                self.line += block.count(b"\n")
                continue
            for line in block.splitlines():
                self.line += 1
                yield self.text(line) if strict else line.decode(errors="backslashreplace")

    def text(self, content: bytes, lines_before: int = 0) -> str:
        """Decode `content`, which begins `lines_before` lines after the current one. Raise
        HistoryDamaged.
        """
        try:
            return content.decode()
        except UnicodeDecodeError as error:
            self.line += lines_before + content.count(b"\n", 0, error.start)
            raise self.damage(
                f"is not valid UTF-8: {error.reason}; save the file as UTF-8"
            ) from None

    def check_values(self, operation: bytes) -> None:
        """Raise HistoryDamaged if the JSON of one operation has more values than fit
        into memory.
        """
        if len(operation) > JSON_VALUES_MAX and sum(map(operation.count, b",[{")) > JSON_VALUES_MAX:
            raise self.damage(f"has more than {JSON_VALUES_MAX:,} values and brackets")

    def size(self) -> int:
        """Return the size of the file in bytes."""
        here = self._file.tell()
        size = self._file.seek(0, io.SEEK_END)
        self._file.seek(here)
        return size

    def head(self) -> str:
        """Return the beginning of the file, by which formats are told apart, and start again."""
        self.again()
        content = self._file.read(HEAD_BYTES)
        self.again()
        return content.decode(errors="replace").removeprefix("\ufeff")

    def again(self) -> None:
        self._file.seek(0)
        self.line = 0

    def note_unended(self) -> None:
        """Add a note if the last line has no newline, for formats in which a truncated line can
        still be read.
        """
        if self.unended:
            self.notes.append(
                f"the last line ({self.line}) has no newline; if the file was truncated, that "
                "line may be wrong"
            )

    def blocks(self) -> Iterator[bytes]:
        """Yield the content in blocks of whole lines, without a byte order mark. Raise
        HistoryDamaged.

        Lines may also end with carriage returns alone, as on old Macs.

        The last block may lack its newline.
        """
        rest = bytearray()
        if not self._file.tell() and self._file.read(len(BOM_UTF8)) != BOM_UTF8:
            self._file.seek(0)
        only_returns = None
        while block := self._file.read(BLOCK_BYTES):
            if only_returns is None:
                only_returns = b"\r" in block and b"\n" not in block and b"\0" not in block
            if only_returns:
                block = block.replace(b"\r", b"\n")
            whole, newline, after = block.rpartition(b"\n")
            rest += whole + newline if newline else block
            if len(rest) - len(whole) > LINE_BYTES_MAX:
                self.line += 1
                raise self.damage(f"is longer than the limit of {LINE_BYTES_MAX:,} bytes")
            if newline:
                lines, rest = bytes(rest), bytearray(after)
                yield lines
        if rest:
            yield bytes(rest)
