"""`Explanation`: a file in the folder of a failed run, with what later work has found out about it.

Further runs add the stack traces at its crashes, shrinking adds the faults that the failure needs,
and nightly runs and bisection add the changes of code that may have caused it. The report of the
run shows all that.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.records.changes import CodeChanges, Hunk

EXPLANATION_FILE: Final = "explanation.json"
_LINES_BEFORE, _LINES_AFTER, _LINE_MAX = 9, 4, 160


class Excerpt(msgspec.Struct, frozen=True):
    """Lines of a source file as they were in a run, from number `first` on, around `line`."""

    first: int
    line: int
    lines: tuple[str, ...]

    @classmethod
    def around(cls, line: int, lines: Sequence[str]) -> Excerpt | None:
        """Return the part of a file's `lines` that leads up to `line`; None if it has no such."""
        first = max(1, line - _LINES_BEFORE)
        shown = tuple(text.rstrip()[:_LINE_MAX] for text in lines[first - 1 : line + _LINES_AFTER])
        return cls(first, line, shown) if 0 < line <= len(lines) else None


class StackFrame(msgspec.Struct, frozen=True, kw_only=True):
    """One call of a stack. `is_own` if it is in the user's program, and not in a library."""

    function: str
    file: str = ""
    line: int = 0
    source: str = ""
    is_own: bool = False
    excerpt: Excerpt | None = None

    @property
    def words(self) -> str:
        """The call as a story shows it."""
        file = "/".join(self.file.split("/")[-2:])  # a whole path would push the line out of sight
        file = self.file.partition("-packages/")[2] or file
        location = f"{file}:{self.line}" if self.line else file
        text = f"in {self.function} ({location})" if location else f"in {self.function}"
        return f"{text}: {self.source.strip()}" if self.source else text


class CrashStack(msgspec.Struct, frozen=True, kw_only=True):
    """Where a node stood when it was crashed, innermost first; or why that is not known."""

    node: str
    time_ns: int
    frames: tuple[StackFrame, ...] = ()
    why_missing: str = ""


class CodePlaces(msgspec.Struct, frozen=True, kw_only=True):
    """Where the nodes of the reference cluster took the steps that a trace tells of."""

    stacks: tuple[tuple[StackFrame, ...], ...] = ()
    """Each is innermost first. An empty one is for events that no node caused."""
    of_events: tuple[int, ...] = ()
    """For each event of the trace, the number of its stack."""
    excerpts: dict[str, Excerpt | None] = {}
    """By `StackFrame.words`, since many stacks share a frame."""


class Explanation(msgspec.Struct, frozen=True, kw_only=True):
    """The content of `EXPLANATION_FILE` in the folder of a run."""

    stacks: tuple[CrashStack, ...] = ()
    """Each has the node and the time of a `Stopped` in the trace."""
    places: CodePlaces = CodePlaces()
    needed_faults: tuple[str, ...] = ()
    """As text, the faults without which shrinking has not seen the main cause of this run."""
    changes: CodeChanges | None = None
    """If a night has found a new cause with it: what has changed since the night without."""
    guilty_hunks: dict[str, list[Hunk]] = {}
    """By signature, those that a bisection has found."""
    edited_commit: str = ""
    """If a night has run uncommitted edits: the commit that it has made of these files."""


def read_explanation(run: Path) -> Explanation:
    """Return the explanation of a run, which is empty if no later run has added one."""
    try:
        return msgspec.json.decode((run / EXPLANATION_FILE).read_bytes(), type=Explanation)
    except (OSError, msgspec.DecodeError):  # a report can do without it
        return Explanation()


def add_to_explanation(run: Path, **fields: object) -> None:
    """Replace these fields in the explanation of a run. An empty one needs no file."""
    before = read_explanation(run)
    after = msgspec.structs.replace(before, **fields)
    if after != before:
        write_atomically(run / EXPLANATION_FILE, msgspec.json.encode(after))
