"""The black-box score: how many seeded bugs the default search of a system finds, from outside.

Each bug is searched in `black_box_cluster.py` by ``reprise search --system`` and nothing else. The
bugs are those that the catalogue expects a checker of clients to catch. A fixed seed splits them:
twenty are for the score. The search is tuned on the others, but some of its schedules were shaped
with the whole catalogue at hand.

    python benchmarks/black_box.py [--tuning | --only ID,ID] [--searches 3] [-- --world sim]

`scoring.py` has the rule. After an interruption the same command goes on from what --store has.
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

from benchmarks.scoring import add_options, score, score_schedules  # noqa: E402 - needs the path
from reprise.cluster.worlds.tape import Stream  # noqa: E402 - needs the path

NOTICEABLE = [
    "R-A4",
    "R-P1",
    "R-P3",
    "R-P4",
    "R-P2",
    "R-D9",
    "R-P8",
    "R-P9",
    "R-D14",
    "R-A1",
    "R-A2",
    "R-A3",
    "R-A11",
    "R-D8",
    "R-P7",
    "R-A5",
    "R-D1",
    "R-D4",
    "R-D7",
    "R-B1",
    "R-B2",
    "R-B6",
    "P43",
    "R-B11",
    "P42",
    "R-B10",
    "R-D10",
    "R-D12",
    "R-D13",
    "R-P6",
    "R-A8",
    "R-B7",
    "R-B12",
    "R-C1",
    "R-C4",
    "R-C2",
    "R-C8",
    "R-C11",
    "P50",
    "K-1",
    "K-6",
    "K-8",
    "K-12",
    "K-2",
    "K-3",
    "K-4",
    "K-9",
    "K-13",
]
"""Bugs of one Raft group without keys and versions whose `caught_by` has linearizable, set,
isolation, counter, total-queue, availability or errors. Left out: R-E1 and R-E2 need a change of
members, R-A7, R-F1 and R-B8 a disk that fails, and R-D2 a setting of the nodes.
"""
WORKLOADS = "append+counter+queue+register+set"
SPLIT_SEED = 24
SCORED = 20


def split() -> tuple[list[str], list[str]]:
    """Return the bugs for the score, and those for tuning."""
    draw, left = Stream("black box", SPLIT_SEED), list(NOTICEABLE)
    return [left.pop(draw.below(len(left))) for _ in range(SCORED)], left


def main() -> None:
    """Print a line for each bug, and the score."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--tuning", action="store_true", help="the bugs that are not for the score")
    parser.add_argument("--only", default="")
    add_options(parser, budget="2m", store="store/black-box")
    given = parser.parse_args()
    bugs = given.only.split(",") if given.only else split()[given.tuning]
    system = ROOT / "benchmarks/black_box_cluster.py"
    words = {bug: ["--system", system, "-o", f"bug={bug}"] for bug in bugs}
    score(words, given)
    score_schedules({bug: [WORKLOADS, *words[bug]] for bug in bugs}, given)


if __name__ == "__main__":
    main()
