"""Turns the recorded stack of a file operation into files and lines of source, for reports. It uses
``addr2line`` for compiled code.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterable
from contextlib import suppress
from struct import error as StructError  # noqa: N812 - it is a class
from struct import unpack_from
from typing import NamedTuple

from reprise.cluster.frames import GO_LIBRARY
from reprise.cluster.python_path import IMPORT_FOLDER, ROOT
from reprise.cluster.worlds.disks.recorded_operations import CallStack
from reprise.cluster.worlds.disks.recording.native_stacks import unwinder

_RUNTIME = re.compile(
    r"/(ld-|lib(c|pthread|stdc\+\+|c\+\+|gcc_s)[.-]|(lib)?python(\d|$)|lib-dynload/)"
    r"[^/]*$"
)
"""Program files that only pass a call on."""
_LIBRARY_SOURCE = re.compile(
    r"^/rustc/|^library/(std|core|alloc)/|^/usr/include/|/sysdeps/|^<"
    r"|/lib(64)?/python[\d.]+t?/(?!site-packages|dist-packages)"
)
"""Sources of standard libraries."""
_GO_LIBRARY = re.compile(rf"{GO_LIBRARY}|(vendor/)?golang\.org/x/(sys|net|crypto)/|mime[./]")
_GO_NOTE = b"\4\0\0\0Go\0\0"
"""Go's linker puts the id of the build into the first page of a program."""
_OUR_FILES = (f"{ROOT}/commands/", f"{ROOT}/cluster/", f"{IMPORT_FOLDER}/reprise/")
_PYTHON_LINE = re.compile(r'File "(.*)", line (\d+) in (.*)')
_SYMBOL = re.compile(r"^([0-9a-f]+) ([0-9a-f]+) [TtWw] ([^@\n]+)", re.MULTILINE)
_LINES_MAX = 16
_TIMEOUT_S = 60

CodeAddress = tuple[str, int]


class SourceLine(NamedTuple):
    """One call of a stack."""

    file: str
    number: int
    function: str


class SourceLines:
    """Looks up each address once. The first lookup takes in all `expected` stacks."""

    def __init__(self, expected: Iterable[CallStack] = ()) -> None:
        self._expected = iter(expected)
        self._known: dict[CodeAddress, list[str]] = {}

    def load(self, stacks: Iterable[CallStack]) -> None:
        """Look up the addresses of all these stacks at once, which is faster."""
        missing: dict[str, dict[int, None]] = {}
        for file, position in (address for stack in stacks for address in stack.native):
            if (file, position) not in self._known and not is_runtime(file):
                missing.setdefault(file, {})[position] = None
        for file, positions in missing.items():
            found = lines_at(file, [*positions])
            for position in positions:
                self._known[file, position] = [
                    _line(*location) for location in found.get(position, ())
                ]

    def of(self, stack: CallStack) -> list[str]:
        """Return lines such as ``store.py:88 in commit``, the innermost first.

        Standard libraries are left out, and so is code without debug information.
        """
        self.load([stack, *self._expected])
        lines = [line for address in stack.native for line in self._known.get(address, ())]
        for file, number, function in _PYTHON_LINE.findall(stack.traceback):
            if file.startswith(_OUR_FILES):
                break  # it has called the user's function
            line = SourceLine(file, int(number), function)
            if not is_standard(line):
                lines.append(_line(*line))
        return lines[:_LINES_MAX]


def missing_tools() -> str:
    """Return what to install so that compiled programs get source lines, or ``""``."""
    tools = {"libdw1": unwinder(), "binutils": shutil.which("addr2line")}
    return " and ".join(package for package, found in tools.items() if found is None)


def is_runtime(file: str) -> bool:
    """Return whether a program file only passes calls on, like the C library."""
    return bool(_RUNTIME.search(file))


def is_standard(line: SourceLine) -> bool:
    """Return whether a line is in the sources of a standard library."""
    return bool(_LIBRARY_SOURCE.search(line.file)) and line.file != "<string>"


def symbols_at(file: str, positions: list[int]) -> dict[int, str]:
    """Return the functions at those positions in a program file that lie within a symbol.

    addr2line would give a function without a symbol the name of the one before it.
    """
    found: dict[int, str] = {}
    with suppress(OSError, StructError, subprocess.SubprocessError):
        addresses = {position: _address(file, position) for position in positions}
        for table in (["--dynamic"], []) if positions else ():
            command = ["nm", "--print-size", "--demangle", *table, file]
            done = subprocess.run(command, capture_output=True, check=False, timeout=_TIMEOUT_S)
            for start, size, name in _SYMBOL.findall(done.stdout.decode(errors="replace")):
                span = range(int(start, 16), int(start, 16) + int(size, 16))
                found |= {
                    position: _short_name(name)
                    for position in positions
                    if addresses[position] in span
                }
    return found


def lines_at(file: str, positions: list[int]) -> dict[int, list[SourceLine]]:
    """Return the lines at positions in a program file; several where calls were inlined.

    Standard libraries are left out.
    """
    found: dict[int, list[SourceLine]] = {}
    with suppress(OSError, StructError, subprocess.SubprocessError):
        by_address = {_address(file, position): position for position in positions}
        # Twice: at first addr2line gives an inlined function of Go the name of its caller.
        command = [
            _reader_of(file),
            "-a",
            "-f",
            "-i",
            "-C",
            "-e",
            file,
            *2 * [*map(hex, by_address)],
        ]
        done = subprocess.run(command, capture_output=True, check=True, timeout=_TIMEOUT_S)
        for block in f"\n{done.stdout.decode(errors='replace')}".split("\n0x")[1:]:
            address, *rows = block.splitlines()
            lines = found[by_address[int(address, 16)]] = []
            for function, where in zip(rows[::2], rows[1::2], strict=False):
                source, _, number = where.partition(" (")[0].rpartition(":")
                is_library = _LIBRARY_SOURCE.search(source) or (
                    source.endswith((".go", ".s")) and _GO_LIBRARY.match(function)
                )
                if number.isdecimal() and int(number) and not is_library:
                    lines.append(SourceLine(source, int(number), _short_name(function)))
    return found


def _reader_of(file: str) -> str:
    """GNU's addr2line finds no lines in the DWARF 5 that Go writes since 1.25."""
    with open(file, "rb") as opened:
        is_go = _GO_NOTE in opened.read(4096)
    return (is_go and shutil.which("llvm-addr2line")) or "addr2line"


def _address(file: str, position: int) -> int:
    """Return the address that the linker gave to a position in an ELF file."""
    with open(file, "rb") as opened:
        table_at, size, count = unpack_from("32xQ14xHH", opened.read(64))
        table = os.pread(opened.fileno(), size * count, table_at)
    for row in range(count):
        kind, offset, address, length = unpack_from("I4xQQ8xQ", table, row * size)
        if kind == 1 and offset <= position < offset + length:  # PT_LOAD
            return int(position - offset + address)
    return 0


def _short_name(function: str) -> str:
    """Return the name without types, arguments and modules."""
    plain = re.sub(r"\.\(\*?(\w+)\)", r".\1", re.sub(r"\[.*\]", "", function))  # a method of Go
    while (shorter := re.sub(r"<[^<>]*>|\([^()]*\)|::\{[^:]*\}", "", plain)) != plain:
        plain = shorter
    return re.split(r"::|/", plain.removesuffix(" const"))[-1].strip() or function


def _line(source: str, number: int, function: str) -> str:
    return f"{os.path.basename(source)}:{number} in {function}"
