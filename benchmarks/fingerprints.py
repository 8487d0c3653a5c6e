"""Compare seeds with another commit: ``.venv/bin/python benchmarks/fingerprints.py COMMIT``.

A change that only moves code leaves the fingerprint of every seed as it is. The exit code is 1 if
one differs.
"""

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path

from other_commit import ROOT, checkout_of

RUNS = {
    "reference cluster": ["registry"],
    "Redis": ["set", "--system", "redis", "--world", "sim", "--time-limit", "3"],
}
SEEDS = 10


def fingerprint(checkout: Path, arguments: list[str], seed: int) -> str:
    """Simulate one seed with the source in `checkout`."""
    with tempfile.TemporaryDirectory() as store:
        command = [sys.executable, "-m", "commands.cli", "run", *arguments, "--seed", str(seed)]
        command += ["--store", store, "--json", "--quiet"]
        run = subprocess.run(command, cwd=checkout, stdout=subprocess.PIPE, check=False)
    return str(json.loads(run.stdout)["fingerprint"])


def main() -> int:
    """Print both fingerprints of each seed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    differing = 0
    with checkout_of(parser.parse_args().commit) as other:
        for name, arguments in RUNS.items():
            for seed in range(SEEDS):
                here, there = (fingerprint(checkout, arguments, seed) for checkout in (ROOT, other))
                differing += here != there
                print(f"{name}, seed {seed}: {here} {'=' if here == there else '!='} {there}")
    print(f"{differing} of {len(RUNS) * SEEDS} fingerprints differ")
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main())
