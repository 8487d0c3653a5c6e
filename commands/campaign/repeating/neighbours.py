"""Test a fix when the changed program no longer reaches the crash point of the original failure.
The *neighbours* are the crash points that the new code has in its place. Pure.

A bug may add the very step at which its reproducer crashes a node. Code without the bug then passes
without that crash, and so does code that only has another name for the file. So the same seed is
run with the crash at each point nearby. One of these shows the bug behind its new name.

At an operation on a disk, the neighbours are the steps that the failing run had not taken before
its crash, and the same operation on each kind of file. The code must still use the file of the
crash, and take a step that is new. At a named point they are its earlier passes, or else the other
points with its prefix.
"""

from __future__ import annotations

import shlex
from collections.abc import Generator, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeVar, cast

from msgspec.structs import replace

from reprise.cluster.crash_points import ALL_POINTS, FAILURE_POINTS
from reprise.harness.checkers.run.crash_facts import has_fired_alike
from reprise.harness.checkers.run.episode_facts import IN_PLACE_OF_CRASH, UNTIL_CRASH
from reprise.harness.records.fix_evidence import NO_FAULTS, NO_RULE, Lack
from reprise.harness.scenario import ExactFault, Scenario

_Run = TypeVar("_Run")
_Run_co = TypeVar("_Run_co", covariant=True)
_Facts = Mapping[str, Any]
_Outcome = tuple[_Run, Lack | None, _Facts]
"""A run, what it lacks as evidence of a fix, and its facts."""
_Moved = tuple[bool, ExactFault]
"""A fault with its crash at another point, and whether that is one of the nearest."""

NEIGHBOURS_MAX: Final = 30
"""If there are more, none is tried: a part of them would prove nothing."""


class _Attempt(Protocol[_Run_co]):
    """Runs a scenario."""

    def __call__(self, scenario: Scenario, *, is_neighbour: bool) -> _Outcome[_Run_co]: ...


class NeededRun(NamedTuple):
    """A run that is needed to decide."""

    scenario: Scenario
    is_neighbour: bool


class DecidingRun(NamedTuple, Generic[_Run]):
    """The run that counts for a seed."""

    run: _Run
    lack: Lack | None
    is_neighbour: bool


def deciding_run(scenario: Scenario, failed: _Facts, attempt: _Attempt[_Run]) -> DecidingRun[_Run]:
    """Make the runs of `runs_that_decide`, one after the other."""
    runs: Generator[NeededRun, _Outcome[_Run], DecidingRun[_Run]] = runs_that_decide(
        scenario, failed
    )
    needed = next(runs)
    while True:
        outcome = attempt(needed.scenario, is_neighbour=needed.is_neighbour)
        try:
            needed = runs.send(outcome)
        except StopIteration as end:
            return cast("DecidingRun[_Run]", end.value)


def runs_that_decide(
    scenario: Scenario, failed: _Facts
) -> Generator[NeededRun, _Outcome[_Run], DecidingRun[_Run]]:
    """Ask for a run of `scenario`, which repeats a run that has `failed` with another seed.

    If it passes without a crash of the failure, the first neighbour decides that does not pass, or
    else one that is evidence of a fix. Farther neighbours are tried only if the code reaches none
    of the nearest.
    """
    run, lack, facts = yield NeededRun(scenario, is_neighbour=False)
    own = DecidingRun(run, lack, is_neighbour=False)
    if lack not in (NO_FAULTS, NO_RULE) or has_fired_alike(facts, failed):
        return own
    for neighbours in _nearest_and_farther(scenario, facts, failed):
        if len(neighbours) > NEIGHBOURS_MAX:
            break
        clean = None
        for neighbour in neighbours:
            run, lack, _ = yield NeededRun(neighbour, is_neighbour=True)
            if lack is None:
                clean = DecidingRun(run, lack, is_neighbour=True)
            elif lack not in (NO_FAULTS, NO_RULE):
                return DecidingRun(run, lack, is_neighbour=True)
        if clean:
            return clean
    return own


def _nearest_and_farther(
    scenario: Scenario, facts: _Facts, failed: _Facts
) -> tuple[list[Scenario], list[Scenario]]:
    found: tuple[list[Scenario], list[Scenario]] = [], []
    for index, fault in enumerate(scenario.faults):
        for is_nearest, moved in _moved(fault, facts, failed):
            faults = _with(scenario.faults, index, moved)
            found[not is_nearest].append(replace(scenario, faults=faults))
    return found


def _moved(fault: ExactFault, facts: _Facts, failed: _Facts) -> Iterator[_Moved]:
    value = fault.value
    if "point" in value:
        for is_nearest, point, nth in _points(value["point"], value.get("nth", 1), facts, failed):
            if is_nearest or value.get("action") != "error":  # the others cannot fail so
                yield is_nearest, replace(fault, value={**value, "point": point, "nth": nth})
    for index, step in enumerate(value.get("steps", ())):
        for is_nearest, words in _steps(shlex.split(step), facts, failed):
            steps = _with(value["steps"], index, shlex.join(words))
            yield is_nearest, replace(fault, value={**value, "steps": steps})


def _steps(words: list[str], facts: _Facts, failed: _Facts) -> Iterator[tuple[bool, list[str]]]:
    if words[0] == "arm-point":
        for is_nearest, point, nth in _points(words[3], int(words[4]), facts, failed):
            yield is_nearest, [*words[:3], point, str(nth)]
    elif words[0] == "arm-disk":
        for step in _on_disk(words[4:], facts, failed):
            when = "before" if words[3] == "during" and step[0] != "write" else words[3]
            yield True, [*words[:3], when, *step]


def _on_disk(missed: Sequence[str], facts: _Facts, failed: _Facts) -> Iterator[list[str]]:
    """Yield the steps that the failure had not taken before its crash, and the missed operation on
    each kind of file.

    Code without a new step may not have come so far, for example because it waits longer for its
    next snapshot. It has no neighbours.
    """
    taken = facts.get(IN_PLACE_OF_CRASH, {}).get(" ".join(missed), {})
    before = failed.get(UNTIL_CRASH, {}).get(" ".join(missed), taken)
    for step, count in taken.items() if taken.keys() - before.keys() else ():
        operation, files = step.split(" ", 1)
        if operation == missed[0]:
            yield [operation, files, str(min(int(missed[2]), count))]
        elif step not in before:
            yield [operation, files, "1"]


def _points(
    pattern: str, nth: int, facts: _Facts, failed: _Facts
) -> Iterator[tuple[bool, str, int]]:
    """Yield the earlier passes of a named point that was missed, and the others of its family."""

    def hits(of: _Facts) -> int:
        counts = of.get("crash_points_hit", {})
        return sum(count for point, count in counts.items() if fnmatchcase(point, pattern))

    if hits(facts) < hits(failed):
        yield from ((True, pattern, earlier) for earlier in range(1, nth))
        family = f"{pattern.partition('.')[0]}.*"
        for point in (point for point in ALL_POINTS if point not in FAILURE_POINTS):
            if fnmatchcase(point, family) and not fnmatchcase(point, pattern):
                yield False, point, 1


def _with(items: Sequence[Any], index: int, item: object) -> list[Any]:
    return [*items[:index], item, *items[index + 1 :]]
