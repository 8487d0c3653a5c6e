"""Do the memory and the closing time of a night's search grow with its seeds?

Each search is the entry of a plan, in a process of its own. Its first 100 seeds are simulated, and
their results are then repeated under new seeds. Everything else is real: planner, recorder, the
night's observer and its file of seeds. Closing lasts from the last seed to the stored result.

The exit code is 1 if the memory grows by more than a half, or closing takes more than twice the
processor time.
"""

import argparse
import json
import multiprocessing
import resource
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

from msgspec.structs import replace

from reprise.commands.campaign.nightly import entry
from reprise.commands.campaign.nightly.loading import build_and_load
from reprise.commands.campaign.run.executor import Inline
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.commands.campaign.search import many_seeds
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.job import run_seeds
from reprise.commands.campaign.search.runner import AttemptOrder, AttemptRunner
from reprise.harness.records.night_folder import open_night, read_runs
from reprise.harness.run_result import Summary

REAL_SEEDS = 100
PLAN = """
name = "long"

[[entries]]
name = "registry"
search = "registry"
budget = "12h"
scenario = {{ seed = 0, bug = {bug} }}
"""


class Figures(NamedTuple):
    """What one search has needed."""

    memory_mb: float
    closing_cpu_s: float
    closing_wall_s: float


def measure(seeds: int, bug: str, *, is_continued: bool) -> Figures:
    """Run the entry in this process. One that `is_continued` first stops before its last seed."""
    results: dict[int, AttemptResult] = {}
    simulate, last_seed = AttemptRunner.run, [0.0, 0.0]

    def repeat(runner: AttemptRunner, order: AttemptOrder) -> AttemptResult | None:
        attempt = order.attempt
        if attempt.number >= REAL_SEEDS:
            earlier = replace(results[attempt.number % REAL_SEEDS], attempt=attempt)
            return earlier.with_record(seed=attempt.scenario.seed, run="")
        result = simulate(runner, order)
        assert result is not None
        results[attempt.number] = result
        return result

    def note_time(*_: int) -> None:
        last_seed[:] = time.process_time(), time.monotonic()

    def search(*arguments: Any, **options: Any) -> Summary:
        summary = run_seeds(*arguments, **options | {"seeds": limit, "progress": note_time})
        return summary.replace(interrupted=limit < seeds)

    with (
        tempfile.TemporaryDirectory() as temporary,
        patch.object(AttemptRunner, "run", repeat),
        patch.object(many_seeds, "executor_for", lambda *_, **__: Inline()),
        patch.object(entry, "run_seeds", search),
        patch.object(entry, "lead_session", ignore),
    ):
        store, text = Path(temporary), PLAN.format(bug=json.dumps(bug))
        plan, _ = build_and_load(store / "plan.toml", text, {}, ignore)
        folder = open_night(store, plan.name, text, 0, "20260101T000000Z").step(0)
        output = entry.EntryOutput(ignore, ignore, ignore)
        for limit in (seeds - 1, seeds) if is_continued else (seeds,):  # noqa: B007 - see `search`
            entry.run_entry(plan.steps[0], 0, store, folder, output=output)
        closing_s = time.process_time() - last_seed[0], time.monotonic() - last_seed[1]
        assert read_runs(folder)[0].seeds == seeds
    return Figures(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024, *closing_s)


def main() -> None:
    """Measure a short and a long search, and compare them."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seeds", type=int, nargs=2, default=[3_000, 300_000])
    parser.add_argument("--bug", default="", help="a seeded bug that fails many seeds, as B-S1")
    parser.add_argument("--continued", action="store_true", help="read all seeds back")
    given = parser.parse_args()
    measured = []
    for seeds in given.seeds:
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
            call = process.submit(measure, seeds, given.bug, is_continued=given.continued)
            measured.append(figures := call.result())
        print(
            f"{seeds:>8,} seeds: {figures.memory_mb:.0f} MB; closing takes "
            f"{figures.closing_cpu_s:.2f} s of processor time, "
            f"{figures.closing_wall_s:.2f} s in all",
            flush=True,
        )
    short, long = measured
    memory, closing = long.memory_mb / short.memory_mb, long.closing_cpu_s / short.closing_cpu_s
    print(f"memory: {memory:.2f} times; closing: {closing:.2f} times")
    sys.exit(memory > 1.5 or closing > 2)


if __name__ == "__main__":
    main()
