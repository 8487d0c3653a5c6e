"""Take the stack of a simulated program at each crash that a fault aims at one of its system calls,
while the thread still stands there. Reports show it as the code at which the node crashed. Both
Python and native stacks are read.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.ledger import legible
from reprise.cluster.masking.mask import Mask, Secrets
from reprise.cluster.masking.written import with_stand_ins
from reprise.cluster.node_names import service_of
from reprise.cluster.worlds.disks.recording.source_lines import (
    SourceLine,
    is_runtime,
    is_standard,
    lines_at,
    missing_tools,
    symbols_at,
)
from reprise.cluster.worlds.hosts.simulator.armed_calls import ArmedCall
from reprise.cluster.worlds.look import NativeStack
from reprise.commands.campaign.systems.python_stacks import NoStack, python_threads, runs_python
from reprise.harness.records.explanation import CrashStack, Excerpt, StackFrame

STACKS_MAX: Final = 200
FRAMES_MAX: Final = 32
_TEXT_MAX: Final = 240
_OF_OTHERS: Final = re.compile(
    r"/(site-packages|dist-packages|\.?cargo/(registry|git)|pkg/mod|vendor|third_party)/"
)


class StackTaker:
    """Collects the `stacks` of one simulation."""

    def __init__(self) -> None:
        self.stacks: list[CrashStack] = []
        self._known: dict[object, list[SourceLine]] = {}
        """Native stacks that were looked up, which takes long in a large program."""

    def take(self, call: ArmedCall) -> None:
        """Add the stack of `call`, or why there is none. That never fails the run."""
        lines: list[SourceLine] = []
        try:
            lines = self._lines(call)
            why = "" if any(line.number for line in lines) else why_no_lines(call.pid)
        except NoStack as reason:
            why = str(reason)
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            why = f"the process could not be read ({error}); try replay --debug"
        frames, why = frames_of(lines, call.pid, call.secrets), masked_text(why, call.secrets)
        self.stacks.append(
            CrashStack(node=call.node, time_ns=call.time_ns, frames=frames, why_missing=why)
        )

    def _lines(self, call: ArmedCall) -> list[SourceLine]:
        if len(self.stacks) >= STACKS_MAX:
            raise NoStack(f"only the first {STACKS_MAX} crashes get a stack; shrink the run")
        threads = python_threads(call.pid, call.supervisor) if runs_python(call.pid) else {}
        if lines := threads.get(call.pthread):
            return lines
        if tools := missing_tools():
            raise NoStack(f"install {tools}, and replay the run")
        key = (service_of(call.node), call.native)
        if key not in self._known:
            self._known[key] = native_stack(call.pid, call.native)
        return self._known[key]


def masked_text(text: str, secrets: Secrets) -> str:
    """Return what a stack may store of `text`."""
    return _shown(secrets.mask(), text)


def frames_of(lines: Sequence[SourceLine], pid: int, secrets: Secrets) -> tuple[StackFrame, ...]:
    """Return the stack of a thread of the process `pid` as it is stored."""
    mask = secrets.mask()
    return tuple(_frame(line, pid, mask) for line in most_telling(lines))


def _shown(mask: Mask, text: str) -> str:
    return legible(mask.text(text))[:_TEXT_MAX]


def most_telling(lines: Sequence[SourceLine]) -> list[SourceLine]:
    """Return a stack of bounded length, in its order. Libraries give way to the user's calls."""
    ranked = sorted(range(len(lines)), key=lambda at: not _is_own(lines[at]))
    kept = [lines[at] for at in sorted(ranked[:FRAMES_MAX])]
    if left_out := len(lines) - len(kept):
        kept.append(SourceLine("", 0, f"({left_out} more left out)"))
    return kept


def native_stack(pid: int, native: NativeStack) -> list[SourceLine]:
    """Return its lines. Code without debug information gets the name of its symbol, if any."""
    found: dict[tuple[str, int], list[SourceLine]] = {}
    for file in {file for file, _ in native if not is_runtime(file)}:
        path = f"/proc/{pid}/root{file}"
        positions = [position for other, position in native if other == file]
        lines = lines_at(path, positions)
        symbols = symbols_at(path, [position for position in positions if not lines.get(position)])
        lines |= {position: [SourceLine(file, 0, name)] for position, name in symbols.items()}
        found |= {(file, position): calls for position, calls in lines.items()}
    return [line for address in native for line in found.get(address, ())]


def why_no_lines(pid: int) -> str:
    """Return why the native stack of a process has no lines."""
    program = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
    return (
        f"{program} has no debug information; "
        "lines need Python, or a compiled program that is built with -g and not stripped"
        + ("" if shutil.which("llvm-addr2line") else "; Go 1.25 and later need the package llvm")
    )


def _is_own(line: SourceLine) -> bool:
    return bool(line.number) and not is_standard(line) and not _OF_OTHERS.search(line.file)


def _frame(line: SourceLine, pid: int, mask: Mask) -> StackFrame:
    source = with_stand_ins(_source(line, pid), line.file) if _is_own(line) else ""
    lines, masked = source.split("\n"), mask.text(source).split("\n")
    # A secret of several lines would shift the numbers, and a part of it could not be masked.
    has_excerpt = source and len(masked) == len(lines)
    return StackFrame(
        function=_shown(mask, line.function),
        file=_shown(mask, line.file),
        line=line.number,
        source=_shown(mask, "".join(lines[line.number - 1 : line.number]).strip()),
        is_own=_is_own(line),
        excerpt=Excerpt.around(line.number, masked) if has_excerpt else None,
    )


def _source(line: SourceLine, pid: int) -> str:
    """Return the text of the file with a line, if the process can see it."""
    path = Path(f"/proc/{pid}/{'root' if line.file.startswith('/') else 'cwd'}/{line.file}")
    with suppress(OSError, ValueError):
        if path.is_file():
            return path.read_text(encoding="utf-8", errors="replace")
    return ""
