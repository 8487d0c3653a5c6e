"""For ``replay --debug`` after a bisection: watch a simulated run of the reference cluster, and
report each time that a node begins to execute the lines that the bisection has blamed (the *guilty
hunks*).
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from types import FrameType
from typing import Any

from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot
from reprise.commands.campaign.project.commits import text_at
from reprise.commands.campaign.reference.step_watch import NODE_CODE
from reprise.harness.records.changes import Hunk, lines_today

WatchedLines = Mapping[str, set[int]]
"""By the path of a file."""


def lines_of_hunks(hunks: Sequence[Hunk]) -> WatchedLines:
    """Return today's lines of `hunks`, as far as the checkout has them."""
    lines: dict[str, set[int]] = {}
    for hunk in hunks:
        name = hunk.file.partition("cluster/reference/")[2]  # a repository may hold more than us
        file = NODE_CODE / name
        if file.is_file() and (then := text_at(NODE_CODE, name, hunk.commit)):
            today = file.read_text(encoding="utf-8", errors="replace")
            lines.setdefault(str(file), set()).update(lines_today(hunk, then, today))
    return lines


@contextmanager
def watching_lines(lines: WatchedLines, on_visit: Callable[[str], None]) -> Iterator[None]:
    """Call `on_visit` with the node, before the first of `lines` in each call of a function."""

    def in_call(frame: FrameType, event: str, _argument: object) -> None:
        if event == "line" and frame.f_lineno in lines[frame.f_code.co_filename]:
            frame.f_trace = None
            if node := _node_of(frame):
                on_visit(node)

    def at_call(frame: FrameType, _event: str, _argument: object) -> Any:
        return in_call if frame.f_code.co_filename in lines else None

    before = sys.gettrace()
    if lines:
        sys.settrace(at_call)
    try:
        yield
    finally:
        sys.settrace(before)


def _node_of(frame: FrameType) -> str:
    """A node does not know its name everywhere, but the simulator that has called it does."""
    for caller, _ in traceback.walk_stack(frame):
        for value in caller.f_locals.values():
            if type(value) is SimSlot:
                return value.name
    return ""
