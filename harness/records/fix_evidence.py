"""Decide whether a run that has passed is evidence that a known bug (a *cause*) is gone. Pure.

A run also passes if the faults that the bug needs never fired, or if no checker evaluated the rule
that it broke. So the counts (*facts*) of the run are compared with those of the run that failed.
This is asked before a nightly run calls a cause fixed, or `bisect` a commit good.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final, Literal

from reprise.cluster.error_line import without_particulars
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.assertions import Assertions
from reprise.harness.checkers.run.crash_facts import fired_kinds, has_fired_alike
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.records.cluster_states import STAGES_PASSED, crash_of
from reprise.harness.run_result import RunResult

Lack = Literal[
    "it did not pass with its data read back",
    "an accepted cause may hide it",
    "the check that had failed was not reached",
    "its faults did not fire",
    "the data is not on the disks that its faults reach",
]
UNPROVEN: Final = "it did not pass with its data read back"
MAY_BE_HIDDEN: Final = "an accepted cause may hide it"
NO_RULE: Final = "the check that had failed was not reached"
NO_FAULTS: Final = "its faults did not fire"
NOT_ON_DISKS: Final = "the data is not on the disks that its faults reach"


def missing_evidence(
    cause: Cause,
    failed: RunResult,
    facts: Mapping[str, Any],
    user_checkers: Collection[str],
    *,
    has_exact_faults: bool,
    is_neighbour: bool = False,
) -> Lack | None:
    """Return why a run without `cause` says nothing about it; None if it does. That run has these
    `facts`, and was judged by these `user_checkers`.

    `failed` is the reproducer of `cause`. A run that repeats its exact faults needs all of them,
    with their crash points. Random faults differ from seed to seed, which the rate of the cause
    allows for, so one of the same kind is enough. A run `is_neighbour` if one crash was moved.
    """
    if not _was_evaluated(cause, failed, facts, user_checkers, is_neighbour=is_neighbour):
        return NO_RULE
    if crash := crash_of(failed):  # a fix may prevent that state, so its whole stage must pass
        return None if crash.stage in facts.get(STAGES_PASSED, ()) else NO_FAULTS
    if has_exact_faults:
        return None if has_fired_alike(facts, failed.facts) else NO_FAULTS
    kinds = fired_kinds(failed.facts)
    return NO_FAULTS if kinds and kinds.isdisjoint(fired_kinds(facts)) else None


def has_decided(cause: Cause, failed: RunResult, invalid: RunResult) -> bool:
    """Return whether a run that is `invalid` for other causes was checked for `cause` to the end.

    Invalid outranks unknown, so the verdict of that run does not tell.
    """
    checker = invalid.checkers.get(cause.checker)
    if checker is None or checker.valid == "unknown":
        return False
    if failed.is_read_back and not invalid.is_read_back:
        return False
    return not any(
        found.unchecked or (found.hides and found.invariant == cause.anomaly)
        for found in map(Finding.of, checker.evidence)
    )


def _was_evaluated(
    cause: Cause,
    failed: RunResult,
    facts: Mapping[str, Any],
    user_checkers: Collection[str],
    *,
    is_neighbour: bool,
) -> bool:
    """The tick of a rule names the fact that counts its evaluations. For a rule without one, the
    others of its checker stand in, but they may count what only the crash of the failure brings.
    """
    if cause.checker == Assertions.name and _has_reached(failed.facts, cause, failed.nodes):
        return _has_reached(facts, cause, failed.nodes)
    checker = failed.checkers.get(cause.checker, CheckerResult())
    ticks = stored_traits(cause.checker, checker).ticks
    own = [tick for tick in ticks if tick.invariant == cause.anomaly]
    ticks = tuple(own) or (() if is_neighbour else ticks)
    counters = [tick.counter for tick in ticks if tick.counter]
    if counted := [name for name in counters if failed.facts.get(name)]:
        return any(map(facts.get, counted))
    if own:  # it has failed without a count, so it only has to exist
        return all(name in facts for name in counters)
    return not checker.user_defined or cause.checker in user_checkers


def _has_reached(facts: Mapping[str, Any], assertion: Cause, nodes: list[str]) -> bool:
    return any(
        count and assertion.anomaly in (message, without_particulars(message, nodes))
        for message, count in facts.get("assertions_reached", {}).items()
    )
