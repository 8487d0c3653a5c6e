"""Report which *stage* the current run is in, such as the start of the nodes or the load. Progress
displays listen to that, and `StageTimes` adds up how long each stage took, for the message about a
run that was too slow.

A process carries out one run at a time, so listeners belong to the process.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from time import time
from typing import Final

import msgspec

from reprise.cluster.worlds import time_spent

START: Final = time_spent.FIRST_START
LOAD: Final = time_spent.LOAD
RECOVERY: Final = "recovery and last reads"
LAST_EPISODES: Final = f"the last episodes, {RECOVERY}"
"""In place of `RECOVERY` where episodes go on beyond the time limit."""
CHECKERS: Final = "the checkers"


class RunStage(msgspec.Struct, frozen=True):
    """A stage, a `note` on how far it has come, and when (`time.time`) that was. The first stage of
    a stored run has its `folder`.
    """

    name: str
    note: str
    at_s: float
    folder: str = ""


_listeners: list[Callable[[RunStage], None]] = []


def report_stage(name: str, note: str, folder: str = "") -> None:
    """Tell all listeners where the run is."""
    for listener in _listeners:
        listener(RunStage(name, note, time(), folder))


def report_simulated(load_ns: int, time_limit_s: float) -> None:
    """Report the stage of a simulated run whose load began `load_ns` ago."""
    load_s = load_ns / 1e9
    if load_s <= time_limit_s:
        report_stage(LOAD, f"{load_s:.1f} of {time_limit_s:g} simulated seconds")
    else:
        report_stage(RECOVERY, f"{load_s - time_limit_s:.1f} simulated seconds after the load")


@contextmanager
def listening(listener: Callable[[RunStage], None]) -> Iterator[None]:
    """Call `listener` at every report until the block ends; any thread may call it."""
    _listeners.append(listener)
    try:
        yield
    finally:
        _listeners.remove(listener)


class StageTimes:
    """Sums up how long each stage has lasted."""

    def __init__(self, stages: Sequence[RunStage] = ()) -> None:
        self._seconds: dict[str, float] = {}
        self._last: RunStage | None = None
        for stage in stages:
            self.add(stage)

    def add(self, stage: RunStage) -> None:
        """Note that the stage before has lasted until `stage`."""
        self._seconds, self._last = self.seconds(stage.at_s), stage

    def describe(self, now_s: float) -> str:
        """Return the seconds of the stages, and how far the last had come; ``""`` without any."""
        if self._last is None:
            return ""
        parts = [f"{seconds:.0f} s for {name}" for name, seconds in self.seconds(now_s).items()]
        return f"{', '.join(parts)}; it was at: {self._last.note}"

    def seconds(self, now_s: float) -> dict[str, float]:
        """Return how long each stage has lasted until `now_s`."""
        if self._last is None:
            return {}
        name = self._last.name
        return {**self._seconds, name: self._seconds.get(name, 0.0) + now_s - self._last.at_s}
