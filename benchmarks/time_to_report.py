"""How long a search in real time takes to report a plain bug, beside another checkout of Reprise.

    python benchmarks/time_to_report.py [--beside CHECKOUT] [--searches 3]

A plain bug shows in any seed with a crash of all nodes, or without any fault. The search names no
workload. Its seconds count from the start of the command to its end; a miss counts as its budget.
The figure is the median of all searches.
"""

import argparse
import shlex
import subprocess
import tempfile
import time
from pathlib import Path
from statistics import median

ROOT = Path(__file__).resolve().parents[1]
BUGS = {
    "redis": "redis -o appendfsync=no",
    "postgresql": "postgresql -o synchronous_commit=off",
    "etcd": "etcd -o reads=serializable",
    "own store": "tests/support/elusive/system.py -o bug=reads-nothing",
}
"""Each has the words after --system."""
FIRST_SEED, SEED_STEP, BUDGET_S = 200_000, 1009, 60


def search(checkout: Path, system: str, seed: int) -> float:
    """Return the seconds until the search has reported a failure."""
    with tempfile.TemporaryDirectory() as store:
        Path(store).chmod(0o755)  # programs of other users have their disks in it
        words = f"search --system {system} --seed {seed} --budget {BUDGET_S} --quiet --store"
        command = [checkout / "reprise", *shlex.split(words), store]
        began_s = time.monotonic()
        done = subprocess.run(command, cwd=ROOT, stdout=subprocess.DEVNULL, check=False)
        return time.monotonic() - began_s if done.returncode == 1 else BUDGET_S


def main() -> None:
    """Search with the checkouts in turns."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--beside", type=Path, help="another checkout, with its .venv")
    parser.add_argument("--searches", type=int, default=3, help="for each bug")
    given = parser.parse_args()
    checkouts = [ROOT, *([given.beside.resolve()] if given.beside else [])]
    seconds: dict[Path, list[float]] = {checkout: [] for checkout in checkouts}
    for number, bug in enumerate([*BUGS] * given.searches):
        for checkout, row in seconds.items():
            row.append(search(checkout, BUGS[bug], FIRST_SEED + SEED_STEP * number))
        print(f"{bug:12}", *(f"{row[-1]:5.1f}" for row in seconds.values()), flush=True)
    for checkout, row in seconds.items():
        print(f"{checkout}: {median(row):.1f} s, {row.count(BUDGET_S)} of {len(row)} missed")


if __name__ == "__main__":
    main()
