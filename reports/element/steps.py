"""`StoryStep`: one thing that a node did with the value of a finding, such as logging or sending
it. `Mentions` chooses the few that a report shows among very many.

A program that polls names a value a thousand times in the same words. So steps are grouped by their
words, and every group gets one step shown before any gets a second.
"""

import re
from collections import Counter
from typing import Final

import msgspec

from reprise.reports.element.crashes import ShownStack
from reprise.reports.wording import time_phrase

LOG: Final = "log"
MESSAGE: Final = "message"
WRITE: Final = "write"
STALL: Final = "stall"
STUCK: Final = "stuck"
DEAD_WAIT: Final = "dead-wait"
WAIT: Final = "wait"
"""The signs of lines that only the story of an element has."""

BEFORE_THE_END: Final = "before it ended,"
"""Begins a step that need not name the value: one of the last of a process that handled it."""

STEPS_MAX: Final = 24
_GROUPS_MAX: Final = 12
"""For each channel."""
_REPEATS: Final = 3
_WORD: Final = re.compile(r"(?<![\w-])[A-Za-z_]{3,}(?![\w-])")


class StoryStep(msgspec.Struct, eq=False):
    """What a node has done. `peer` has received it; `lost_ns` is when a power loss met it."""

    at_ns: int
    node: str
    sign: str
    text: str
    peer: str = ""
    lost_ns: int = -1
    stack: ShownStack | None = None


class _Group(msgspec.Struct):
    first: list[StoryStep] = []
    count: int = 0
    last_ns: int = 0


class Mentions:
    """Collects the steps that name a value, in bounded memory."""

    def __init__(self) -> None:
        self._channels: dict[tuple[str, str, str], dict[frozenset[str], _Group]] = {}
        self.counts: Counter[str] = Counter()
        """By sign."""
        self.last_ns: dict[str, int] = {}
        """The nodes that have handled the value, and when they last did."""

    def add(self, step: StoryStep) -> bool:
        """Count `step`, and return whether it may be shown."""
        self.counts[step.sign] += 1
        for node in filter(None, (step.node, step.peer)):
            self.last_ns[node] = max(step.at_ns, self.last_ns.get(node, 0))
        groups = self._channels.setdefault((step.node, step.sign, step.peer), {})
        words = frozenset(_WORD.findall(step.text))
        if words not in groups and len(groups) >= _GROUPS_MAX:
            return False
        group = groups.setdefault(words, _Group())
        group.count += 1
        group.last_ns = max(group.last_ns, step.at_ns)
        if group.count <= _REPEATS:
            group.first.append(step)
        return group.count <= _REPEATS

    def chosen(self) -> list[StoryStep]:
        """Return at most `STEPS_MAX` steps. The last one of a group tells of the rest."""
        ranked = [
            (index + 2 * repeat, step, group)
            for groups in self._channels.values()
            for index, group in enumerate(groups.values())
            for repeat, step in enumerate(group.first[: 1 if group.count > 2 * _REPEATS else None])
        ]
        best = sorted(ranked, key=lambda pair: (pair[0], pair[1].at_ns))[:STEPS_MAX]
        shown = Counter(id(group) for _, _, group in best)
        steps = []
        for _, step, group in best:
            text, count = step.text, shown[id(group)]
            if step is group.first[count - 1] and (more := group.count - count):
                text += f" (and {more:,} more like it, until {time_phrase(group.last_ns)})"
            steps.append(msgspec.structs.replace(step, text=text))
        return sorted(steps, key=lambda step: step.at_ns)
