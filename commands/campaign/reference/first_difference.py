"""Find the place in the code where two simulated runs of one seed begin to differ.

If the fingerprints differ, the run is carried out once more and *watched*: every random draw and
every trace event is a step with its place in the code, compared with the first run. The first step
that differs shows the defect: code there, or code that led there, depends on something that is not
on the tape, such as a clock, an address, the order of a set, or the remains of an earlier run. A
watched run costs several times a plain one, so only these runs are watched.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import FrameType
from typing import Final

import msgspec

from reprise.cluster.trace import Event
from reprise.cluster.worlds.tape import Stream, Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import Scenario

WATCHED_MAX: Final = 3
"""How often a run is watched: the first ones may by chance equal the run that it is
compared with.
"""


_ROOT: Final = Path(__file__).resolve().parents[3]


_PASSED_THROUGH: Final = (
    "cluster/worlds/tape.py",
    "cluster/worlds/reference/simulator/recorder.py",
    "commands/campaign/reference/first_difference.py",
)
"""Files that pass draws and events on; the caller of their code is the place that matters."""


class WatchedStep(msgspec.Struct, frozen=True):
    """One step of a watched run: a draw from `stream`, or an event of the trace (`stream` is
    empty).

    `where` is the code that caused it, as ``file:line in function``.
    """

    stream: str
    value: int | Event
    where: str

    @property
    def description(self) -> str:
        return f"{self.stream} drew {self.value}" if self.stream else _event_text(self.value)


class SeededRun(msgspec.Struct, frozen=True):
    """What determines a run: a scenario with its seed, and the draws that it starts with."""

    scenario: Scenario
    recorded: Mapping[str, Sequence[int]]


def describe_difference(attempt: SeededRun, first: Finished) -> str:
    """Say where `attempt` differs from the run `first`, or that it has ceased to differ."""
    for _ in range(WATCHED_MAX):
        if difference := first_difference(attempt, first):
            return difference
    return f"repeated {WATCHED_MAX} more times, it gave the first"


def first_difference(attempt: SeededRun, first: Finished) -> str | None:
    """Watch `attempt` and return where it differs from the run `first`, None if it does not."""
    again, steps = watched(attempt)
    left = {name: iter(drawn) for name, drawn in first.draws.items()}
    events = iter(first.trace)
    for number, step in enumerate(steps):
        before = next(left.get(step.stream, iter(())) if step.stream else events, None)
        if before != step.value:
            expected = (
                WatchedStep(step.stream, before, "").description
                if before is not None
                else "nothing more"
            )
            where = f"step {number}, {step.where}"
            return f"they differ at {where}: {step.description}; before: {expected}"
    missing = next(events, None)
    if missing is not None:
        return f"they differ at the end: there is no further event; before: {_event_text(missing)}"
    if again.results.fingerprint == first.results.fingerprint:
        return None
    for operation, other in zip(again.history, first.history, strict=False):
        if operation != other:
            return (
                "draws and trace are the same, operations differ: "
                f"{_operation_text(operation)}; before: {_operation_text(other)}"
            )
    return "draws, trace and operations are the same, but messages arrive at different times"


def watched(attempt: SeededRun) -> tuple[Finished, list[WatchedStep]]:
    """Carry out `attempt` and return the run with its steps."""
    steps: list[WatchedStep] = []
    tape = _WatchedTape(steps, attempt.scenario.seed, attempt.recorded)

    def observe(event: Event) -> None:
        steps.append(WatchedStep("", event, _where(sys._getframe(1))))  # noqa: SLF001 - the caller is recorded

    plan = make_plan(attempt.scenario, tape)
    finished = simulate_plan(plan, tape, observers=(observe,))
    return finished, steps


class _WatchedTape(Tape):
    """A tape that records where each draw comes from."""

    def __init__(
        self, steps: list[WatchedStep], seed: int, recorded: Mapping[str, Sequence[int]]
    ) -> None:
        super().__init__(seed, recorded)
        self._steps = steps

    def make_stream(self, name: str, recorded: Sequence[int]) -> Stream:
        return _WatchedStream(self._steps, name, self.seed, recorded)


class _WatchedStream(Stream):
    """A stream that records each draw as a step."""

    __slots__ = ("_steps",)

    def __init__(
        self, steps: list[WatchedStep], name: str, seed: int, recorded: Sequence[int]
    ) -> None:
        super().__init__(name, seed, recorded)
        self._steps = steps

    def below(self, bound: int) -> int:
        value = super().below(bound)
        where = _where(sys._getframe(1))  # noqa: SLF001 - the caller is recorded
        self._steps.append(WatchedStep(self.name, value, where))
        return value


def _where(frame: FrameType | None) -> str:
    """Return the innermost place in the code of Reprise at or above `frame`."""
    while frame is not None:
        path = Path(frame.f_code.co_filename)
        if path.is_relative_to(_ROOT):
            name = path.relative_to(_ROOT).as_posix()
            if name not in _PASSED_THROUGH:
                return f"{name}:{frame.f_lineno} in {frame.f_code.co_name}"
        frame = frame.f_back
    return ""


def _event_text(event: object) -> str:
    return f"the event {event}"


def _operation_text(operation: Operation) -> str:
    return msgspec.json.encode(operation).decode()
