"""Seeds per CPU second of `simulation.py` beside simloop's Raft campaign on disks that lose power.

Both simulate five Raft nodes for some 15 seconds: messages take 10-50 ms, 2 % are lost and 2 % come
twice, partitions and restarts strike, and a client proposes every 0.3-1 s. simloop's nodes store
their state in one write, without snapshots, and four invariants are checked; ours are the real
nodes, with everything that judges a run. The two take turns in batches, each in a process of its
own; the figures are the medians of `time.process_time`.

simloop needs Python 3.12 (``pip install simloop``), and its example is only in its repository.

    python benchmarks/rival_simloop.py --python PATH --example simloop/examples/raft [--seeds N]
        [--json]

simloop's example also removes safeguards, and reports after how many seeds each removal was
noticed. The same removals are seeded bugs here, where a checker sees each decision (``reprise bugs
score --only ID``). Seeds there, and here:

    R-P2  one vote per term                                                       3  1
    R-P1  the candidate's log must be up to date                                  1  1
    R-P8  term, vote and log are stored before an answer                          5  1
    R-P9  messages of an earlier term are rejected                                1  2
    R-D1  only entries of the current term are committed by counting              4  1
    R-A4  an append is synced before it is acknowledged                           1  1
    R-A3  a vote is synced before it is sent                          none in 4,000  1
"""

from __future__ import annotations

import argparse
import json
import statistics
import subprocess
import sys
from pathlib import Path

BATCHES = 5
ROOT = Path(__file__).resolve().parent

OURS = """
import sys, time
sys.path.insert(0, sys.argv[1])
import simulation
first, count = int(sys.argv[2]), int(sys.argv[3])
simulation.run_benchmark(first)
began = time.process_time()
for seed in range(first, first + count):
    assert simulation.run_benchmark(seed).results.valid is True, seed
print(count / (time.process_time() - began))
"""

THEIRS = """
import functools, sys, time
example, first, count = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
sys.path[:0] = [example, example + "/tests"]
import simloop, test_chaos_campaign
campaign = functools.partial(test_chaos_campaign._campaign, disks=True)
simloop.explore(campaign, [first])
began = time.process_time()
assert simloop.explore(campaign, range(first, first + count)) is None
print(count / (time.process_time() - began))
"""


def rate(python: str, program: str, folder: Path, first: int, count: int) -> float:
    """Return the seeds per CPU second of one batch."""
    command = [python, "-c", program, str(folder), str(first), str(count)]
    return float(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--python", required=True, help="an interpreter that has simloop")
    parser.add_argument("--example", type=Path, required=True, help="its folder examples/raft")
    parser.add_argument("--seeds", type=int, default=20, help="seeds of each batch")
    parser.add_argument("--json", action="store_true", help="end with one JSON object")
    options = parser.parse_args()
    ours, theirs = [], []
    for batch in range(BATCHES):
        first = batch * options.seeds
        ours.append(rate(sys.executable, OURS, ROOT, first, options.seeds))
        theirs.append(rate(options.python, THEIRS, options.example, first, options.seeds))
    result = {
        "ours_per_s": round(statistics.median(ours), 1),
        "simloop_per_s": round(statistics.median(theirs), 1),
        "ratio": round(statistics.median(a / b for a, b in zip(ours, theirs, strict=True)), 1),
    }
    print(
        f"seeds per CPU second: {result['ours_per_s']}, simloop {result['simloop_per_s']}; "
        f"ratio {result['ratio']}"
    )
    if options.json:
        print(json.dumps(result))


if __name__ == "__main__":
    main()
