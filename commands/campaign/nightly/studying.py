"""The last phase of a nightly run: after the entries of its plan, find out which causes of failure
are one bug, and shrink, bisect and measure each bug once.

The first symptom of a bug is shrunk and bisected. For each further one, a short test shows whether
the revert of a known bug cures it. Only a symptom that none cures is bisected too. Rare symptoms
need many runs, so they come last, and are shrunk first, which makes most of them frequent.

That test takes minutes for a user's system, and one bug may have twenty symptoms. So each failed
run is first repeated a few times without all known bugs, for all of its symptoms at once. What
still shows is another bug. If the run passes, only a symptom that leads its bug needs the test.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence
from typing import Final

from reprise.commands.campaign.nightly.bisecting import Bisections, bisecting
from reprise.commands.campaign.nightly.bisection_start import is_quick
from reprise.commands.campaign.nightly.causes import accept_causes, measure_rates
from reprise.commands.campaign.nightly.changes import note_changes
from reprise.commands.campaign.nightly.origins import check_blame
from reprise.commands.campaign.nightly.proving_fixes import prove_fixes, prove_hidden_fixes
from reprise.commands.campaign.nightly.shrinking import SHRUNK_MAX, shrink_cause
from reprise.commands.campaign.nightly.uncommitted import note_uncommitted
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.records.night_bugs import order_of_study
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import keep_reproducer, read_memory
from reprise.harness.records.night_plan import NightPlan
from reprise.reports.night_page import write_pages

_RARE: Final = 1 / 10
"""A symptom is rare if a smaller share of its entry's runs has shown it."""
_FIRST_SHARE: Final = 1 / 4
"""So much of the whole time may go to the cures of one symptom, while others are waiting. A share
of what is left would soon be too short for any.
"""
_RUNS_FOR_A_SYMPTOM, _RUNS_FOR_A_LEAD = 6, 12
"""So often a failed run is repeated without the known bugs. If that of a lead passes, a whole bug
may be taken for one of them.
"""
_STEP_WITH_RUNS_S: Final = 1.0
"""A shorter step has only read what earlier nights have found, so the pages can wait."""


def study_bugs(plan: NightPlan, night: NightFolder, bar: ProgressReporter, notice: Say) -> None:
    """Work on the bugs that fail the night, or go on with that. Raises KeyboardInterrupt."""
    check_blame(plan, night)
    with bisecting(plan, night, bar, notice) as bisections:
        prove_fixes(plan, night, bar, bisections.began_s)
        check_blame(plan, night)  # those runs may have shown further symptoms
        study = _Study(plan, night, bar, bisections)
        study.trace_causes()
        with bisections.paused():
            for number in range(len(plan.steps)):
                measure_rates(plan, number, night, bar, notice)
        check_blame(plan, night)
        study.trace_causes()  # the reproducers may have met further ones
        prove_hidden_fixes(plan, night, bar, bisections)
    note_uncommitted(plan, night)
    steps, memory = {step.name: step for step in plan.steps}, read_memory(night.store, plan.name)
    for cause in filter(memory.fails_night, memory.causes):
        if cause.is_lead and cause.state != "open":
            note_changes(plan, steps[cause.entry], cause, night.store)
        if cause.example_night == night.path.name:
            keep_reproducer(night.store, plan.name, cause)
    for number in range(len(plan.steps)):
        accept_causes(plan, number, night, bar)


def _is_rare(cause: KnownCause) -> bool:
    return cause.search.hits <= _RARE * cause.search.runs


def _cures_of(causes: Sequence[KnownCause]) -> frozenset[str]:
    return frozenset(cause.origin.blame.cure for cause in causes if cause.origin.blame)


def _goes_with_its_bug(cause: KnownCause, causes: Sequence[KnownCause]) -> bool:
    """Return whether the run of a further symptom has passed without the hunks of its bug."""
    cures = _cures_of([other for other in causes if other.bug == cause.bug])
    return not (
        cause.is_lead or cause.origin.blame or cures.isdisjoint(cause.origin.passes_without)
    )


class _Study:
    """Remembers what this night has tried, so that each cause gets each kind of work once."""

    def __init__(
        self, plan: NightPlan, night: NightFolder, bar: ProgressReporter, bisections: Bisections
    ) -> None:
        self._plan, self._night, self._bar, self._bisections = plan, night, bar, bisections
        self._tried: set[tuple[object, ...]] = set()
        self._postponed: set[tuple[str, str]] = set()
        self._shrunk: Counter[str] = Counter()

    def trace_causes(self) -> None:
        """Take one step after the other; each may change which causes are one bug."""
        while True:
            memory = read_memory(self._night.store, self._plan.name)
            causes = sorted(filter(memory.fails_night, memory.causes), key=self._order)
            began_s = time.monotonic()
            if not self._take_step(causes):
                return
            if time.monotonic() - began_s > _STEP_WITH_RUNS_S:
                write_pages(self._plan, self._night)

    def _order(self, cause: KnownCause) -> tuple[object, ...]:
        """Quick reproducers come first, and then the bisections that have had the fewest nights."""
        urgency = self._bisections.urgency(cause)
        is_later = (not cause.origin.hidden_by, _is_rare(cause), not cause.is_lead)
        return urgency, is_later, order_of_study(cause)

    def _take_step(self, causes: Sequence[KnownCause]) -> bool:
        """Return whether there was something left to try.

        A further symptom is bisected last, since the bug that is found next may explain it.
        """
        for cause in causes:
            is_postponed = (cause.entry, cause.signature) in self._postponed
            if is_postponed or not (cause.is_lead or self._is_quick(cause)):
                continue
            if self._look_behind(cause, causes) or self._try_cures(cause, causes, _FIRST_SHARE):
                return True
            if cause.is_lead and self._study(cause, causes):
                return True
        doubtful = [cause for cause in causes if not _goes_with_its_bug(cause, causes)]
        return any(self._look_behind(cause, causes) for cause in doubtful) or any(
            self._try_cures(cause, causes, 1) or self._study(cause, causes) for cause in doubtful
        )

    def _is_quick(self, cause: KnownCause) -> bool:
        return is_quick(cause, next(step for step in self._plan.steps if step.name == cause.entry))

    def _suspects(self, cause: KnownCause, causes: Sequence[KnownCause]) -> list[KnownCause]:
        """Return a symptom of each known bug that may be behind `cause`, the likeliest first; none
        if all of them are ruled out.
        """
        if cause.origin.blame or not self._bisections.is_possible(cause):
            return []
        likeliest = sorted(
            causes, key=lambda other: (other.bug != cause.bug, other.signature != cause.signature)
        )
        others = self._bisections.possible_cures(cause, likeliest)
        return [] if _cures_of(others) <= {*cause.origin.not_cured_by} else others

    def _look_behind(self, cause: KnownCause, causes: Sequence[KnownCause]) -> bool:
        """Repeat the run of `cause` without the known bugs, and return whether that was to do."""
        others = [] if self._is_quick(cause) else self._suspects(cause, causes)
        cures = _cures_of(others)
        if cures <= {*cause.origin.passes_without} or not self._is_new(cause, (cures, "look")):
            return False
        unexplained = [other for other in causes if not other.origin.blame]
        beside = [
            other
            for other in self._bisections.with_same_reproducer(cause, unexplained)
            if self._is_new(other, (cures, "look"))
        ]
        known = [other.origin.blame for other in others if other.origin.blame]
        runs = _RUNS_FOR_A_LEAD if cause.is_lead else _RUNS_FOR_A_SYMPTOM
        self._bisections.look_behind([cause, *beside], known, runs, _FIRST_SHARE)
        return True

    def _try_cures(self, cause: KnownCause, causes: Sequence[KnownCause], share: float) -> bool:
        """Try the cures of the known bugs on `cause`, and return whether any was new to it."""
        others, key = self._suspects(cause, causes), (cause.entry, cause.signature)
        if not others or not self._is_new(cause, (_cures_of(others), key in self._postponed)):
            return False
        if _is_rare(cause):
            self._shrink(cause)
        if not self._bisections.try_cures(cause, others, share):
            self._postponed.add(key)
        return True

    def _study(self, cause: KnownCause, causes: Sequence[KnownCause]) -> bool:
        """Shrink and bisect `cause`, and return whether that was still to do."""
        if not self._is_new(cause, "bisection"):
            return False
        if cause.is_lead or (self._bisections.is_possible(cause) and not cause.origin.blame):
            self._shrink(cause)
        self._bisections.bisect(cause, causes)
        return True

    def _is_new(self, cause: KnownCause, work: object) -> bool:
        """Note that `cause` gets this `work`, and return whether that is the first time."""
        count = len(self._tried)
        self._tried.add((cause.entry, cause.signature, cause.origin.hidden_by, work))
        return len(self._tried) > count

    def _shrink(self, cause: KnownCause) -> None:
        is_new = cause.example.can_run and cause.example_night == self._night.path.name
        has_time = self._plan.shrink_s and self._shrunk[cause.entry] < SHRUNK_MAX
        if is_new and has_time and self._is_new(cause, "shrinking"):
            self._shrunk[cause.entry] += 1
            with self._bisections.paused():
                shrink_cause(self._plan, cause, self._night, self._bar)
                keep_reproducer(self._night.store, self._plan.name, cause)
