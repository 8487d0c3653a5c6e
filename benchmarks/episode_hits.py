"""How often one episode of a kind shows a tuning bug of the store in backup_store/.

    python benchmarks/episode_hits.py BUG KIND... [--seeds 12] [--first 1000] [--world sim]

A minute of search has time for each kind about once, so a kind must show its bugs in most runs.
All kinds get the same seeds. A run has that episode and the closing crash. With the bug ``none``,
every run that is not valid is a false alarm.
"""

import argparse
import tempfile
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from primary_backup import HALVES, SOURCE, built

import reprise
from reprise.nemesis.episodes.program_schedule import OPENINGS

JOBS = 4


def verdict(program: Path, given: argparse.Namespace, kind: str, seed: int) -> bool | str:
    """Run one episode."""
    result = reprise.run(
        "append+counter+register+set",
        system=str(SOURCE / "system.py"),
        options={"program": str(program), "bug": given.bug},
        world=given.world,
        seed=seed,
        nemesis=["episodes"],
        drawn={"kind": "episodes", "episodes": [kind], "waiting_rate": 20.0},
        time_limit_s=0.7,
        rate=100.0,
        concurrency=3,
        store=program.parent / f"{kind}-{seed}",
    )
    return result.valid


def main() -> None:
    """Print a line for each kind."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bug", choices=[*HALVES["tuning"], "none"])
    parser.add_argument("kinds", nargs="+", choices=sorted(OPENINGS))
    parser.add_argument("--seeds", type=int, default=12)
    parser.add_argument("--first", type=int, default=1000)
    parser.add_argument("--world", choices=["local", "sim"], default="local")
    given = parser.parse_args()
    seeds = range(given.first, given.first + given.seeds)
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(JOBS) as pool:
        program = built(Path(folder))
        for kind in given.kinds:
            found = [*pool.map(partial(verdict, program, given, kind), seeds)]
            counts = f"{found.count(False)} invalid, {found.count('unknown')} unknown"
            print(f"{given.bug:32}{kind:24}{counts}, of {len(found)}", flush=True)


if __name__ == "__main__":
    main()
