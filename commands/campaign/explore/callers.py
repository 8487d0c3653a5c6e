"""Choose the line of a stack that a report blames for a file operation: the innermost caller that
is no mere wrapper of I/O. ``reprise explore`` names the cause of a failed crash state by that line.
Pure.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable
from functools import cached_property

import msgspec

from reprise.cluster.worlds.disks.recorded_operations import SYNCS, CallStack, FileRecording

_IO_VERB = re.compile(
    r"[fpx]?(writev?|(data)?sync|flush|truncate|allocate|open)|resize|len|rename|remove|unlink"
    r"|create|mkdir|retry|copy|cp"
)
_IO_WORD = re.compile(
    r"at|all|to|and|set|do|try|full|fully|exact|raw|safe|robust|must|inner|impl|internal|vectored"
    r"|os|fs|io|sys|unix|posix|fd|file|dir|seek|buf|buffer|bytes|string|block|pages?|pending"
)
_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_CLOSURE = re.compile(r"(\.func\d+(\.\d+)*|-fm)$")


class _Function(msgspec.Struct):
    """What a function has done in a recording, at which of its lines, and from where."""

    kinds: set[str] = set()
    lines: set[str] = set()
    callers: set[str] = set()


class Callers:
    """The functions of a recording; `source_of` returns the lines of a stack."""

    def __init__(
        self, recording: FileRecording, source_of: Callable[[CallStack], list[str]]
    ) -> None:
        self._recording, self.source_of = recording, source_of

    def named(self, source: list[str]) -> int:
        """Return the index of the line that tells most. They begin with the innermost."""
        at = 0
        while at + 1 < len(source) and self._only_passes_on(source[at], source[at + 1]):
            at += 1
        return at

    def _only_passes_on(self, line: str, caller: str) -> bool:
        """A wrapper makes one kind of operation. It is named after that, or serves several lines
        of code that syncs by itself. The load, which prints, is not blamed for a library.
        """
        function = self._functions[function_of(line)]
        if len(function.kinds) > 1:
            return False
        if self._makes("output", caller):
            return _has_io_name(line) and line.partition(":")[0] == caller.partition(":")[0]
        is_shared = len(function.lines) == 1 and len(function.callers) > 1
        syncs_above = any(self._makes("sync", caller) for caller in function.callers)
        return _has_io_name(line) or (is_shared and syncs_above)

    def _makes(self, kind: str, line: str) -> bool:
        return kind in self._functions[function_of(line)].kinds

    @cached_property
    def _functions(self) -> dict[str, _Function]:
        found: dict[str, _Function] = defaultdict(_Function)
        # The first wins: a write with O_SYNC is recorded with a sync after it.
        kinds = {
            operation.stack: operation.kind for operation in reversed(self._recording.operations)
        }
        for stack, kind in kinds.items():
            source = self.source_of(self._recording.stacks[stack])
            for at, line in enumerate(source):
                function = found[function_of(line)]
                function.kinds.add("sync" if kind in SYNCS else kind)
                function.lines.add(line)
                function.callers.update(source[at + 1 : at + 2])
        return found


def function_of(line: str) -> str:
    """Return ``db.py in commit`` for ``db.py:31 in commit``."""
    return re.sub(r":\d+ in ", " in ", line, count=1)


def _has_io_name(line: str) -> bool:
    """Return whether a function has a name such as ``WriteAt``, which says nothing of its end."""
    name = _CLOSURE.sub("", line.rpartition(" in ")[2]).rpartition(".")[2]
    words = [word.lower() for word in _WORD.findall(name)]
    others = [word for word in words if not _IO_VERB.fullmatch(word)]
    return others != words and all(map(_IO_WORD.fullmatch, others))
