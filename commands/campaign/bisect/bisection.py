"""The course of a bisection: test both ends, and then the commits that git chooses."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

import msgspec

from commands.campaign.bisect.clone import Clone
from commands.campaign.bisect.rules import TestedCommit, clean_runs_for_a_step, confidence_in
from commands.campaign.run.cutting_off import OutOfTime

End = Literal["found", "skipped", "not shown", "already there", "budget", "interrupted"]
TestCommit = Callable[[str, int | None], TestedCommit]
"""Builds a commit and runs it until it has so many clean runs; with None, to measure the rate."""


class Bisection(msgspec.Struct, kw_only=True):
    """The result, as ``--json`` prints it."""

    end: End = "interrupted"
    commit: str | None = None
    """The first commit with the cause, if it was found."""
    candidates: dict[str, str] = {}
    """Each commit that may be the first -> its subject."""
    confidence: float | None = None
    tested: list[TestedCommit] = []


def bisect(clone: Clone, good: str, bad: str, test: TestCommit) -> Bisection:
    """Return what is known when the bisection ends, also by its budget or by Ctrl-C."""
    result = Bisection()
    try:
        result.end = _narrow(clone, good, bad, test, result.tested)
    except OutOfTime:
        result.end = "budget"
    except KeyboardInterrupt:
        result.end = "interrupted"
    if len(result.tested) < 2 or result.end == "already there":
        return result
    candidates = clone.candidates()
    # If the oldest commit could not be tested, only the user's word says that it is good.
    if not any(one.mark == "good" for one in result.tested):
        candidates.append(good)
    result.confidence = confidence_in(result.tested, result.tested[0].runs.rate)
    result.candidates = {commit: clone.subject(commit) for commit in candidates}
    if result.end == "found" and len(candidates) > 1:
        result.end = "skipped"
    elif result.end == "found":
        result.commit = candidates[0]
    return result


def _narrow(clone: Clone, good: str, bad: str, test: TestCommit, tested: list[TestedCommit]) -> End:
    """Add to `tested` until git has no further commit to test."""
    tested.append(test(bad, None))
    if tested[0].mark != "bad":
        return "not shown"
    clean_needed = clean_runs_for_a_step(tested[0].runs.rate, len(clone.candidates()))
    tested.append(test(good, clean_needed))
    if tested[1].mark == "bad":
        return "already there"
    while (commit := clone.next_commit()) not in [one.commit for one in tested]:
        tested.append(test(commit, clean_needed))
        clone.mark(commit, tested[-1].mark)
    return "found"
