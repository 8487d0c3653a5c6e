"""Read a large file with the compiled `scanner` where that is possible.

A format provides the shape of its lines, a reader for a single line, and a function that decodes
values. If the file does not fit, `scan_events` raises `NotScannable` and the format's ordinary
reader starts again, so that only that reader reports errors. The compiler is imported only when a
file is scanned.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from reprise.harness.formats.line_shape import (
    LineShape,
    NotScannable,
)
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.columns import Events, without_collector
from reprise.harness.history.operation import Operation

__all__ = [
    "LineShape",
    "NotScannable",
    "scan_events",
    "scanning_pays",
]

_EMPTY_MAX = 10_000
"""Lines without an operation, each of which stops the scanner."""

_BLOCK_BYTES_MAX = 1 << 23
"""The scanner reserves a multiple of a block, which is as long as its longest line."""


def scanning_pays(source: HistorySource, bytes_min: int) -> bool:
    """Return whether numba can be had and the file is large enough to justify importing it."""
    from reprise.harness.checkers.linearizable.compiled import is_usable  # noqa: PLC0415 - as below

    return source.size() >= bytes_min and is_usable()


def scan_events(
    source: HistorySource,
    nil: bytes,
    shape_of: Callable[[bytes], LineShape],
    read_line: Callable[[bytes], Operation | None],
    originals: Callable[[bytes], list[Any]],
) -> Events:
    """Return the events of `source`. Raise NotScannable.

    `nil` is the text of a missing value. `shape_of` derives the shape from the first line.
    `read_line` reads a line that the scanner does not understand, and returns None for an empty
    one. `originals` decodes values, one per line.
    """
    from reprise.harness.checkers.linearizable.compiled import compile_now  # noqa: PLC0415 - most files are small
    from reprise.harness.formats.scanner import Scanner  # noqa: PLC0415 - most files are small

    scanner, empty = None, 0
    with without_collector():
        for block in source.blocks():
            if len(block) > _BLOCK_BYTES_MAX or not (block.isascii() or _is_utf8(block)):
                raise NotScannable
            if scanner is None and not compile_now():
                raise NotScannable
            position = 0
            while position < len(block):
                if scanner is not None:
                    position = scanner.scan(block, position)
                    if position == len(block):
                        break
                end = block.find(b"\n", position) + 1 or len(block)
                line = block[position:end]
                operation = read_line(line)
                position = end
                empty += operation is None
                if empty > _EMPTY_MAX:
                    raise NotScannable
                if operation is not None:
                    scanner = scanner or Scanner(shape_of(line), nil)
                    scanner.add(operation)
        if scanner is None:
            raise NotScannable
        return scanner.events(originals(scanner.texts()))


def _is_utf8(block: bytes) -> bool:
    try:
        block.decode()
    except UnicodeDecodeError:
        return False
    return True
