"""Fit the output about a failed run into one screen of a terminal: 25 lines of 100 characters, with
short paths. The output comes in `Block`s, of which the least needed are left out first.

What is meant to be copied is never wrapped or left out.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from enum import IntEnum
from pathlib import Path
from typing import Final, NamedTuple

from reprise.commands.cli.wrapping import WIDTH, wrapped

FAILURE_LINES: Final = 25
_LABEL: Final = re.compile(r" +\S.*?\S {3,}| {6,}|\s*(?:[a-z]+: +|[!✓✗?–] )?")
_LABEL_MAX: Final = 56
_TO_A_RUN: Final = r"\w[^\s']*/\d{8}T\d{6}"
_REPORT: Final = ("  report:", "  index:")
_is_read_elsewhere: list[bool] = []


class Verbatim(str):
    """A line with a command, a path or a signature."""

    __slots__ = ()


class Need(IntEnum):
    """How much the reader of a failure needs some lines. The least needed are left out first."""

    SETTING = 0
    CONTEXT = 1
    DETAIL = 2
    EVIDENCE = 3
    ALWAYS = 4


class Block(NamedTuple):
    """Lines that are shown or left out together."""

    need: Need
    lines: Sequence[str]


def fitted(blocks: Iterable[Block], most: int = FAILURE_LINES, more: str = "") -> list[str]:
    """Return the lines of `blocks` in their order. If some must be left out, a line
    says that the report has them, and what else does: `more`.
    """
    narrow = [Block(need, narrowed(lines)) for need, lines in blocks if lines]
    total = sum(len(block.lines) for block in narrow)
    if total <= most:
        return [line for block in narrow for line in block.lines]
    free, kept = most - 1, set()
    for index, block in sorted(enumerate(narrow), key=lambda pair: -pair[1].need):
        if block.need == Need.ALWAYS or len(block.lines) <= free:
            free -= len(block.lines)
            kept.add(index)
    lines = [line for index in sorted(kept) for line in narrow[index].lines]
    if len(lines) < total:
        note = f"  not shown: {total - len(lines)} of {total} lines; see the report{more}"
        lines.insert(len(lines) - lines[-1].startswith(_REPORT), note)
    return lines


def narrowed(lines: Iterable[str]) -> list[str]:
    """Return `lines` with short paths. Long ones go on below their text."""
    narrow: list[str] = []
    for line in lines:
        near = from_here(line)
        if isinstance(line, Verbatim):
            narrow.append(Verbatim(near))
        elif len(near) <= WIDTH:
            narrow.append(near)
        else:
            label = _label_of(near)
            narrow += wrapped(label, near.removeprefix(label))
    return narrow


def keep_whole_paths() -> None:
    """Declare that the reader is in another folder: a test may have changed the current one."""
    _is_read_elsewhere.append(True)


def from_here(line: str) -> str:
    """Return `line` with relative paths for the runs that lie below the current folder.

    Other paths stay: they may be the words of a node, or name a program.
    """
    if _is_read_elsewhere:
        return line
    with suppress(OSError):  # that folder may be gone
        here = re.escape(str(Path.cwd()).rstrip("/"))
        below = re.compile(rf"(?<![^\s'=]){here}/(?={_TO_A_RUN})")
        return below.sub("", line) if here else line
    return line


def _label_of(line: str) -> str:
    label = _LABEL.match(line)
    return label[0] if label and label.end() <= _LABEL_MAX else line[: -len(line.lstrip())]
