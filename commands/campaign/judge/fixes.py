"""Decide whether a repeat of a failed run, on a changed program, shows that its bug is gone.
Nightly runs and bisections ask this.

A repeat that does not fail proves little: its faults may have missed, or another bug may have ended
it first. Each function returns what the repeat lacks as evidence, or None if it lacks nothing.
"""

from __future__ import annotations

from collections.abc import Collection

from reprise.commands.campaign.judge.goals import Fix
from reprise.commands.campaign.judge.run_record import (
    SEED,
    RunRecord,
    reasons_for_unknown,
    record_of,
)
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cluster_states import crash_of
from reprise.harness.records.failure_cause import causes_of
from reprise.harness.records.fix_evidence import (
    MAY_BE_HIDDEN,
    UNPROVEN,
    Lack,
    has_decided,
    missing_evidence,
)
from reprise.harness.run_result import RunResult


def lack_of_passed_run(passed: RunRecord, fix: Fix | None) -> Lack | None:
    """Judge a repeat that has passed. Without a `fix`, it only has to be complete."""
    if not passed.is_complete:
        return UNPROVEN
    return _lack_of_run_without_failure(passed, fix) if fix else None


def lack_of_unknown_run(unknown: RunRecord, fix: Fix | None) -> Lack | None:
    """Judge a repeat that is unknown."""
    if fix and is_only_idle(unknown, reasons_for_unknown(fix.failed)):
        return _lack_of_run_without_failure(unknown, fix)
    return UNPROVEN


def is_only_idle(repeat: RunRecord, reasons_of_failure: Collection[str]) -> bool:
    """Return whether a `repeat` is unknown only for `reasons_for_unknown` that the failure had too.

    Shrinking removes the operations that a failure does not need, so the other checkers of its
    reproducer may have nothing to judge, whatever the program does.
    """
    is_plain = (repeat.kind, repeat.outcome) == (SEED, "unknown") and not repeat.blocks_pass
    return is_plain and bool(repeat.undecided) and {*repeat.undecided} <= {*reasons_of_failure}


def _lack_of_run_without_failure(repeat: RunRecord, fix: Fix) -> Lack | None:
    # A line in a log hides nothing, and neither has a cause that the failure had too. An aimed run
    # has judged that itself.
    harmless = {sighting.signature for sighting in fix.failed.sightings}
    hiding = {cause for cause in repeat.accepted_causes if cause.checker != LoggedErrors.name}
    if not (hiding <= harmless or crash_of(fix.failed)):
        return MAY_BE_HIDDEN
    return _missing_evidence(repeat, fix)


def lack_of_invalid_run(invalid: RunResult, fix: Fix) -> Lack | None:
    """Judge a repeat that is invalid, but only for other causes than that of `fix`.

    Causes that the failed run had too have not hidden the bug there. A repeat with a moved crash
    point does not count: its failure has kept the other crash points nearby from being tried.
    """
    shown = {cause.signature for cause in causes_of(invalid)}
    if not shown or not shown <= other_causes(fix) or fix.is_neighbour:
        return MAY_BE_HIDDEN
    if not has_decided(fix.cause, fix.failed, invalid):
        return UNPROVEN
    return _missing_evidence(record_of(invalid), fix)


def other_causes(fix: Fix) -> set[Cause]:
    """Return the causes that the failed run had beside that of `fix`."""
    return {cause.signature for cause in causes_of(fix.failed)} - {fix.cause.signature}


def _missing_evidence(repeat: RunRecord, fix: Fix) -> Lack | None:
    return missing_evidence(
        fix.cause,
        fix.failed,
        repeat.facts,
        repeat.user_checkers,
        has_exact_faults=fix.has_exact_faults,
        is_neighbour=fix.is_neighbour,
    )
