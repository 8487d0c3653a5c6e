"""`Planner`: joins the sources of a search's runs (*attempts*). It asks them for the next attempt
in the order of the policy, tells them each result, and collects their goals. Pure.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from math import inf

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goals, a_night_later
from reprise.commands.campaign.judge.run_record import (
    COUNTED,
    CRASH_STATE,
    OF_RECORDINGS,
    TRIAL,
    AttemptKind,
    RunRecord,
)
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.policy import Claim
from reprise.commands.campaign.search.source_turns import SourceTurns, always
from reprise.commands.campaign.search.sources.checklist import (
    AGES,
    Checklist,
    ChecklistProgress,
    Costs,
)
from reprise.commands.campaign.search.sources.crash_states import CrashStates
from reprise.commands.campaign.search.sources.disk_controls import DiskControls
from reprise.commands.campaign.search.sources.fault_rounds import FaultRounds
from reprise.commands.campaign.search.sources.planned_faults import PlannedFaults
from reprise.commands.campaign.search.sources.random_seeds import RandomSeeds
from reprise.commands.campaign.search.sources.seed_series import SeedSeries
from reprise.commands.campaign.search.sources.source import Source
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.interface import Subject
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.records.coverage import Cell
from reprise.harness.scenario import Scenario
from reprise.nemesis.episodes.planned_faults import SeenSites


class Planner:
    """Plans up to `seeds` seeds, after the `earlier` attempts of a search that was interrupted.

    A night goes on from the goals that earlier nights have `listed`. An exploration has `only` one
    source of its own, and the disk controls that this needs.
    """

    def __init__(
        self,
        scenario: Scenario,
        seeds: int | None,
        mode: SearchMode,
        earlier: Iterable[RunRecord],
        subject: Subject | None = None,
        *,
        listed: ChecklistProgress | None = None,
        budget_s: float | None = None,
        only: Source | None = None,
    ) -> None:
        self.scenario, self.mode, self.seeds = scenario, mode, seeds
        self.searching = (subject or subject_of(scenario.system)).searching
        self.runs_by_cell: Counter[Cell] = Counter()
        """How many seeds have reached each cell. Of earlier attempts only the first is known."""
        self.passed: dict[str, dict[str, CheckerResult]] = {}
        """Workload -> the checkers' verdicts on its newest run that passed."""
        self.spent_s: defaultdict[AttemptKind, float] = defaultdict(float)
        """The part of the search's time that each kind of attempt has had."""
        self.checklist = Checklist(
            self._list_with,
            is_repeatable=scenario.simulated,
            cores=mode.cores,
            rank=self.searching.list_rank(scenario) if mode.profiles else "usual",
            earlier=listed,
        )
        self._series = series = SeedSeries(scenario, seeds, mode, self.searching, self.checklist)
        ages = None if listed is None else listed.get(AGES, {})
        self.states = CrashStates(series, self.spent_s, None if seeds else budget_s, ages)
        self.states.survey.recall(earlier)
        for record in earlier:
            self.runs_by_cell.update(record.opened)
            self.checklist.learn_events(record)
        series.recall(record for record in earlier if record.state == COUNTED)
        own: list[Source] = [only or self.states]
        self._controls = DiskControls(series, earlier)
        self._rounds = FaultRounds(series, earlier, seeds, budget_s, self.spent_s)
        if not (only or mode.only_states):
            own = [self._rounds, RandomSeeds(series, earlier), PlannedFaults(series), self.states]
        self._turns = SourceTurns([self._controls, *own], repeatable=scenario.simulated)

    def _list_with(self, seen: SeenSites) -> Costs:
        costs = self.searching.everyday_faults(self.scenario, seen) if self.mode.profiles else {}
        return {fault: cost_s for fault, cost_s in costs.items() if not self.states.tries(fault)}

    def next_attempt(
        self, left_s: float = inf, can_start: Callable[[Claim], bool] = always
    ) -> Attempt | None:
        """Return the next attempt, whose load may last `left_s`. None means that there is none for
        now: a free worker, or a result, may allow more.
        """
        return self._turns.next_attempt(left_s, can_start)

    def spend(self, seconds: float, working: Sequence[Attempt]) -> None:
        """Note that time has passed, which these attempts have shared."""
        for attempt in working:
            kind = CRASH_STATE if attempt.kind in OF_RECORDINGS else attempt.kind
            self.spent_s[kind] += seconds / len(working)

    def end(self, attempt: Attempt, tries: Sequence[AttemptResult], took_s: float) -> None:
        """Take the tries of an attempt as soon as the last has ended."""
        self._turns.end(attempt, tries, took_s)

    def learn_from_trial(self, trial: AttemptResult) -> Sequence[str]:
        """Return the workloads that run alone from now on."""
        self.checklist.learn_events(replace(trial.record, state=TRIAL))
        series = self._series
        return series.workload_turns.learn(trial.record.valid, trial.checkers, series.number)

    def learn_from_round(self, result: AttemptResult) -> None:
        """Take a fault round that has no finding."""
        self._controls.learn(result)
        self._rounds.learn(result)

    def end_seeds(self) -> None:
        """Note that only attempts follow which a pass needs."""
        self._rounds.end_seeds()

    def learn_from_seed(self, result: AttemptResult) -> tuple[Cell, ...]:
        """Return the cells that no earlier seed has covered."""
        self.checklist.learn(result.attempt.number, result.record)
        self._series.learn(result)
        for source in self._turns.sources:
            source.learn(result)
        if result.record.valid is True:
            self.passed[result.attempt.scenario.workload] = result.checkers
        cells = dict.fromkeys(result.cells)
        opened = tuple(cell for cell in cells if cell not in self.runs_by_cell)
        self.runs_by_cell.update(result.cells)
        return opened

    def attempt_of(self, record: RunRecord) -> Attempt:
        """Return the attempt of a fresh simulated seed that an earlier process has run."""
        return self._series.attempt_of(record)

    def goals(self, tally: Tally) -> Goals:
        """Return what the verdict on these attempts asks for."""
        goals = Goals(spent_s=self.spent_s)
        for source in self._turns.sources:
            goals = source.add_goals(goals, tally)
        return goals

    def for_next_night(self, attempts: Sequence[RunRecord]) -> ChecklistProgress:
        """Return where the next search goes on after these attempts."""
        covered = {name for attempt in attempts for name in attempt.covered}
        crashes = [goal.name for goal in self.states.goals if goal.is_in(covered)]
        seen = {*self.checklist.wanted(), *self.states.survey.newest}
        tried = {*self.checklist.tried_now(), *crashes}
        ages = a_night_later(self.checklist.earlier_ages, tried, seen)
        due = {*self.checklist.failed, *self.states.unfinished}
        ages = {name: nights for name, nights in ages.items() if name not in due}
        return {**self.checklist.for_next_search(), **({AGES: ages} if ages else {})}
