"""False alarms: default seeds of every workload without a seeded bug, and how many are not valid.

The cluster is correct as far as anybody knows, so an invalid seed is a mistake of a checker, of a
fault that the cluster need not survive, or a new bug: look at it. An unknown seed proved nothing
and wasted its time. The seeds are those of `./reprise search WORKLOAD --seed FIRST`.

    python benchmarks/false_alarms.py [--seeds N] [--first SEED] [--only set,register] [--jobs N]
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from typing import Any

from reprise.commands.campaign.judge.run_record import COUNTED
from reprise.commands.campaign.search.many_seeds import search
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.subjects.reference.subject import USUAL
from reprise.harness.scenario import Scenario
from reprise.workloads.catalogue import ON_REFERENCE

SHOWN_MAX = 10


def measure(workload: str, first: int, seeds: int, jobs: int) -> dict[str, Any]:
    """Run default seeds of `workload`; return the counts and causes of those that are not valid."""
    began_s = time.monotonic()
    found = search(
        Scenario(workload=workload, seed=first, **USUAL["sim"]),
        seeds=seeds,
        budget_s=None,
        jobs=jobs,
        stop_at_first=False,
        progress=lambda _done, _failed: None,
        keep=lambda _attempt: "",
        mode=SearchMode(profiles=True, self_check=0.0),
    )
    tally = found.tally
    invalid = tally.ended[COUNTED, "failed"]
    return {
        "workload": workload,
        "seeds": tally.seeds,
        "invalid": invalid,
        "unknown": tally.not_valid - invalid,
        "cpu_ms": round(1000 * tally.cpu_s / tally.seeds, 1),
        "wall_s": round(time.monotonic() - began_s, 1),
        "not_valid": [(group.seed, group.cause) for group in found.causes],
    }


def main() -> None:
    """Measure and print. Exit with 1 if a seed is invalid."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seeds", type=int, default=200, help="seeds of each workload")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--only", default="", help="workloads, separated by commas")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--mixed", action="store_true", help="always on: the default search")
    parser.add_argument("--json", action="store_true", help="end with one JSON object")
    options = parser.parse_args()
    rows = []
    for workload in options.only.split(",") if options.only else ON_REFERENCE:
        row = measure(workload, options.first, options.seeds, options.jobs)
        rows.append(row)
        print(
            f"{workload:<13}{row['seeds']:>7} seeds{row['invalid']:>5} invalid{row['unknown']:>5} "
            "unknown"
            f"{row['cpu_ms']:>7} ms each",
            flush=True,
        )
        for seed, cause in row["not_valid"][:SHOWN_MAX]:
            print(f"    seed {seed}: {cause}", flush=True)
    seeds, invalid, unknown = (
        sum(row[name] for row in rows) for name in ("seeds", "invalid", "unknown")
    )
    print(f"{seeds} seeds: {invalid} invalid, {unknown} unknown ({100 * unknown / seeds:.2f} %)")
    if options.json:
        print(
            json.dumps({"seeds": seeds, "invalid": invalid, "unknown": unknown, "workloads": rows})
        )
    sys.exit(1 if invalid else 0)


if __name__ == "__main__":
    main()
