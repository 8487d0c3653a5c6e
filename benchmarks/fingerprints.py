"""Compare seeds with another commit: ``.venv/bin/python benchmarks/fingerprints.py COMMIT``.

A change that only moves code leaves the fingerprint of every seed as it is. The exit code is 1 if
one differs.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from other_commit import ROOT, checkout_of, program_of, variables_for

APPLICATION = ROOT / "examples/applications/beanstalkd/system.py"
SIMULATED = ["--world", "sim", "--time-limit", "3"]
REFERENCE = {"reference cluster": ["registry", "--world", "sim"]}
SYSTEMS = {
    "Redis": ["set", "--system", "redis", *SIMULATED],
    "application": ["--system", str(APPLICATION), "--nemesis", "episodes", *SIMULATED],
}


def fingerprint(checkout: Path, arguments: list[str]) -> str:
    """Simulate one seed with the source in `checkout`."""
    with tempfile.TemporaryDirectory() as store:
        command = [*program_of(checkout), "run", *arguments]
        command += ["--store", store, "--json", "--quiet"]
        run = subprocess.run(
            command, env=variables_for(checkout), stdout=subprocess.PIPE, check=False
        )
    return str(json.loads(run.stdout)["fingerprint"])


def main() -> int:
    """Print both fingerprints of each seed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("--only", default="", help="a pattern for the names of the runs")
    parser.add_argument("--seeds", type=int, default=10, help="how many of each kind of run")
    options = parser.parse_args()
    runs = {
        f"{name}, seed {seed}": [*arguments, "--seed", str(seed)]
        for name, arguments in (REFERENCE | SYSTEMS).items()
        for seed in range(options.seeds)
    }
    runs = {name: arguments for name, arguments in runs.items() if re.search(options.only, name)}
    differing = 0
    with checkout_of(options.commit) as other, ThreadPoolExecutor(2) as pool:
        for name, arguments in runs.items():
            here, there = pool.map(fingerprint, (ROOT, other), [arguments] * 2)
            differing += here != there
            print(f"{name}: {here} {'=' if here == there else '!='} {there}", flush=True)
    print(f"{differing} of {len(runs)} fingerprints differ")
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main())
