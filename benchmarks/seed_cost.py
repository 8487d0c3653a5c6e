"""The CPU time of passing seeds, beside that of another checkout.

    python benchmarks/seed_cost.py OTHER/reprise [--pairs 5]

Each pair searches the same seeds of the toy server that ``new system`` writes.
"""

import argparse
import resource
import subprocess
import tempfile
from pathlib import Path
from statistics import median

REPRISE = Path(__file__).resolve().parents[1] / "reprise"
SEARCH = "search register --system ./mydb.py --nemesis kill --time-limit 2 --jobs 1 --seed 0"
SEEDS = {"sim": 10, "local": 3}


def cpu_s(reprise: Path, words: str, folder: str) -> float:
    """Return the CPU seconds of a command, which must pass, and of its children."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([reprise, *words.split()], cwd=folder, capture_output=True, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main() -> None:
    """Print the medians for each world."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path)
    parser.add_argument("--pairs", type=int, default=5)
    options = parser.parse_args()
    both = (options.other.resolve(), REPRISE)
    with tempfile.TemporaryDirectory() as folder:
        cpu_s(both[0], "new system mydb", folder)
        for world, seeds in SEEDS.items():
            words = f"{SEARCH} --world {world} --seeds {seeds}"
            pairs = [
                [cpu_s(checkout, words, folder) for checkout in both] for _ in range(options.pairs)
            ]
            other_s, own_s = map(median, zip(*pairs, strict=True))
            ratio = median(own / other for other, own in pairs)
            print(f"{world}: {own_s:.2f} s against {other_s:.2f} s; median ratio {ratio:.3f}")


if __name__ == "__main__":
    main()
