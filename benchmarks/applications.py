"""Whether the default search finds the bugs that application_bugs.py plants in the example
applications, and whether the correct versions pass.

    python benchmarks/applications.py [--only outbox,sim] [--seed 570000] [--out FOLDER]

A bug must be found in four of five simulated searches of two minutes, and in two of three in the
world local. A find counts only with the cause that the bug has.
A correct version must pass ten minutes in each world. The exit code is 1 if a row is wrong.

Each search leaves its result in the folder, so the same command goes on after an interrupt. Give
another folder after a change of the code. Words after ``--`` go to the searches.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from application_bugs import BUGS, copy_with

ROOT = Path(__file__).parents[1]
CORRECT = "correct"
BUG_BUDGET_S = 120
CORRECT_BUDGET_S = 600
NEEDED_OF_SEARCHES = {"sim": (4, 5), "local": (2, 3)}
CAUSES = {
    "duplicated": "jobs: no-job-takes-effect-twice",
    "lost": "jobs: every-acknowledged-job-takes-effect",
}
SEEDS_APART = 1001


class Row(NamedTuple):
    """One version of an application in one world."""

    application: str
    version: str
    world: str


def rows() -> Iterator[Row]:
    """Yield the bugs first, because the correct versions take longest."""
    for world in NEEDED_OF_SEARCHES:
        for application, bugs in BUGS.items():
            yield from (Row(application, name, world) for name in bugs)
    for world in NEEDED_OF_SEARCHES:
        yield from (Row(application, CORRECT, world) for application in BUGS)


def search(row: Row, seed: int, options: argparse.Namespace) -> dict[str, Any]:
    """Return the result of one search, which runs only if the folder does not have it yet."""
    folder = options.out.resolve() / "-".join([*row, str(seed)])

    def prepare() -> list[str]:
        bug = BUGS[row.application].get(row.version)
        system = copy_with(row.application, bug, folder / "project")
        budget_s = CORRECT_BUDGET_S if row.version == CORRECT else BUG_BUDGET_S
        where = [f"--system={system}", f"--world={row.world}"]
        return [*where, f"--seed={seed}", f"--budget={budget_s}s"]

    return stored_search(folder, prepare, options.words)


def stored_search(
    folder: Path, prepare: Callable[[], list[str]], words: list[str]
) -> dict[str, Any]:
    """Return the result that the folder has for the user's words, or search and store it.

    `prepare` makes what the search needs, and returns its arguments.
    """
    stored = folder / "result.json"
    if stored.exists() and (result := json.loads(stored.read_text()))["words"] == words:
        return result
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    command = [sys.executable, "-m", "reprise.commands.cli", "search", "--json", "--quiet"]
    command += [*prepare(), f"--store={folder / 'store'}", *words]
    began_s = time.monotonic()
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=False)
    summary = json.loads(done.stdout.splitlines()[-1]) if done.stdout else {}
    if "seeds" not in summary:
        sys.exit(f"the search in {folder} ended without a verdict (exit code {done.returncode})")
    result = {
        "words": words,
        "seconds": time.monotonic() - began_s,
        "load": os.getloadavg()[0],
        "summary": summary,
    }
    unfinished = stored.with_suffix(".part")
    unfinished.write_text(json.dumps(result))
    unfinished.rename(stored)
    return result


def is_right(row: Row, summary: dict[str, Any]) -> bool:
    """Return whether a search has passed a correct version, or found a bug by its cause."""
    if row.version == CORRECT:
        return summary["valid"] is True
    wanted = CAUSES[BUGS[row.application][row.version].symptom]
    return summary["valid"] is False and wanted in causes_of(summary)


def causes_of(summary: dict[str, Any]) -> list[str]:
    """Return the causes of the seeds that were not valid, without where a node is stuck."""
    return [group["cause"].partition(" (stuck in ")[0] for group in summary["causes"]]


def score(row: Row, options: argparse.Namespace) -> bool:
    """Print the searches of one row, and return whether enough of them were right."""
    needed, searches = (1, 1) if row.version == CORRECT else NEEDED_OF_SEARCHES[row.world]
    if options.once:
        needed = searches = 1
    right = 0
    for seed in range(options.seed, options.seed + searches * SEEDS_APART, SEEDS_APART):
        result = search(row, seed, options)
        summary = result["summary"]
        right += is_right(row, summary)
        print(
            f"    from seed {seed}: valid={summary['valid']}, {summary['seeds']} seeds,",
            f"{result['seconds']:.0f} s, load {result['load']:.1f}",
            "; ".join(causes_of(summary)),
            flush=True,
        )
    verdict = "right" if right >= needed else "WRONG"
    print(f"{' '.join(row):40}{right} of {searches}  {verdict}", flush=True)
    return right >= needed


def main() -> int:
    """Score each row."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="words that a row must all have")
    parser.add_argument("--once", action="store_true", help="one search for each row; no score")
    parser.add_argument("--seed", type=int, default=570_000)
    parser.add_argument("--out", type=Path, default=ROOT / "store" / "applications")
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    chosen = [row for row in rows() if {*options.only.split(",")} <= {"", *row}]
    if not chosen:
        parser.error(f"no row has all of {options.only}; name an application, a bug or a world")
    scores = [score(row, options) for row in chosen]
    return 0 if all(scores) else 1


if __name__ == "__main__":
    sys.exit(main())
