"""Turns a recorded stack into lines of source, with ``addr2line`` for compiled code."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterable
from contextlib import suppress
from struct import error as StructError  # noqa: N812 - it is a class
from struct import unpack_from

from cluster.worlds.disks.recording.native_stacks import unwinder
from cluster.worlds.disks.recording.operations import Stack

_RUNTIME = re.compile(
    r"/(ld-|lib(c|pthread|stdc\+\+|c\+\+|gcc_s)[.-]|(lib)?python\d|lib-dynload/|reprise_child)"
    r"[^/]*$"
)
"""Program files that only pass a call on."""
_LIBRARY_SOURCE = re.compile(
    r"^/rustc/|^library/(std|core|alloc)/|^/usr/include/|/sysdeps/|^<"
    r"|/lib/python[\d.]+/(?!site-packages|dist-packages)"
)
"""Sources of standard libraries."""
_GO_LIBRARY = re.compile(
    r"(syscall|runtime|os|io|bufio|fmt|bytes|sync|encoding|compress|internal|golang\.org/x/sys)[./]"
)
_OURS = os.path.realpath(f"{__file__}/../../../../..")
_OUR_FILES = tuple(f"{_OURS}/{one}" for one in ("commands/", "cluster/", "reprise_"))
_PYTHON_LINE = re.compile(r'File "(.*)", line (\d+) in (.*)')
_LINES_MAX = 16
_TIMEOUT_S = 60

Address = tuple[str, int]


class SourceLines:
    """Looks up each address once. The first lookup takes in all `expected` stacks."""

    def __init__(self, expected: Iterable[Stack] = ()) -> None:
        self._expected = iter(expected)
        self._known: dict[Address, list[str]] = {}

    def load(self, stacks: Iterable[Stack]) -> None:
        """Look up the addresses of all these stacks at once, which is faster."""
        missing: dict[str, dict[int, None]] = {}
        for file, position in (one for stack in stacks for one in stack.native):
            if (file, position) not in self._known and not _RUNTIME.search(file):
                missing.setdefault(file, {})[position] = None
        for file, positions in missing.items():
            found = _look_up(file, [*positions])
            self._known |= {(file, one): found.get(one, []) for one in positions}

    def of(self, stack: Stack) -> list[str]:
        """Return lines such as ``store.py:88 in commit``, the innermost first.

        Standard libraries are left out, and so is code without debug information.
        """
        self.load([stack, *self._expected])
        lines = [line for address in stack.native for line in self._known.get(address, ())]
        for file, number, function in _PYTHON_LINE.findall(stack.traceback):
            if file.startswith(_OUR_FILES):
                break  # it has called the user's function
            if not _LIBRARY_SOURCE.search(file) or file == "<string>":
                lines.append(_line(file, number, function))
        return lines[:_LINES_MAX]


def missing_tools() -> str:
    """Return what to install so that compiled programs get source lines, or ``""``."""
    tools = {"libdw1": unwinder(), "binutils": shutil.which("addr2line")}
    return " and ".join(package for package, found in tools.items() if found is None)


def _look_up(file: str, positions: list[int]) -> dict[int, list[str]]:
    """Return the lines at positions in a program file; several where calls were inlined."""
    found: dict[int, list[str]] = {}
    with suppress(OSError, StructError, subprocess.SubprocessError):
        by_address = {_address(file, one): one for one in positions}
        # Twice: at first addr2line gives an inlined function of Go the name of its caller.
        words = ["addr2line", "-a", "-f", "-i", "-C", "-e", file, *2 * [*map(hex, by_address)]]
        done = subprocess.run(words, capture_output=True, check=True, timeout=_TIMEOUT_S)
        for block in f"\n{done.stdout.decode(errors='replace')}".split("\n0x")[1:]:
            address, *rows = block.splitlines()
            lines = found[by_address[int(address, 16)]] = []
            for function, where in zip(rows[::2], rows[1::2], strict=False):
                source, _, number = where.partition(" (")[0].rpartition(":")
                is_library = _LIBRARY_SOURCE.search(source) or (
                    source.endswith((".go", ".s")) and _GO_LIBRARY.match(function)
                )
                if number.isdecimal() and int(number) and not is_library:
                    lines.append(_line(source, number, _short_name(function)))
    return found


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


def _line(source: str, number: str, function: str) -> str:
    return f"{os.path.basename(source)}:{number} in {function}"
