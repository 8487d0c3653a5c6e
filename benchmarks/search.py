"""What a search gains by a second process, and what it costs to hand runs out.

The same seeds of the usual scenario of the registry (6 s of load, as
`reprise search registry --keep-going`) with one process and with two. The ratio of wall times says
what was gained on this machine at this moment, and is at most what a machine with two idle cores
gives; on one that is busy it says little. What does not depend on that is CPU time: that of the
runs, and that of the process which hands them out, which no second core takes away. It is measured
between two numbers of seeds, so that starts of processes do not count, and bounds the ratio: two
cores cannot do both in less than half the sum. Cores that share caches or are shared themselves
make each run dearer, and that shows in the wall times alone.

`--dask SECONDS` measures workers of dask.distributed (docs/search.md) on a machine that others use
too: a search with one worker and a search with two run at the same time, so both meet the same
load, and the seeds that they finish are compared.

    python benchmarks/search.py [--seeds N | --dask SECONDS] [--json]
"""

from __future__ import annotations

import argparse
import json
import time
from multiprocessing import get_context
from multiprocessing.queues import SimpleQueue
from typing import Any

from reprise.commands.campaign.search.dask_pool import LOCAL, dask_pool
from reprise.commands.campaign.search.many_seeds import search
from reprise.commands.campaign.search.mode import SearchMode
from reprise.harness.scenario import Scenario

SCENARIO = Scenario(workload="registry", time_limit_s=6.0)


def searched(seeds: int, jobs: int) -> dict[str, float]:
    """Seconds of a search: by the clock, of its runs, and of this process."""
    own_s = time.process_time()
    found = search(
        SCENARIO,
        seeds=seeds,
        budget_s=None,
        jobs=jobs,
        stop_at_first=False,
        progress=lambda _done, _failed: None,
        keep=lambda _attempt: "",
        mode=SearchMode(self_check=0.0),
    )
    return {
        "wall_s": found.wall_s,
        "runs_s": found.tally.cpu_s,
        "own_s": time.process_time() - own_s,
    }


def measure(seeds: int) -> dict[str, Any]:
    """Search with one process and with two, for a quarter of `seeds` and for all of them."""
    few = max(1, seeds // 4)
    alone, pair = [[searched(count, jobs) for count in (few, seeds)] for jobs in (1, 2)]

    def each_ms(of: list[dict[str, float]], what: str) -> float:
        return 1000 * (of[1][what] - of[0][what]) / (seeds - few)

    run_ms, handing_ms = each_ms(pair, "runs_s"), each_ms(pair, "own_s")
    return {
        "seeds": seeds,
        "run_cpu_ms": round(run_ms, 1),
        "handing_out_cpu_ms": round(handing_ms, 2),
        "ratio_that_cpu_time_allows": round(2 * run_ms / (run_ms + handing_ms), 2),
        "ratio_of_wall_time": round(each_ms(alone, "wall_s") / each_ms(pair, "wall_s"), 2),
    }


def finished_seeds(seconds: float, jobs: int, done: SimpleQueue[tuple[int, list[float]]]) -> None:
    """Search on `jobs` dask workers and report when each seed was finished."""
    times: list[float] = []
    with dask_pool(LOCAL, jobs, print) as workers:
        search(
            SCENARIO,
            seeds=None,
            budget_s=seconds,
            jobs=jobs,
            stop_at_first=False,
            progress=lambda _done, _failed: times.append(time.monotonic()),
            keep=lambda _attempt: "",
            mode=SearchMode(self_check=0.0),
            workers=workers,
        )
    done.put((jobs, times))


def paired(seconds: float) -> dict[str, Any]:
    """Compare the seeds that one and two dask workers finish while both searches run."""
    context = get_context("spawn")
    done = context.SimpleQueue()
    processes = [
        context.Process(target=finished_seeds, args=(seconds, jobs, done)) for jobs in (1, 2)
    ]
    for process in processes:
        process.start()
    times = dict(done.get() for _ in processes)
    began_s = max(of[0] for of in times.values())
    ended_s = min(of[-1] for of in times.values())
    one, two = (sum(began_s < at_s <= ended_s for at_s in times[jobs]) for jobs in (1, 2))
    return {"seeds_of_one_worker": one, "seeds_of_two_workers": two, "ratio": round(two / one, 2)}


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seeds", type=int, default=200)
    parser.add_argument("--dask", type=float, metavar="SECONDS", help="compare dask workers")
    parser.add_argument("--json", action="store_true", help="end with one JSON object")
    options = parser.parse_args()
    result = paired(options.dask) if options.dask else measure(options.seeds)
    for name, value in result.items():
        print(f"{name}: {value}")
    if options.json:
        print(json.dumps(result))


if __name__ == "__main__":
    main()
