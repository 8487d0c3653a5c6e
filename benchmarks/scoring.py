"""The score of planted bugs: the share of several searches for each that find it.

Every bug gets the same seeds. A search without a verdict is a miss. A bug that no search finds gets
one long search, which its row shows and the score leaves out. The interval says how much the score
of these bugs depends on the seeds; it says nothing about other bugs.

With ``--jepsen 1,6``, each bug also gets a usual Jepsen schedule for as long as a search, once and
then six at a time. That is one run with a random fault about every five seconds, on Reprise's own
disks and checkers, and with the workloads that the search joins. Six load two cores about as a
search does, and find a bug if any of them does.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from math import sqrt
from pathlib import Path
from statistics import NormalDist, median
from typing import Any

from benchmarks.recorded_searches import ROOT, recorded_search
from reprise.cluster.durations import seconds_in

SEED_STEP = 1009
ENDING_S = 5
"""So much of the budget is left for the start and the last reads of a schedule."""
SIDE_BY_SIDE = 3
"""Single schedules for so many bugs share the machine. That leaves two cores half idle."""
JEPSEN_FAULTS = "kill,power,pause,partition,wrong-clock"


def add_options(parser: argparse.ArgumentParser, *, budget: str, store: str) -> None:
    """Add the options that `score` reads."""
    parser.add_argument("--searches", type=int, default=3, help="for each bug")
    parser.add_argument("--budget", default=budget, help="of each search")
    parser.add_argument("--long-budget", default="10m", help="for a bug that none finds; 0: none")
    parser.add_argument("--seed", type=int, default=590_000, help="of the first search")
    parser.add_argument("--store", type=Path, default=Path(store), help="to go on from")
    parser.add_argument(
        "--reprise", type=Path, default=ROOT / "reprise", help="of another checkout"
    )
    parser.add_argument(
        "--jepsen",
        type=lambda counts: [*map(int, counts.split(","))],
        default=[],
        help="also run so many Jepsen schedules at once, such as 1,6",
    )
    parser.add_argument("search", nargs="*", help="more options of the search")


def searched(
    bug: str, words: Sequence[object], given: argparse.Namespace, number: int, budget: str
) -> dict[str, Any]:
    """Return the result of the search with this `number`."""
    options = ["--seed", given.seed + SEED_STEP * number, "--budget", budget, *given.search]
    return recorded_search(given.store / bug, [*words, *options], given.reprise)


def scheduled(
    bug: str, words: Sequence[object], given: argparse.Namespace, number: int, at_once: int
) -> dict[str, Any]:
    """Run schedules at once, and return the result of the first to fail, or else of any."""

    def run(lane: int) -> dict[str, Any]:
        folder = given.store / bug / f"jepsen-{at_once}-{lane}"
        seed = ["--seed", given.seed + SEED_STEP * number + lane]
        return recorded_search(folder, [*words, *seed, *given.search], given.reprise, "run")

    with ThreadPoolExecutor(at_once) as lanes:
        results = [*lanes.map(run, range(at_once))]
    return min(results, key=lambda result: (result["valid"] is not False, result["took_s"]))


def score_schedules(
    bugs: Mapping[str, Sequence[object]], given: argparse.Namespace, faults: str = JEPSEN_FAULTS
) -> None:
    """Print the rows and the total of each number of schedules that was asked for. The words of a
    bug begin with its workload.
    """
    schedule = ["--nemesis", faults, "-o", "interval_s=5", "--rate", 200]
    schedule += ["--time-limit", seconds_in(given.budget) - ENDING_S]

    def tries_of(at_once: int, bug: str) -> list[dict[str, Any]]:
        run = [*bugs[bug], *schedule]
        return [scheduled(bug, run, given, number, at_once) for number in range(given.searches)]

    for at_once in given.jepsen:
        found = 0
        with ThreadPoolExecutor(max(1, SIDE_BY_SIDE // at_once)) as pool:
            for bug, results in zip(bugs, pool.map(partial(tries_of, at_once), bugs), strict=True):
                found += sum(result["valid"] is False for result in results)
                print(f"{bug:35}Jepsen, {at_once} at once: {_row(results)}", flush=True)
        tries = len(bugs) * given.searches
        print(f"Jepsen, {at_once} at once: {found} of {tries} tries find their bug", flush=True)


def score(bugs: Mapping[str, Sequence[object]], given: argparse.Namespace) -> None:
    """Search for each bug with its words, and print its row and the total."""
    finds = {}
    for bug, words in bugs.items():
        results = [
            searched(bug, words, given, number, given.budget) for number in range(given.searches)
        ]
        finds[bug] = sum(result["valid"] is False for result in results)
        print(f"{bug:35}{_row(results)}", flush=True)
    found, searches = sum(finds.values()), len(bugs) * given.searches
    low, high = wilson_interval(found, searches)
    print(f"{found} of {searches} searches find their bug; 95 % interval: {low:.0%} to {high:.0%}")
    for bug, words in bugs.items():
        if not finds[bug] and given.long_budget != "0":
            result = searched(bug, words, given, given.searches, given.long_budget)
            print(f"{bug:35}with {given.long_budget}: {_row([result])}", flush=True)


def wilson_interval(found: int, searches: int) -> tuple[float, float]:
    """Return the 95 % interval of a share."""
    z = NormalDist().inv_cdf(0.975)
    middle = found + z * z / 2
    margin = z * sqrt(found * (searches - found) / searches + z * z / 4)
    return (middle - margin) / (searches + z * z), (middle + margin) / (searches + z * z)


def _row(results: Sequence[Mapping[str, Any]]) -> str:
    finds = [result for result in results if result["valid"] is False]
    parts = [f"{len(finds)} of {len(results)}"]
    if finds:
        parts.append(f"median {median(result['took_s'] for result in finds):.0f} s")
        parts += dict.fromkeys(_finding(result) for result in finds)
    parts += ["unknown" for result in results if result["valid"] == "unknown"]
    parts += [
        f"no verdict: {result['error'][-200:]}" for result in results if result["valid"] is None
    ]
    return "; ".join(parts)


def _finding(result: Mapping[str, Any]) -> str:
    first = result["evidence"][0]
    return f"{first['checker']}: {first['what']}".splitlines()[0][:110]
