"""Decide when a search runs a seed again, and do so. The rule is the same in every world.

A seed runs again at most once, and only if the time left is as long as its first run took:

* One that proved nothing gets a *second try*, see `commands.campaign.judge.second_tries`.
* A simulated failure is *confirmed* after it was reported. That can add to it, never take it back.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path

from msgspec.structs import replace

from reprise.commands.campaign.judge.second_tries import needs_second_try
from reprise.commands.campaign.run.cutting_off import give_up_at
from reprise.commands.campaign.run.interrupts import interruptible
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.determinism_check import NotDeterministic
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.records.armed_crashes import stacks_of_crashes
from reprise.harness.records.explanation import CrashStack
from reprise.harness.store import RunFolder


def second_try(first: AttemptResult, left_s: float) -> Attempt | None:
    """Return the attempt that may replace `first`, if there is one."""
    attempt = first.attempt
    if attempt.is_second_try or not needs_second_try(first.record):
        return None
    if first.record.may_start_later or attempt.state:
        return replace(attempt, is_second_try=True)
    if first.took_s > left_s:
        return None
    longer = attempt.longer()
    if attempt.scenario.simulated:  # the same attempt would give the same run
        return longer if attempt.may_be_longer else None
    extra_s = longer.scenario.time_limit_s - attempt.scenario.time_limit_s
    if attempt.may_be_longer and first.took_s + extra_s <= left_s:
        return longer
    return replace(attempt, is_second_try=True)  # the machine may have been busy


def can_confirm(failure: AttemptResult, left_s: float) -> bool:
    """Return whether to run a failure again. One in real time, or cut off, has no fingerprint."""
    return bool(failure.record.fingerprint) and failure.took_s <= left_s


def confirm(failure: AttemptResult, until_s: float) -> tuple[CrashStack, ...]:
    """Simulate a failure again, and return the stacks at its armed crashes.

    Raises NotDeterministic if that run differs, and OutOfTime.
    """
    scenario, record = failure.attempt.scenario, failure.record
    searching = subject_of(scenario.system).searching
    with interruptible():
        interrupt = partial(give_up_at, until_s)
        again = searching.simulate_failure(scenario, failure.attempt.recorded, interrupt)
        if again.results.fingerprint != record.fingerprint:
            call = searching.first_different_call(scenario)
            problem = f"seed {record.seed} is invalid, but its second run differs from {record.run}"
            raise NotDeterministic(f"{problem}; {call}" if call else problem)
    if again.stacks is None:
        return ()
    return stacks_of_crashes(again.results, again.trace, again.stacks)


def losses_that_matter(failure: AttemptResult, until_s: float) -> str:
    """Return which losses a confirmed failure needs, see `Searching.losses_that_matter`."""
    scenario, run = failure.attempt.scenario, RunFolder(Path(failure.record.run))
    with interruptible():
        return subject_of(scenario.system).searching.losses_that_matter(scenario, run, until_s)
