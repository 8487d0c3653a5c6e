"""Simulate one scenario of a system with further seeds, and count how often it fails alike.

An edit of the program changes what a seed does. One seed that passes then proves little, so
`shrink` measures the rate of the old program, and `replay` that of the new one.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Generator, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import Any, Literal

import msgspec

from reprise.commands.campaign.run.cutting_off import OutOfTime, give_up_at
from reprise.commands.campaign.run.executor import Threads
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.systems.simulation import simulate_system
from reprise.harness.checkers.run.crash_facts import has_fired_alike
from reprise.harness.errors import RunFailed, RunStuck
from reprise.harness.records.failure_cause import Cause, fails_for
from reprise.harness.scenario import Scenario

SeedOutcome = Literal["alike", "otherwise", "unknown", "valid", "fewer faults"]
"""The last is a valid run that lacks a fault or a crash point of the failure."""
Outcomes = Counter[SeedOutcome]


def outcome_of(finished: Finished, cause: Cause, facts: Mapping[str, Any] = {}) -> SeedOutcome:
    """Return how a run compares with a failure that had `cause` and these `facts`."""
    if fails_for(cause, finished.results, finished.history):
        return "alike"
    if finished.results.valid == "unknown":
        return "unknown"
    if not finished.results.valid:
        return "otherwise"
    return "valid" if has_fired_alike(finished.results.facts, facts) else "fewer faults"


def further_seeds(
    scenario: Scenario,
    cause: Cause,
    *,
    seeds: range,
    jobs: int,
    end_s: float,
    facts: Mapping[str, Any] = {},
) -> Generator[tuple[Scenario, SeedOutcome]]:
    """Yield the outcomes of `scenario` with these `seeds`, in their order; see `outcome_of`.

    No run goes on after `end_s` of the monotonic clock, or after the iterator is closed. Nodes
    that do not start make a run unknown.
    """
    interrupt = partial(give_up_at, time.time() + end_s - time.monotonic())
    seeded = [msgspec.structs.replace(scenario, seed=seed) for seed in seeds]
    with closing(Threads(jobs)) as executor, suppress(OutOfTime):
        run = partial(_outcome, cause=cause, facts=facts, interrupt=interrupt)
        outcomes = executor.map(run, seeded)
        yield from zip(seeded, outcomes, strict=True)


def _outcome(
    scenario: Scenario,
    cause: Cause,
    interrupt: Callable[[], None],
    *,
    facts: Mapping[str, Any],
) -> SeedOutcome:
    interrupt()
    try:
        return outcome_of(simulate_system(scenario, interrupt=interrupt), cause, facts)
    except (RunStuck, RunFailed):
        return "unknown"
