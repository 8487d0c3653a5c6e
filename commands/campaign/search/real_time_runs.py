"""The seeds of a search whose runs take place in real time, and cannot be repeated exactly.

Each run is stored while it runs. Those that did not pass stay, and so does the newest, because
``latest`` leads there. A seed that is unknown runs once more: a busy machine may have been the cause.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from commands.campaign.search.attempt import Attempt
from commands.campaign.search.parallel_runs import AttemptResult, RunBrief
from commands.campaign.systems.repeats import LOST_MAX
from harness.errors import RunFailed
from harness.records.cause_groups import cause_of
from harness.run_result import Summary
from harness.scenario import Scenario

__all__ = ["RealTimeRuns"]


class RealTimeRuns:
    """A `commands.campaign.search.parallel_runs.SeedRunner`; `run` runs and stores a scenario."""

    side_by_side = False
    interruptible = False

    def __init__(self, run: Callable[[Scenario], Summary]) -> None:
        self._run = run
        self._lost = 0

    def carry_out(self, attempt: Attempt, *, checked: bool, until: float) -> AttemptResult:
        """See `SeedRunner`. A second run, if there is time for it, replaces one that is unknown."""
        scenario, began_s = attempt.scenario, time.time()
        try:
            found = self._run(scenario)
        except RunFailed as failure:
            lost = RunBrief(scenario.seed, "unknown", "", {}, 0.0)
            return AttemptResult(attempt, lost, [], {}, failure=str(failure))
        now_s = time.time()
        if found.valid == "unknown" and now_s + (now_s - began_s) <= until:
            with suppress(RunFailed):
                first, found = found, self._run(scenario)
                shutil.rmtree(first.run, ignore_errors=True)
        brief = RunBrief(
            scenario.seed, found.valid, "", {}, 0.0, cause=cause_of(found), run=found.run
        )
        return AttemptResult(attempt, brief, [], {})

    def settle(self, result: AttemptResult, recorded: Sequence[RunBrief]) -> None:
        """See `SeedRunner`. Raises RunFailed if the first run did not start, or `LOST_MAX` did not."""
        if result.failure:
            self._lost += 1
            if not recorded or self._lost == LOST_MAX:
                raise RunFailed(result.failure)
        elif len(recorded) > 1 and recorded[-2].valid is True:
            shutil.rmtree(recorded[-2].run, ignore_errors=True)
