"""Prepare the stacks that the report of a finding shows: where the program stood at each crash,
with the user's own frames first.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from reprise.cluster.trace import Event, Stopped
from reprise.harness.records.explanation import CrashStack, Excerpt, StackFrame

FRAMES_MAX: Final = 6
_LIBRARY_FRAMES: Final = 2
"""Shown after the user's own frames."""


class ShownStack(msgspec.Struct, frozen=True):
    """The frames that a page shows, as text; `remark` counts the rest, or says why it has none."""

    own: list[str]
    others: list[str]
    remark: str
    code: dict[str, Excerpt] = {}


def code_of(frames: Sequence[StackFrame]) -> dict[str, Excerpt]:
    """Return the source around those of `frames` that have it, by their words."""
    return {frame.words: frame.excerpt for frame in frames if frame.excerpt}


def crash_stacks(stacks: Sequence[CrashStack], trace: Sequence[Event]) -> dict[int, ShownStack]:
    """Return the stacks of crashes, by the ids of their events."""
    return {id(_crash_near(stack.node, stack.time_ns, trace)): _shown(stack) for stack in stacks}


def shown_stack(frames: Sequence[StackFrame]) -> ShownStack:
    """Return the stack of a step of the reference cluster, all of whose frames are its own."""
    first, *callers = (frame.words for frame in frames)
    return ShownStack([first], callers, "", code_of(frames))


def _crash_near(node: str, at_ns: int, trace: Sequence[Event]) -> Event | None:
    ends = [event for event in trace if isinstance(event, Stopped) and event.node == node]
    crashes = [end for end in ends if end.cause in ("kill", "power")]
    return min(crashes, key=lambda crash: abs(crash.at_ns - at_ns), default=None)


def _shown(stack: CrashStack) -> ShownStack:
    own = [frame.words for frame in stack.frames if frame.is_own][:FRAMES_MAX]
    others = [frame.words for frame in stack.frames if not frame.is_own]
    others = others[: _LIBRARY_FRAMES if own else FRAMES_MAX]
    more = len(stack.frames) - len(own) - len(others)
    if not stack.frames:
        return ShownStack([], [], f"no stack: {stack.why_missing}")
    remarks = [f"and {more:,} more in explanation.json" if more else "", stack.why_missing]
    return ShownStack(own, others, "; ".join(filter(None, remarks)), code_of(stack.frames))
