"""What becomes of the seeds that are under way when a search ends."""

from __future__ import annotations

from concurrent.futures import Future
from itertools import count
from types import SimpleNamespace

import pytest

from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import Budget
from commands.campaign.search.parallel_runs import OutOfTime, run_attempts
from commands.campaign.search.run_brief import AttemptResult, RunBrief
from harness.scenario import Scenario

SHORT = Scenario(workload="register", time_limit_s=0.2)


class Scripted:
    """Workers whose calls end with these verdicts or errors; None: one that never ends."""

    jobs = 2

    def __init__(self, *outcomes):
        self._outcomes, self._numbers = iter(outcomes), count()

    def submit(self, *_):
        future, number, outcome = Future(), next(self._numbers), next(self._outcomes, None)
        if isinstance(outcome, Exception):
            future.set_exception(outcome)
        elif outcome is not None:
            brief = RunBrief(number, outcome, "", {}, 0.0)
            future.set_result(AttemptResult(Attempt(number, SHORT), brief, [], {}))
        return future

    def shutdown(self, **_):
        pass


def test_a_failure_behind_a_seed_that_ran_out_of_time_is_reported(monkeypatch) -> None:
    """Results come in order, so the slow seed would otherwise hide it. It is counted too."""
    workers = Scripted(True, OutOfTime(), None, OutOfTime(), True, False, False)
    attempts = iter([Attempt(number, SHORT) for number in range(7)])
    over, late = Budget(end_s=1.0, first_end_s=1.0, slack_s=0.0), []
    clock = SimpleNamespace(time=lambda: 0.999)
    monkeypatch.setattr("commands.campaign.search.parallel_runs.time", clock)

    results = run_attempts(
        lambda: next(attempts, None), 2, lambda _: False, workers=workers, budget=over, late=late
    )

    assert [one.brief.seed for one in results] == [0]
    assert [(one.attempt.number, one.brief.valid, one.brief.aside) for one in late] == [
        (4, True, ""),
        (5, False, ""),
        (6, False, ""),
        (2, "unknown", "unchecked"),
    ]


@pytest.mark.slow
def test_a_search_that_ends_does_not_wait_for_its_other_seeds() -> None:
    """They would take hours; the timeout of the test ends a wait for them."""
    endless = Scenario(workload="register", time_limit_s=100_000.0)
    attempts = (Attempt(number, endless if number else SHORT) for number in count())
    results = run_attempts(lambda: next(attempts), 2, lambda _: False)

    assert next(results).attempt.number == 0
    results.close()


def test_the_results_of_a_system_do_not_wait_long_for_a_slow_seed(monkeypatch) -> None:
    """The first seed never ends; far more than were started with it get their turn."""
    monkeypatch.setattr("commands.campaign.search.parallel_runs._SLOW_S", 0.0)
    scenario = Scenario(workload="set", system="redis")
    attempts = (Attempt(number, scenario) for number in count())
    workers = Scripted(None, *[True] * 50)
    results = run_attempts(lambda: next(attempts), 2, lambda _: False, workers=workers)

    assert [next(results).brief.seed for _ in range(50)] == [*range(1, 51)]
