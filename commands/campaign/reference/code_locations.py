"""Add source locations to a failed simulated run of the reference cluster (Reprise's own Raft
store): the file, line and function behind each trace event, for its report.

They come from a second run, so a seed that passes pays nothing.
"""

from __future__ import annotations

import linecache
import sys
from collections.abc import Collection
from itertools import chain
from pathlib import Path
from types import FrameType
from typing import Any, Final

import msgspec

from reprise.commands.campaign.reference.differing_rows import with_differing_rows
from reprise.commands.campaign.reference.step_watch import (
    NODE_CODE,
    CodeStep,
    StepWatch,
    without_breakpoints,
)
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.records.explanation import CodePlaces, Excerpt, StackFrame
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

FRAMES_MAX: Final = 6

_Calls = tuple[tuple[str, int, str], ...]


def explained(finished: Finished) -> Finished:
    """Return the run with those details of its findings that only a stored run is worth."""
    with without_breakpoints():
        return with_code_locations(with_differing_rows(finished))


@without_breakpoints()
def with_code_locations(finished: Finished) -> Finished:
    """Return a failed run with its source locations, unless a second run is not the same."""
    if finished.results.valid is not False or finished.results.is_cut_off:
        return finished
    numbers: dict[_Calls, int] = {(): 0}
    stack_of_step: list[int] = []

    def note(step: CodeStep) -> None:
        calls = tuple(
            (frame.f_code.co_filename, line, frame.f_code.co_name)
            for frame, line in step.frames[:FRAMES_MAX]
        )
        stack_of_step.append(numbers.setdefault(calls, len(numbers)))

    watch = StepWatch(note)
    again = watch.simulate(finished.scenario, finished.draws, judge=False)
    if again.results.fingerprint != finished.results.fingerprint:
        return finished
    locations = CodePlaces(
        stacks=tuple(tuple(_frame(*call) for call in calls) for calls in numbers),
        of_events=tuple(0 if step is None else stack_of_step[step] for step in watch.step_of_event),
        excerpts={
            _frame(file, line, function).words: Excerpt.around(line, linecache.getlines(file))
            for file, line, function in dict.fromkeys(chain(*numbers))
        },
    )
    return msgspec.structs.replace(finished, places=locations)


@without_breakpoints()
def executed_lines(
    scenario: Scenario, run: RunFolder, files: Collection[str]
) -> dict[str, set[int]] | None:
    """Return the lines of `files` that a stored run executes; None if its replay differs."""
    lines: dict[str, set[int]] = {file: set() for file in files}
    by_path = {str(NODE_CODE.parents[1] / file): lines[file] for file in files}

    def trace(frame: FrameType, _event: str, _argument: object) -> Any:
        if (executed := by_path.get(frame.f_code.co_filename)) is None:
            return None
        executed.add(frame.f_lineno)
        return trace

    recorded, before = run.read_tape(), sys.gettrace()
    sys.settrace(trace)
    try:
        again = StepWatch(lambda _: None).simulate(scenario, recorded, judge=False)
    finally:
        sys.settrace(before)
    return lines if again.results.fingerprint == run.read_results().fingerprint else None


def _frame(file: str, line: int, function: str) -> StackFrame:
    in_checkout = Path(file).relative_to(NODE_CODE.parents[1]).as_posix()
    return StackFrame(function=function, file=in_checkout, line=line, is_own=True)
