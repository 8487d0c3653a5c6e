"""`EpisodeState`: the state of the episode that the nemesis is executing.

An episode is a short script of faults and waits. Its state is the steps still to come, and a record
of what has happened: the steps as a replay can repeat them, timed notes and counts. That record
becomes the value of the episode's completion in the history, which checkers and reports read.
"""

import shlex
from collections import Counter, deque
from collections.abc import Sequence
from typing import Any, Final

from reprise.cluster.worlds.world import World
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.failed_steps import RunningStep

STUCK: Final = ("not_ready", "refused", "is_overdue")
"""The fields of an episode after which the system was not well."""


class EpisodeState:
    """The steps to come and the record so far; shared by all objects that execute steps."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.coming: deque[str] = deque()
        self.done: dict[str, Any] = {}
        """The fields that the completion of the episode adds."""
        self.step: RunningStep
        """The present step. Its failure must be reported to it."""

    def begin(self, steps: Sequence[str]) -> None:
        """Forget the last episode."""
        self.coming = deque(steps)
        self.done = {"steps": [], "seen": [], "counts": Counter(), "struck": {}}

    def saw(self, message: str, counted: str = "") -> None:
        """Note what has happened, and count it under the name `counted`."""
        self.done["seen"].append(f"{self._world.now_ns() / SECOND_NS:.2f} s: {message}")
        self.done["counts"].update(filter(None, [counted]))

    def failed_at(self, nodes: Sequence[str], message: str) -> None:
        """As `saw`, for what has kept the present step from working at all its `nodes`."""
        self.saw(message)
        self.step.failed_at(dict.fromkeys(nodes, message))

    def is_stuck(self) -> bool:
        """Return whether the system is not well although all faults were undone."""
        return any(map(self.done.get, STUCK))

    def take_back(self) -> str:
        """Take the present step off the record, which gets an exact one; return its role."""
        return shlex.split(self.done["steps"].pop())[1]

    def record(self, *words: str) -> None:
        """Add a step with which the episode is repeated."""
        self.done["steps"].append(shlex.join(words))
