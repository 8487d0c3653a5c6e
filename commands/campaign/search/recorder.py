"""Record the runs of a search, announce its failures, and decide which runs stay in the store.

These stay: the first run of each cause, accepted or not, the first that breaks each guarantee,
every run that was announced, one example of each group in `commands.campaign.search.accounts`, one
for each traceback that the program has survived, and a valid run to show. A seed in real time that
did not pass stays too: it may never come again.
Further failing crash states are held as `commands.campaign.search.spare_runs` says.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from pathlib import Path

from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import (
    COUNTED,
    CRASH_STATE,
    FAULT_ROUND,
    LATE,
    OF_RECORDINGS,
    TRIAL,
    UNCHECKED,
    RunRecord,
)
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import is_suspect
from reprise.commands.campaign.run.real_worlds import Say
from reprise.commands.campaign.search.accounts import group_of
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.runner import AttemptRunner
from reprise.commands.campaign.search.spare_runs import KnownCauses, SpareRuns
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.run.episode_facts import EVENTS_SEEN
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_groups import CAUSES_KEPT_MAX


class SearchRecorder:
    """Collects the results of a search. `keep` stores a simulated run that its worker did not;
    `on_record` gets each new record.
    """

    def __init__(
        self,
        planner: Planner,
        runner: AttemptRunner,
        earlier: Iterable[RunRecord],
        *,
        keep: Callable[[Attempt], str],
        on_record: Callable[[RunRecord], None],
        say: Say,
    ) -> None:
        self._planner, self._runner, self._keep = planner, runner, keep
        self._on_record, self._say = on_record, say
        self._searching = planner.searching
        self._is_simulated = planner.scenario.simulated
        self.tally = Tally()
        self.has_failure = False
        self.first_failure: AttemptResult | None = None
        """None also if an earlier process has found it."""
        self.valid_example: RunRecord | None = None
        self._attempt_of_example: Attempt | None = None
        """None also if an earlier process has run it."""
        self.announced: set[Cause] = set()
        self._announced_runs: set[str] = set()
        self._kept_causes: dict[tuple[Valid, bool], set[Cause]] = defaultdict(set)
        self._kept_guarantees: set[str] = set()
        self._kept_accepted: set[Cause] = set()
        self._kept_groups: set[tuple[str | Cause, ...]] = set()
        self._valid_runs: dict[Path | None, str] = {}
        self._spare_runs = SpareRuns()
        for record in earlier:
            self.announced.update(record.causes if record.is_failure else ())
            self._add(record)

    @property
    def seeds(self) -> int:
        """How many seeds have a verdict."""
        return self.tally.seeds

    @property
    def example_and_attempt(self) -> tuple[RunRecord, Attempt] | None:
        """The valid run to show, and what repeats it."""
        if (example := self.valid_example) is None:
            return None
        return example, self._attempt_of_example or self._planner.attempt_of(example)

    @property
    def known_causes(self) -> KnownCauses:
        """Those that have a stored run."""
        failures = ((cause, False) for cause in self.announced)
        accepted = ((cause, True) for cause in self._kept_accepted)
        return self._spare_runs.known([*failures, *accepted])

    def is_new_failure(self, record: RunRecord) -> bool:
        """Return whether a run has failed with a cause that was not yet announced."""
        return record.is_failure and _has_new_cause(record, self.announced)

    def announce(self, failure: AttemptResult) -> AttemptResult:
        """Say where a failure is stored. It may have to wait for earlier seeds to be recorded."""
        record, run = failure.record, self._stored(failure)
        self.announced.update(record.causes)
        self._announced_runs.add(run)
        if self._runner.store:
            self._runner.store.point_latest_at(Path(run))
        causes = "; ".join(cause.words for cause in record.causes)
        whose = "a crash state of " if record.state == CRASH_STATE else ""
        self._say(f"{whose}seed {record.seed} is invalid: {causes}; kept: {run}")
        return failure.with_record(run=run)

    def record(self, result: AttemptResult, *, has_stopped: bool = False) -> None:
        """Record any run. `has_stopped` says that the search has ended before its budget."""
        if result.attempt.is_trial and result.record.state in (COUNTED, TRIAL):
            self._learn_from_trial(result)
        result = self._in_final_state(result, has_stopped=has_stopped)
        record = result.record
        if record.state == COUNTED:
            record = replace(record, opened=self._planner.learn_from_seed(result))
        elif record.state == FAULT_ROUND:
            self._planner.learn_from_round(result)
        else:
            # A search that is resumed plans its seeds again, and they followed from these events.
            kept = record.facts.keys() & {EVENTS_SEEN} if result.attempt.is_trial else ()
            record = replace(record, facts={name: record.facts[name] for name in kept})
        unneeded = ""
        if self._has_new_accepted(record) or self._has_new_traceback(record):
            record = replace(record, run=self._stored(result))
        elif not self._stays(record, has_stopped=has_stopped):
            is_spare = self._spare_runs.known().needs_spare(record)
            unneeded, spare = ("", record.run) if is_spare else (record.run, "")
            record = replace(record, run="", spare_run=spare)
        elif record.valid is not True:
            record = replace(record, run=self._stored(result))
        if record.is_failure and not self.has_failure:
            self.first_failure = replace(result, record=record)
        older_example = self._add(record)
        if record is self.valid_example:
            self._attempt_of_example = result.attempt
        self._on_record(record)
        # Only now: a night that is killed must not remember a run that is gone.
        self._runner.remove(unneeded or older_example)

    def _in_final_state(self, result: AttemptResult, *, has_stopped: bool) -> AttemptResult:
        record = result.record
        if record.outcome == "cut off" and not has_stopped:
            # Without a seed, a search could not show what its time was spent on.
            is_only = result.attempt.is_first and not self.seeds
            stuck = is_suspect(record, self.tally)
            if record.kind in OF_RECORDINGS:
                return result.with_record(blocks_pass=stuck)
            if is_only or stuck:
                run = self._stored(result)
                return result.with_record(state=COUNTED, run=run, blocks_pass=stuck)
        # The seeds of a simulated search must not depend on how far its workers were ahead, unless
        # one of them decides the verdict.
        is_ahead = has_stopped and self._is_simulated and record.state == COUNTED
        if is_ahead and (self.has_failure or not record.is_finding):
            return result.with_record(state=LATE)
        return result

    def _learn_from_trial(self, trial: AttemptResult) -> None:
        apart = self._planner.learn_from_trial(trial)
        if apart and trial.record.state == TRIAL and not self.has_failure:
            self._say(
                f"seeds of their own for {', '.join(apart)}: a trial of "
                f"{trial.attempt.scenario.workload} without faults did not pass; "
                "they share keys or a table, or need more time"
            )

    def _has_new_accepted(self, record: RunRecord) -> bool:
        kept = self._kept_accepted
        is_new = not kept.issuperset(record.accepted_causes)
        return is_new and record.state != LATE and len(kept) < CAUSES_KEPT_MAX

    def _has_new_traceback(self, record: RunRecord) -> bool:
        kept = self.tally.traceback_runs
        return not kept.keys() >= record.tracebacks.keys() and len(kept) < CAUSES_KEPT_MAX

    def _stays(self, record: RunRecord, *, has_stopped: bool) -> bool:
        if record.state == COUNTED and not (self._is_simulated or record.is_masked):
            return True
        if record.valid is True:
            return record.state == COUNTED and self._is_better_example(record)
        if record.state == COUNTED or record.is_finding:
            is_announced = bool(record.run) and record.run in self._announced_runs
            shows_more = not self._kept_guarantees >= _guarantees_broken(record)
            return is_announced or shows_more or _has_new_cause(record, self._causes_like(record))
        # A run that the search has stopped shows nothing, but one in real time cannot be repeated.
        is_of_no_use = has_stopped and (self._is_simulated or not self.seeds)
        if record.outcome == "cut off" and (is_of_no_use or record.kind in OF_RECORDINGS):
            return False
        groups = self._kept_groups
        return group_of(record) not in groups and len(groups) < CAUSES_KEPT_MAX

    def _stored(self, result: AttemptResult) -> str:
        """Return the folder of a run, and store it if need be. An error names its logs itself."""
        record = result.record
        if record.state == UNCHECKED and self._runner.store:
            return self._runner.store_unchecked(result)
        # A run that was cut off has no fingerprint, and simulating it again might never end.
        return record.run or (self._keep(result.attempt) if record.fingerprint else "")

    def _add(self, record: RunRecord) -> str:
        """Count `record`, and return the folder of the valid run whose place it takes, if any."""
        self.has_failure = self.has_failure or record.is_failure
        self._spare_runs.add(record)
        must_stay = self._has_new_accepted(record) or self._has_new_traceback(record)
        if self._has_new_accepted(record):
            self._kept_accepted.update(record.accepted_causes)
        if record.state == COUNTED or record.is_finding:
            self._causes_like(record).update(record.causes)
            self._kept_guarantees |= _guarantees_broken(record)
        elif record.run:
            self._kept_groups.add(group_of(record))
        self.tally.add(record)
        is_valid_seed = record.state == COUNTED and record.valid is True
        if not (is_valid_seed and self._is_better_example(record)):
            return ""
        self.valid_example = record
        # In real time each workload keeps one, and each has its own folder in the store.
        key = None if self._is_simulated else Path(record.run).parent
        older = self._valid_runs.get(key, "")
        self._valid_runs[key] = "" if must_stay else record.run
        return older

    def _causes_like(self, record: RunRecord) -> set[Cause]:
        # Harmless causes must not count towards the limit for those that decide the verdict.
        return self._kept_causes[record.valid, record.is_finding]

    def _is_better_example(self, record: RunRecord) -> bool:
        """Prefer the run that has exercised most."""
        best, exercised = self.valid_example, self._searching.exercised
        return (
            not self._is_simulated
            or best is None
            or exercised(record.facts) > exercised(best.facts)
        )


def _has_new_cause(record: RunRecord, known: set[Cause]) -> bool:
    return not known.issuperset(record.causes) and len(known) < CAUSES_KEPT_MAX


def _guarantees_broken(record: RunRecord) -> set[str]:
    """One cause may break only a rule of Raft in one seed, and lose a write in the next."""
    signs = record.signs if record.valid is False and record.state == COUNTED else ()
    return {sign.meaning for sign in signs if sign.guarantee or sign.promise == "data"} - {""}
