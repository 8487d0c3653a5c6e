"""The seeds of a search in simulation. A run is stored by simulating it again.

That is too slow for a system, and with a budget there may be no time for it. So slow runs are
*held*: their worker stores them in a temporary folder, from which the few that are wanted move to
the store.
"""

from __future__ import annotations

import secrets
import shutil
import tempfile
import time
from collections import deque
from collections.abc import Generator, Sequence
from math import inf
from pathlib import Path

from commands.campaign.run.evidence import keeping_evidence
from commands.campaign.run.guarantees import GUARANTEES
from commands.campaign.run.storing import command_of, store_finished
from commands.campaign.run.worker_process import Workers
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import FIRST_RUN_S, NO_BUDGET, Budget
from commands.campaign.search.determinism_check import is_checked
from commands.campaign.search.parallel_runs import (
    Decide,
    has_time_again,
    run_attempts,
    stored_unfinished,
)
from commands.campaign.search.run_brief import NOT_STARTED, REPLACED, TRIAL, AttemptResult, RunBrief
from commands.campaign.subjects.catalogue import subject_of
from harness.errors import RunFailed
from harness.scenario import Scenario
from harness.store import RunFolder, Store

_FIRST_CHECKED = 20


class SimulatedRuns:
    """A `commands.campaign.search.parallel_runs.SeedRunner`. Without a `store` it only runs."""

    is_exact = True

    def __init__(
        self,
        *,
        self_check: float,
        steered: bool,
        stop_at_first: bool,
        store: Store | None = None,
        start_time: str = "",
        slow_seeds: bool = False,
        seeds: int | None = None,
    ) -> None:
        """Of `slow_seeds` not the first is run twice, because that would delay every finding, but
        a later one, at the latest the last of `seeds`.
        """
        first = min(seeds or _FIRST_CHECKED, _FIRST_CHECKED) - 1 if slow_seeds else 0
        self._checked, self._steered = is_checked(self_check, first), steered
        self._slow_seeds = slow_seeds
        self._stop_at_first = stop_at_first
        self._store, self._start_time = store, start_time
        self._budget = NO_BUDGET
        self.late: list[AttemptResult] = []
        self._holding = ""
        self._held: dict[int, AttemptResult] = {}
        """By the number of the attempt."""
        self._losses: dict[int, str] = {}
        """By seed: the losses that matter, as far as the workers have looked for them."""

    def results(
        self,
        decide: Decide,
        jobs: int,
        budget: Budget,
        workers: Workers | None,
    ) -> Generator[AttemptResult, None, None]:
        """Yield the results of attempts, see `run_attempts`."""
        self._budget = budget
        has_budget = budget.end_s < inf
        if self._store is not None and workers is None and (has_budget or self._slow_seeds):
            # It is made with the first run that is held; most searches have none.
            self._holding = f"{tempfile.gettempdir()}/reprise-search-{secrets.token_hex(8)}"
        left_over: list[AttemptResult] = []
        results = run_attempts(
            decide,
            jobs,
            self._checked,
            budget=budget,
            steered=self._steered,
            workers=workers,
            holding=self._holding,
            confirms=self._stop_at_first,
            late=left_over,
        )
        tries: deque[AttemptResult] = deque()
        try:
            for result in results:
                if self._stop_at_first and result.brief.is_failure:
                    results.close()  # other seeds would slow down the run that stores this one
                tries += self._tries_of(result)
                while tries:
                    yield tries.popleft()
        finally:
            results.close()
            self.late += [*tries, *(one for late in left_over for one in self._tries_of(late))]

    def _tries_of(self, result: AttemptResult) -> list[AttemptResult]:
        """Note what a worker has stored and found out, and return the runs that it made."""
        if result.held and not result.brief.aside:
            self._held[result.attempt.number] = result
        if result.losses is not None:
            self._losses[result.brief.seed] = result.losses
        return [result.other_try, result] if result.other_try else [result]

    def keep_aside(self, result: AttemptResult) -> str:
        """See `SeedRunner`. The logs of a run that did not start come from `start_again`."""
        if self._store is None or result.brief.aside == NOT_STARTED:
            return ""
        if result.held:
            return self._move_to_store(result)
        if result.brief.aside in (REPLACED, TRIAL):
            return self._simulate_into_store(result.attempt)
        # It would take too long to simulate it again, so only the reason for the cut is kept.
        return stored_unfinished(result, self._store, self._start_time)

    def drop(self, result: AttemptResult) -> None:
        """See `SeedRunner`."""
        if result.held:
            shutil.rmtree(result.held, ignore_errors=True)

    def settle(self, recorded: Sequence[RunBrief]) -> None:
        """See `SeedRunner`."""
        if self._held:
            shown = most_replayed(recorded).seed
            seeds = {brief.seed for brief in recorded}
            for number, held in [*self._held.items()]:
                is_wanted = held.brief.seed == shown and held.brief.valid is True
                if held.brief.seed in seeds and not is_wanted:
                    self.drop(self._held.pop(number))

    def keep(self, attempt: Attempt) -> str:
        """Store the run of `attempt` and return its folder. A failure runs a second time if there
        is time, so that its caller can compare the two.
        """
        held = self._held.pop(attempt.number, None)
        if held is None or self._wants_again(held):
            return self._simulate_into_store(attempt)
        return self._move_to_store(held)

    def _new_folder(self, scenario: Scenario) -> RunFolder:
        assert self._store is not None
        return self._store.create(subject_of(scenario.system).run_name(scenario), self._start_time)

    def _simulate_into_store(self, attempt: Attempt) -> str:
        scenario, folder = attempt.scenario, self._new_folder(attempt.scenario)
        searching = subject_of(scenario.system).searching
        finished = searching.simulate_into(scenario, attempt.recorded, folder)
        return store_finished(finished, folder).run

    def _move_to_store(self, held: AttemptResult) -> str:
        folder = self._new_folder(held.attempt.scenario)
        for file in Path(held.held).iterdir():
            shutil.move(file, folder.path)
        results = folder.read_results()
        command = command_of(held.attempt.scenario, folder, is_cut_off=results.is_cut_off)
        folder.write_results(results.replace(command=command, started=folder.start_time))
        return str(folder.path)

    def losses_that_matter(self, failed: Scenario, run: RunFolder) -> str:
        """Say which losses a stored failure needs, if the budget has time to find out."""
        if failed.seed in self._losses:
            return self._losses[failed.seed]
        searching = subject_of(failed.system).searching
        return searching.losses_that_matter(failed, run, self._budget.cut_s)

    def close(self) -> None:
        """Remove the runs that are still held."""
        if self._holding:
            shutil.rmtree(self._holding, ignore_errors=True)

    def _wants_again(self, held: AttemptResult) -> bool:
        is_settled = held.brief.valid is True or held.confirmed
        return not is_settled and has_time_again(held.took_s, self._budget.cut_s)

    def start_again(self, lost: AttemptResult) -> None:
        """Raise the error of a run that did not start, if a second start does; in the store it
        leaves its logs.
        """
        scenario = lost.attempt.scenario
        until = max(self._budget.first_end_s, time.time() + FIRST_RUN_S)

        def interrupt() -> None:
            if time.time() > until:
                raise RunFailed(lost.brief.what)

        if self._store is not None:
            subject = subject_of(scenario.system)
            name = subject.run_name(scenario)
            with self._store.new_run(name, self._start_time) as folder, keeping_evidence(folder):
                subject.searching.simulate_into(scenario, lost.attempt.recorded, folder, interrupt)


def most_replayed(briefs: Sequence[RunBrief]) -> RunBrief:
    """Return a valid fresh run that exercised most guarantees, and of those replayed most."""
    return max(
        briefs,
        key=lambda one: (
            one.how == "fresh",
            one.valid is True,
            sum(bool(one.facts.get(fact)) for fact in GUARANTEES),
            one.facts.get("replayed_registrations", 0),
        ),
    )
