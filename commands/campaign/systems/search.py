"""Run a system with one seed after the other until a run fails, and keep the runs that did not pass."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

from commands.campaign.run.jobs import run_real
from commands.campaign.search.many_seeds import NOTHING_YET, SearchState
from commands.campaign.search.parallel_runs import RunBrief
from harness.checkers.checker import merge_valid
from harness.errors import RunFailed
from harness.records.cause_groups import cause_of, grouped
from harness.scenario import Scenario
from harness.store import Store, open_run

__all__ = ["SEEDS", "search_system"]

SEEDS = 20
"""How many seeds are run, unless the user says otherwise: each takes as long as its load."""

LOST_MAX = 3
"""So many runs may end without a verdict because the system did not start; the first must not."""


def search_system(
    scenario: Scenario,
    store: Store,
    start_time: str,
    *,
    seeds: int | None,
    budget_s: float | None,
    stop_at_first: bool,
    progress: Callable[[int, int], None],
    memory: SearchState = NOTHING_YET,
) -> dict[str, Any]:
    """Run `scenario` with its seed and the next ones, for `seeds` runs or `budget_s` seconds, and return
    the summary of the first run that failed, else of the last one.

    Runs that passed are deleted. With a `memory` an earlier search continues. Raises RunFailed if the
    system does not start.
    """
    began_s = time.monotonic() - memory.spent_s
    runs = list(memory.briefs)
    first_seed = runs[-1].seed + 1 if runs else scenario.seed
    lost = 0
    interrupted = False

    def over() -> bool:
        """Return whether a run failed, or the time does not suffice for another of average length."""
        spent_s = time.monotonic() - began_s
        late = budget_s is not None and spent_s + spent_s / len(runs) > budget_s
        return late or (stop_at_first and any(run.valid is False for run in runs))

    for seed in count(first_seed):
        if len(runs) + lost == seeds or (runs and over()):
            break
        try:
            found = run_real(msgspec.structs.replace(scenario, seed=seed), store, start_time)
        except RunFailed:
            lost += 1
            if not runs or lost == LOST_MAX:
                raise
            continue
        except KeyboardInterrupt:
            if not runs:
                raise
            interrupted = True
            break
        brief = RunBrief(seed, found["valid"], "", {}, 0.0, cause=cause_of(found), run=found["run"])
        memory.remember(brief, time.monotonic() - began_s)
        if runs and runs[-1].valid is True:  # the newest run is kept, because `latest` leads there
            shutil.rmtree(runs[-1].run)
        runs.append(brief)
        progress(len(runs), sum(run.valid is not True for run in runs))
    failed = [run for run in runs if run.valid is not True]
    shown = next((run for run in failed if run.valid is False), [*failed, runs[-1]][0])
    folder = open_run(Path(shown.run))
    return {
        **folder.read_results(),
        "run": str(folder.path),
        "report": str(folder.report),
        "valid": merge_valid([run.valid for run in runs]),
        "seeds": len(runs),
        "seeds_unknown": sum(run.valid == "unknown" for run in runs),
        "seeds_not_valid": [run.seed for run in failed],
        "causes": msgspec.to_builtins(grouped(runs)),
        "wall_s": round(time.monotonic() - began_s, 3),
        "interrupted": interrupted,
    }
