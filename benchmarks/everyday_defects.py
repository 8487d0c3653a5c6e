"""Whether the default search finds everyday defects of applications in two minutes, with one job.

    python benchmarks/everyday_defects.py known [--world sim] [--searches 3] [--only half_open]
    python benchmarks/everyday_defects.py further [--controls]

`known` has seven small programs with defects from public reports, on which the search is tuned.
Each must be found in two thirds of its searches, and its correct twin must pass one search.
`further` has six defects of real job libraries, which it installs from PyPI and searches once.
A find counts only with the cause that the defect has. The exit code is 1 if a row is wrong.

Each search leaves its result in the folder, so the same command goes on after an interrupt. Give
another folder after a change of the code. Words after ``--`` go to the searches.
"""

import argparse
import sys
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from applications import BUG_BUDGET_S, CAUSES, ROOT, SEEDS_APART, causes_of, stored_search
from everyday.further.job_libraries import FAULTY, SYSTEMS, installed

PROGRAMS = ROOT / "benchmarks" / "everyday"
# A run whose worker is stuck may end before the jobs are judged.
LOST = {CAUSES["lost"], "rejoin: L3 (no job takes effect)"}
DUPLICATED = {CAUSES["duplicated"]}
LATE = {
    (
        "prompt: jobs-are-done-soon "
        "(assert {call.args[0] for call in self.acknowledged(self.submit)} <= {*effects})"
    )
}
VERDICTS = {True: "VALID", False: "INVALID"}
SEARCHES = {"known": 3, "further": 1}


class Defect(NamedTuple):
    """The causes by which a defect shows, and what to search for it."""

    causes: set[str]
    system: str
    option: str = ""
    workload: str = ""


DEFECTS = {
    "known": {
        "offset_at_sigterm": Defect(LOST, "shop_system.py", "design=close-commits"),
        "commit_retried": Defect(DUPLICATED, "no_worker.py", "design=commit-retry"),
        "half_open": Defect(LOST, "shop_system.py", "design=half-open"),
        "stale_lease": Defect(DUPLICATED, "two_workers.py", "design=stale-lease"),
        "outbox_order": Defect(LOST, "outbox_system.py"),
        "listens_no_more": Defect(LATE, "shop_system.py", "design=no-relisten", "prompt.py"),
        "child_killed": Defect(LOST, "shop_system.py", "design=child-killed"),
    },
    "further": {name: Defect(LOST, SYSTEMS[name], f"library={name}") for name in FAULTY},
}


class Search(NamedTuple):
    """One search of a defect, or of its twin or control."""

    name: str
    has_bug: bool
    seed: int

    @property
    def version(self) -> str:
        return "defect" if self.has_bug else "correct"


def planned(names: list[str], options: argparse.Namespace) -> list[Search]:
    """Return the searches. The correct versions come last, because they take longest."""
    correct = [Search(name, False, options.seed) for name in names]
    if options.controls:
        return correct
    turns = range(options.searches or SEARCHES[options.group])
    seeds = [options.seed + turn * SEEDS_APART for turn in turns]
    faulty = [Search(name, True, seed) for seed in seeds for name in names]
    return faulty + correct if options.group == "known" and not options.no_twins else faulty


def prepare(search: Search, options: argparse.Namespace) -> list[str]:
    """Return the arguments of a search. Its library is installed here, outside the budget."""
    defect = DEFECTS[options.group][search.name]
    folder = PROGRAMS / options.group
    bug = "yes" if search.has_bug else "no"
    if options.group == "further":
        installed(search.name, bug)
    words = [str(folder / defect.workload)] if defect.workload else []
    words += [f"--system={folder / defect.system}", "-o", f"bug={bug}"]
    if defect.option:
        words += ["-o", defect.option]
    words += [f"--world={options.world}", f"--seed={search.seed}"]
    return [*words, f"--budget={BUG_BUDGET_S}s", "--jobs=1"]


def result_of(search: Search, options: argparse.Namespace) -> dict[str, Any]:
    """Return the result of a search, which runs only if the folder does not have it yet."""
    folder = options.out.resolve() / f"{search.name}-{search.version}-{options.world}-{search.seed}"
    return stored_search(folder, partial(prepare, search, options), options.words)


def is_right(search: Search, causes: set[str], summary: dict[str, Any]) -> bool:
    """Return whether a search has passed a correct version, or found a defect by its cause."""
    if search.has_bug:
        return summary["valid"] is False and not causes.isdisjoint(causes_of(summary))
    return summary["valid"] is True


def line_of(search: Search, result: dict[str, Any]) -> str:
    """Return what a search has found, and what it has cost."""
    summary = result["summary"]
    verdict = VERDICTS.get(summary["valid"], "UNKNOWN") + (", thin" if summary.get("thin") else "")
    return (
        f"{search.name:18}{search.version:8}from seed {search.seed}: {verdict:11}"
        f"{result['seconds']:4.0f} s, {summary['seeds']} seeds, load {result['load']:.1f}  "
        + "; ".join(causes_of(summary))
    )


def score(outcomes: dict[tuple[str, str], list[bool]]) -> bool:
    """Print the score, and return whether two thirds of each row's searches were right."""
    rows = defaultdict(list)
    for (name, version), right in outcomes.items():
        is_enough = 3 * sum(right) >= 2 * len(right)
        rows[version].append(is_enough)
        verdict = "right" if is_enough else "WRONG"
        print(f"{name:18}{version:8}{sum(right)} of {len(right)}  {verdict}")
    for version, right in rows.items():
        what = "defects are found" if version == "defect" else "correct versions pass"
        print(f"{sum(right)} of {len(right)} {what}")
    return all(map(all, rows.values()))


def main() -> int:
    """Search the chosen defects, and score them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("group", choices=DEFECTS)
    parser.add_argument("--world", choices=("local", "sim"), default="local")
    parser.add_argument("--searches", type=int, help="for each defect: 3 if it is known, else 1")
    parser.add_argument("--only", help="names of defects, with commas between them")
    parser.add_argument("--controls", action="store_true", help="only the controls or twins")
    parser.add_argument("--no-twins", action="store_true", help="only the defects")
    parser.add_argument("--seed", type=int, default=670_000)
    parser.add_argument("--out", type=Path, default=ROOT / "store" / "everyday-defects")
    parser.add_argument("--at-once", type=int, default=1, help="searches that run side by side")
    parser.add_argument("words", nargs="*")
    options = parser.parse_intermixed_args()
    defects = DEFECTS[options.group]
    names = [*dict.fromkeys(options.only.split(",") if options.only else defects)]
    if not {*names} <= {*defects}:
        parser.error(f"--only takes these names: {', '.join(defects)}")
    if options.at_once < 1 or (options.searches is not None and options.searches < 1):
        parser.error("--at-once and --searches must be at least 1")
    searches = planned(names, options)
    outcomes = defaultdict(list)
    with ThreadPoolExecutor(options.at_once) as pool:
        results = pool.map(partial(result_of, options=options), searches)
        for search, result in zip(searches, results, strict=True):
            print(line_of(search, result), flush=True)
            right = is_right(search, defects[search.name].causes, result["summary"])
            outcomes[search.name, search.version].append(right)
    print()
    return 0 if score(outcomes) else 1


if __name__ == "__main__":
    sys.exit(main())
