"""Decide how many seeds the regression test of a shrunk failure needs, so that it is likely to fail
while the bug is there. Runs nothing itself.

Shrinking keeps only what fails with one seed, so that seed says nothing about the others. The count
therefore rests on the failure rate of other seeds alone.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final, NamedTuple

import msgspec

from reprise.harness.records.confidence import chance_of_missing, clean_runs_needed
from reprise.harness.records.shrunk import FailureRate
from reprise.harness.scenario import Scenario
from reprise.reports.wording import counted

SEEDS_MIN: Final = 5
# Once the bug is fixed, the test runs all its seeds. So the slower a run is, the fewer it gets.
SIMULATED_SEEDS_MAX: Final = 200
REAL_SEEDS_MAX: Final = 30
UNMEASURED_SEEDS: Final = 30
"""Without a rate, shrinking has ended early, and its scenario may still be slow."""

MISSED_MAX: Final = 0.01
"""A test that may pass more often than this, although the bug is there, gets a warning."""
CONFIDENCE: Final = 0.999
"""The count aims at a tenth of `MISSED_MAX`, in case the measurement was lucky."""

NOT_MEASURED: Final = FailureRate(0, 0)


class SeedCount(msgspec.Struct, frozen=True, kw_only=True):
    """The `count` of a test's seeds, and the failure rate of the `others` from which it follows."""

    count: int
    others: FailureRate
    is_enough: bool

    def sentences(self) -> list[str]:
        """Return the count with its reason, and a warning if it is too small."""
        failed, runs = self.others.failed, self.others.runs
        measured = f"{failed} of {counted(runs, 'other seed')} failed in the same way"
        reason = f"{measured if runs else 'no other seed was tried'}, so the test has "
        reason += counted(self.count, "seed")
        if self.is_enough:
            return [reason]
        if runs < self.count:
            advice = "the rate is uncertain; shrink again with a longer --budget to measure it"
        else:
            advice = "the failure is too rare for a test; confirm a fix with reprise search"
        return [reason, "warning: all of them may pass despite the bug", advice]


class Measurement(NamedTuple):
    """The failure rate of other seeds, as far as it was measured."""

    others: FailureRate = NOT_MEASURED
    is_interrupted: bool = False


def seed_count(scenario: Scenario, others: FailureRate) -> SeedCount:
    """Return how many seeds the test of `scenario` gets. Few measured runs make them more."""
    if not others.runs:
        return SeedCount(count=UNMEASURED_SEEDS, others=others, is_enough=False)
    needed = clean_runs_needed(others.failed, others.runs, CONFIDENCE)
    count = min(max(needed, SEEDS_MIN), _seeds_max(scenario))
    missed = chance_of_missing(others.failed, others.runs, count)
    is_enough = others.failed > 0 and missed <= MISSED_MAX
    return SeedCount(count=count, others=others, is_enough=is_enough)


def seeds_summary(scenario: Scenario, others: FailureRate) -> dict[str, Any]:
    """Return the `seed_count` as a part of the summary that ``--json`` prints."""
    return {"test_seeds": msgspec.to_builtins(seed_count(scenario, others))}


def other_seeds(scenario: Scenario) -> range:
    """Return the seeds with which the failure rate of `scenario` is measured."""
    return range(scenario.seed + 1, scenario.seed + 1 + _seeds_max(scenario))


def measure_rate(
    scenario: Scenario,
    failures: Iterable[bool],
    progress: Callable[[str], None],
    runs_min: int = 0,
) -> Measurement:
    """Count `failures`, which says for each of the `other_seeds` whether it fails in the same way.

    It stops once it has as many runs as the test needs, so a rare failure is measured for longer.
    Ctrl-C ends only the measurement, so that the shrunk run is not lost.
    """
    others = NOT_MEASURED
    try:
        for has_failed in failures:
            others = FailureRate(others.failed + has_failed, others.runs + 1)
            progress(f"other seeds: {others.failed} of {others.runs} failed")
            if others.runs >= max(runs_min, seed_count(scenario, others).count):
                break
    except KeyboardInterrupt:
        return Measurement(others, is_interrupted=True)
    return Measurement(others)


def _seeds_max(scenario: Scenario) -> int:
    return SIMULATED_SEEDS_MAX if scenario.simulated else REAL_SEEDS_MAX
