"""Finds a function or a variable that a program or a library exports. See elf(5)."""

from __future__ import annotations

import mmap
from struct import Struct
from typing import NamedTuple

_HEADER, _SECTION, _SYMBOL = Struct("40xQ12xH"), Struct("4xI8xQQQI20x"), Struct("I2xHQQ")
_DYNAMIC_SYMBOLS = 11


class Export(NamedTuple):
    """`address` is the one that the linker has given it, and `offset` its place in the file."""

    address: int
    offset: int
    size: int


def find_export(library: mmap.mmap, wanted: bytes) -> Export | None:
    """Return what `library` exports under this name, if anything."""
    start, count = _HEADER.unpack_from(library)
    sections = [*_SECTION.iter_unpack(library[start : start + count * _SECTION.size])]
    for kind, _, start, size, link in sections:
        symbols = library[start : start + size] if kind == _DYNAMIC_SYMBOLS else b""
        for name, section, value, length in _SYMBOL.iter_unpack(symbols):
            at = sections[link][2] + name
            if section and library[at : at + len(wanted) + 1] == wanted + b"\0":
                _, address, offset, *_ = sections[section]
                return Export(value, value - address + offset, length)
    return None
