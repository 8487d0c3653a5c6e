"""The changes of source code that may have brought a new bug, as commits and hunks for the report.
Pure.

They lie between the last nightly run without the bug and the first one with it. Where it is known
which lines the failing run has executed, the hunks mark these. A *guilty* hunk is one that a
bisection has found.
"""

from __future__ import annotations

import ast
import warnings
from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

_CONTEXT: Final = 3
_LINES_MAX: Final = 60


class ChangedFiles(msgspec.Struct, frozen=True):
    """One commit; without an `id`, what was not committed."""

    id: str
    subject: str
    files: tuple[str, ...]


class ChangedLine(msgspec.Struct, frozen=True):
    """One line of a hunk. `number` is that in the new file, and 0 for a line that was removed."""

    sign: Literal["+", "-", " "]
    number: int
    text: str
    is_executed: bool = False


class Hunk(msgspec.Struct, frozen=True, kw_only=True):
    """Changed lines that lie together. Outside a `function` they run before any run begins."""

    file: str
    function: str
    commit: str
    lines: tuple[ChangedLine, ...]
    more_lines: int
    is_executed: bool
    first: int = 0
    count: int = 0
    """Of a guilty hunk: its lines in `commit`. If it has only removed some, `first` is the line
    after them. Both are 0 if it is the whole file.
    """

    @property
    def place(self) -> str:
        """The file, and the first line if that is known."""
        return f"{self.file}:{self.first}" if self.first else self.file


class CodeChanges(msgspec.Struct, frozen=True, kw_only=True):
    """The `commits` after the commit `since`, newest first. Only a run whose executed lines are
    known has `hunks`. `remark` says what is left out.
    """

    since: str
    commits: tuple[ChangedFiles, ...] = ()
    hunks: tuple[Hunk, ...] = ()
    remark: str = ""


def hunks_of(
    file: str, old: str, new: str, executed: Collection[int], commits: Sequence[str]
) -> Iterator[Hunk]:
    """Yield the changes of a Python file. `commits` has the last commit of each new line."""
    before, after = old.split("\n"), new.split("\n")
    functions, code = _functions_by_line(new), _code(after)
    for group in SequenceMatcher(None, before, after).get_grouped_opcodes(_CONTEXT):
        lines: list[ChangedLine] = []
        added: list[int] = []
        beside_removed: list[int] = []
        for kind, old_first, old_end, first, end in group:
            numbers = range(first + 1, end + 1)
            if kind == "equal":
                lines += [ChangedLine(" ", number, after[number - 1]) for number in numbers]
                continue
            lines += [ChangedLine("-", 0, text) for text in before[old_first:old_end]]
            lines += [
                ChangedLine("+", number, after[number - 1], number in executed)
                for number in numbers
            ]
            added += numbers
            # A line that is gone cannot run, but the run may have come to where it was.
            if len(_code(before[old_first:old_end])) > len(_code(after[first:end])):
                earlier, later = bisect_right(code, first), bisect_right(code, end)
                beside_removed += [*code[:earlier][-1:], *code[later:][:1]]
        positions = [*added, *beside_removed]
        reached = [number for number in positions if number in executed]
        blamed = (commits[number - 1][:7] for number in added if number <= len(commits))
        yield Hunk(
            file=file,
            function=", ".join(
                dict.fromkeys(filter(None, map(functions.get, reached or positions)))
            ),
            commit=", ".join(commit for commit in dict.fromkeys(blamed) if commit.strip("0")),
            lines=tuple(lines[:_LINES_MAX]),
            more_lines=len(lines[_LINES_MAX:]),
            is_executed=bool(reached),
        )


def hunk_between(
    file: str, commit: str, old: tuple[Sequence[str], range], new: tuple[Sequence[str], range]
) -> Hunk:
    """Return the hunk of `commit` in which a range of lines has replaced another."""
    (before, removed), (after, added) = old, new

    def numbered(sign: Literal["+", " "], start: int, stop: int) -> list[ChangedLine]:
        positions = range(max(0, start), min(len(after), stop))
        return [ChangedLine(sign, position + 1, after[position]) for position in positions]

    lines = [
        *numbered(" ", added.start - _CONTEXT, added.start),
        *(ChangedLine("-", 0, before[position]) for position in removed),
        *numbered("+", added.start, added.stop),
        *numbered(" ", added.stop, added.stop + _CONTEXT),
    ]
    # Indentation that all lines share would push them out of a narrow window.
    margin = min(
        (len(line.text) - len(line.text.lstrip()) for line in lines if line.text), default=0
    )
    lines = [replace(line, text=line.text[margin:]) for line in lines]
    functions = _functions_by_line("\n".join(after)) if file.endswith(".py") else {}
    numbers = [position + 1 for position in added] or [added.start]
    return Hunk(
        file=file,
        function=", ".join(dict.fromkeys(filter(None, map(functions.get, numbers)))),
        commit=commit,
        lines=tuple(lines[:_LINES_MAX]),
        more_lines=len(lines[_LINES_MAX:]),
        is_executed=False,
        first=added.start + 1 if lines else 0,
        count=len(added),
    )


def lines_today(hunk: Hunk, then: str, today: str) -> set[int]:
    """Return the lines of today's file that stand for a guilty hunk of the file as it was `then`.

    A line that is gone cannot run, so the code beside it stands for it.
    """
    before, after = then.split("\n"), today.split("\n")
    code = _code(before)
    wanted = {*range(hunk.first, hunk.first + hunk.count)}.intersection(code)
    if not wanted:
        position = bisect_right(code, hunk.first - 1)
        wanted = {*code[max(0, position - 1) : position + 1]} if hunk.first else {*code}
    found: set[int] = set()
    for kind, old_first, old_end, first, end in SequenceMatcher(None, before, after).get_opcodes():
        own = wanted.intersection(range(old_first + 1, old_end + 1))
        if kind == "equal" or old_end - old_first == end - first:
            found |= {number - old_first + first for number in own}
        elif own:
            found |= {*range(first + 1, end + 1)}
    return found


def _code(lines: Sequence[str]) -> list[int]:
    """Return the numbers of the lines that are neither blank nor comments."""
    return [number for number, line in enumerate(lines, 1) if line.strip()[:1] not in ("", "#")]


def _functions_by_line(source: str) -> dict[int, str]:
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(source)
    except (SyntaxError, ValueError, RecursionError):  # then no run has imported it
        return {}
    return {
        number: node.name
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        for number in range(node.lineno, (node.end_lineno or 0) + 1)
    }
