"""In a nightly run, test whether known *causes* of failure are still there. Each has a
*reproducer*, a stored scenario that showed it. These are run on today's program, options and
images.

A reproducer runs with its own seed first, which finds a cause that is still there at once. That
seed was chosen because it failed, so only the fresh seeds after it count for rates and fixes.
Only the cause that leads a bug gets these. Each cause is a source of runs under the policy of a
search, so that a rare or slow one does not use up the time of the others.
"""

from __future__ import annotations

import time
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from reprise.cluster.masking.written import variables_for, with_passwords
from reprise.commands.campaign.judge.run_record import COUNTED, DISK_CONTROL, NOT_STARTED, RunRecord
from reprise.commands.campaign.nightly.observer import (
    NightObserver,
    causes_in,
    lack_of,
    reproducer_of,
    with_run,
)
from reprise.commands.campaign.repeating.neighbours import DecidingRun, NeededRun, runs_that_decide
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.runner import AttemptOrder, AttemptRunner
from reprise.commands.campaign.search.source_turns import SourceTurns
from reprise.commands.campaign.search.sources.source import Answer, Source
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.single_run import prepare
from reprise.commands.campaign.systems.disk_control import control_of, needs_long_control
from reprise.harness.checkers.signature import Cause
from reprise.harness.code_version import release
from reprise.harness.errors import HarnessError, RunFailed, UserMistake
from reprise.harness.records.cause_matching import stands_for
from reprise.harness.records.failure_cause import causes_of, fails_for, findings_of
from reprise.harness.records.finding_summaries import FindingSummary
from reprise.harness.records.fix_evidence import NOT_ON_DISKS, Lack
from reprise.harness.records.night_causes import KnownCause, needed_of_reproducer
from reprise.harness.records.night_evidence import Sample, SeenCause
from reprise.harness.records.night_sightings import SCENARIO_KEYS
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Known, Scenario, load_scenario
from reprise.harness.store import RunFolder

RATE_HITS: Final = 5
RATE_RUNS_MAX: Final = 200
"""A rate is measured until there are so many hits, or so many runs."""
RUNS_WHEN_FIXED: Final = 2
"""The fresh seeds with which each night looks whether a fixed cause is back."""
USELESS_RUNS_MAX, USELESS_SIMULATED_RUNS_MAX = 10, 60
"""A reproducer is given up for the night if its first runs all prove nothing. A shrunk one may
need a timing that only one seed in five has, and simulated runs are cheap enough to wait for that.
"""
HIDDEN_RUNS_MIN, HIDDEN_RUNS_PER_CLEAN_RUN = 6, 4


def has_rate(hits: int, runs: int) -> bool:
    """Return whether these runs are enough to measure a rate."""
    return hits >= RATE_HITS or runs >= RATE_RUNS_MAX


def is_hidden(failed_otherwise: int, clean: int) -> bool:
    """Return whether other bugs end so many runs of a reproducer that more would waste the time.

    The night then repeats it without their hunks.
    """
    return failed_otherwise >= HIDDEN_RUNS_MIN + HIDDEN_RUNS_PER_CLEAN_RUN * clean


def needs_more_runs(cause: KnownCause, tonight: Sample, *, is_seen: bool) -> bool:
    """Return whether another fresh seed, after those of `tonight`, can tell more about `cause`."""
    before = cause.reproducer
    if not cause.is_lead:  # the runs of its bug's lead stand for it
        return False
    if cause.state == "fixed":
        return not is_seen and tonight.runs < RUNS_WHEN_FIXED
    useless_max = USELESS_SIMULATED_RUNS_MAX if cause.example.world == "sim" else USELESS_RUNS_MAX
    if tonight.runs >= useless_max and not (tonight.hits or tonight.clean):
        return False
    if is_seen:
        return not has_rate(before.hits + tonight.hits, before.runs + tonight.runs)
    return before.clean + tonight.clean < needed_of_reproducer(cause)


def for_today(
    stored: Scenario, today: Scenario, then: Mapping[str, Any], now: Mapping[str, Any]
) -> Scenario:
    """Return the `stored` scenario for the program of `today`.

    `then` and `now` are the entry's options. Only those that the user has changed are replaced:
    the others stay as the seed has drawn them, or as shrinking has left them.
    """
    changed = {name for name in (*then, *now) if then.get(name) != now.get(name)}
    changed -= {*SCENARIO_KEYS}
    options = {name: value for name, value in stored.options.items() if name not in changed}
    options |= {name: value for name, value in now.items() if name in changed}
    options = with_passwords(options, variables_for(today.options))
    keys = ("system", "accept", "keep_program", *SCENARIO_KEYS)
    return replace(stored, options=options, **{name: getattr(today, name) for name in keys})


_Deciding = Generator[NeededRun, tuple[RunRecord, Lack | None, Any], DecidingRun[RunRecord]]
_Result = TypeVar("_Result")
_Runs = Generator[tuple[Work, Attempt], RunRecord, _Result]
"""Asks for runs, and is sent the record of each."""


class _Reproducer(Source):
    """The source of the `runs` that one known cause needs."""

    def __init__(self, cause: KnownCause, runs: _Runs[None]) -> None:
        self.cause, self._runs = cause, runs
        self._next: tuple[Work, Attempt] | None = None

    def begin(self) -> None:
        """Find the first run."""
        self._next = next(self._runs, None)

    def claim(self, left_s: float) -> Claim | None:
        return Claim(self._next[0], 0.0) if self._next else None

    def next_attempt(self, left_s: float) -> Answer:
        """It claims nothing more until that has ended, and so never again after an error."""
        wanted, self._next = self._next, None
        return wanted[1] if wanted else None

    def end(self, tries: Sequence[AttemptResult]) -> None:
        with suppress(StopIteration):
            self._next = self._runs.send(tries[-1].record)


class Reproducers(msgspec.Struct, frozen=True, kw_only=True):
    """Runs reproducers for the entry with the scenario `today`, until `end_s` (`time.time`)."""

    today: Scenario
    causes: Sequence[KnownCause]
    """All causes that the entry has."""
    stores: Sequence[Path]
    """The folders in which to look for a reproducer."""
    known: Known
    runner: AttemptRunner
    observer: NightObserver
    end_s: float
    _records: dict[tuple[Path, bytes], RunRecord] = {}
    """By reproducer and scenario: the causes that one run has shown share its repeats."""

    def try_all(self, causes: Sequence[KnownCause], *, are_seen: bool) -> None:
        """Try `causes`. If they `are_seen` already, only their rates are measured."""
        sources = [_Reproducer(cause, self._runs(cause, is_seen=are_seen)) for cause in causes]
        turns = SourceTurns(sources, repeatable=False)
        for cause in causes:
            self.observer.reproduced[cause.signature] = Sample(source=cause.example.run)
        with suppress(OutOfTime):
            for source in sources:
                with self._noting_problems(source.cause):
                    source.begin()
            while attempt := turns.next_attempt():
                cause, began_s = turns.source_of(attempt).cause, time.monotonic()
                with self._noting_problems(cause):
                    record = self._run_once(reproducer_of(cause, self.stores), attempt)
                    tries = [AttemptResult(attempt, record, [])]
                    turns.end(attempt, tries, time.monotonic() - began_s)
                self.observer.write()
        self.observer.write()

    @contextmanager
    def _noting_problems(self, cause: KnownCause) -> Iterator[None]:
        try:
            yield
        except (HarnessError, OSError) as error:
            self.observer.problems[cause.signature] = str(error).partition("\n")[0]

    def _runs(self, cause: KnownCause, *, is_seen: bool) -> _Runs[None]:
        """Ask for runs of the reproducer of `cause`, as many as it needs."""
        cause = cause.with_release(release())
        run = reproducer_of(cause, self.stores)
        failed = run.read_results()
        original, repeatable = self._attempts(cause, run)
        if not is_seen:
            is_seen = self._shows((yield Work.FAILED_SEED, original), cause)
        sample = self.observer.reproduced[cause.signature]
        seed = max(repeatable.seed, cause.reproducer.last_seed)
        failed_otherwise = 0
        while needs_more_runs(cause, sample, is_seen=is_seen):
            seed += 1
            record, lack = yield from _fresh_seed(replace(repeatable, seed=seed), cause, failed)
            if not lack and record.needs_disk_control:
                control = control_of(repeatable, is_long=needs_long_control(record.facts))
                if (yield Work.CONTROL, Attempt(1, control)).outcome != "passed":
                    lack = NOT_ON_DISKS
            is_hit = self._shows(record, cause)
            is_seen = is_seen or is_hit
            shown = causes_in(record, self.causes)
            may_hide = any(stands_for(cause.example, seen) for seen in shown)
            clean = not (lack or may_hide)
            sample = with_run(sample, seed, is_hit=is_hit, is_clean=clean)
            self.observer.reproduced[cause.signature] = sample
            failed_otherwise += bool(record.causes) and not clean
            if not is_seen and is_hidden(failed_otherwise, sample.clean):
                break
        is_useless = not sample.clean or is_hidden(failed_otherwise, sample.clean)
        if sample.runs and is_useless and not is_seen:
            reason: str = lack or "another cause may hide it"
            if record.causes:
                reason = record.causes[0].words
            useless = sample.runs - sample.clean
            self.observer.problems[cause.signature] = f"{useless} runs proved nothing: {reason}"

    def _attempts(self, cause: KnownCause, run: RunFolder) -> tuple[Attempt, Scenario]:
        """Return the `run` that has failed, and the scenario that repeats it with other seeds."""
        stored = load_scenario(run.read_scenario(), self.known)
        # `lack_of` compares the faults of the runs, so they need not fire.
        stored = repeatable = replace(stored, must_strike=False)
        subject = subject_of(stored.system)
        if not subject.quick_seeds:  # slow seeds cannot wait for the same faults to come by chance
            with suppress(UserMistake):  # the faults of a user's nemesis cannot be written down
                repeatable = subject.repeating.in_world(run, stored, stored.world)
        then, now = cause.example_options, self.observer.options
        stored, repeatable = (
            for_today(scenario, self.today, then, now) for scenario in (stored, repeatable)
        )
        prepare(repeatable)
        if not stored.simulated:
            return Attempt(1, repeatable), repeatable
        return Attempt(1, stored, recorded=run.read_tape()), repeatable

    def _run_once(self, reproducer: RunFolder, attempt: Attempt) -> RunRecord:
        key = (reproducer.path, msgspec.json.encode(attempt.scenario))
        if key not in self._records:
            self._records[key] = self._run(attempt)
        return self._records[key]

    def _run(self, attempt: Attempt) -> RunRecord:
        """Run `attempt` and note all causes. Raises OutOfTime and RunFailed."""
        result = self.runner.run(AttemptOrder(attempt, cut_s=self.end_s, give_up_s=self.end_s))
        if result is None:
            raise OutOfTime
        record = with_later_findings(result.record, self.causes)
        if record.state == NOT_STARTED:
            raise RunFailed(record.what)
        self.observer.add_program(record.run)
        causes = [
            seen for seen in causes_in(record, self.causes) if seen.cause not in _unfounded(record)
        ]
        is_kept = any(self._is_news(seen) and not self.observer.has_run_of(seen) for seen in causes)
        for seen in causes:
            self.observer.add_cause(seen, record.run if is_kept else "", attempt.scenario.world)
        if not is_kept:
            self.runner.remove(record.run)
        if record.state not in (COUNTED, DISK_CONTROL):
            raise OutOfTime
        return record

    def _shows(self, record: RunRecord, cause: KnownCause) -> bool:
        return any(
            cause.is_shown_by(seen, self.today.accept) for seen in causes_in(record, self.causes)
        )

    def _is_news(self, seen: SeenCause) -> bool:
        """Return whether no stored run shows `seen` on today's program, so that its run stays."""
        return not any(
            cause.example.has(seen.cause)
            and cause.state != "fixed"
            and not self.observer.program.differs_from(cause.program)
            and (seen.is_accepted or not cause.example.is_accepted)
            for cause in self.causes
        )


def _fresh_seed(
    scenario: Scenario, cause: KnownCause, failed: RunResult
) -> _Runs[tuple[RunRecord, Lack | None]]:
    """Return the run that counts for the seed of `scenario`, and what it lacks to show a fix."""
    runs: _Deciding = runs_that_decide(scenario, failed.facts)
    needed = next(runs)
    while True:
        record = yield Work.REPRODUCER, Attempt(1, needed.scenario)
        is_exact = bool(needed.scenario.faults)
        lack = lack_of(
            record, cause, failed, has_exact_faults=is_exact, is_neighbour=needed.is_neighbour
        )
        try:
            needed = runs.send((record, lack, record.facts))
        except StopIteration as end:
            return end.value.run, end.value.lack


def with_later_findings(record: RunRecord, causes: Sequence[KnownCause]) -> RunRecord:
    """Add the `causes` that a stored run shows under the signature of an earlier finding.

    Shrinking accepts such a run, so a reproducer may never show its cause in another way.
    """
    if record.valid is not False or not (record.run and record.causes):
        return record
    results = RunFolder(Path(record.run)).read_results()
    missing = {cause.example.cause for cause in causes} - {sign.signature for sign in record.signs}
    later = [
        FindingSummary(cause, follows=record.causes[0].stored)
        for cause in missing
        if any(
            finding.signed_as and finding.invariant == cause.anomaly
            for finding in findings_of(cause, results)
        )
    ]
    return replace(record, signs=(*record.signs, *later))


def _unfounded(record: RunRecord) -> list[Cause]:
    """Return the causes that a run has only because shrinking left its last operations out."""
    if record.valid is not False or not record.run:
        return []
    run = RunFolder(Path(record.run))
    results, history = run.read_results(), run.read_history().operations
    causes = causes_of(results)
    return [cause.signature for cause in causes if not fails_for(cause, results, history)]
