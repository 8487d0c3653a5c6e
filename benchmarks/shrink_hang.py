"""What ``reprise shrink`` makes of the hang of eventsourcing within two minutes.

    python benchmarks/shrink_hang.py [--times 3] [--out FOLDER]

Each turn searches from other seeds until a run fails, and shrinks that run. It prints the cause, so
that another failure is not taken for the hang.
"""

import argparse
import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from other_commit import ROOT
from real_stacks import SEEDS_APART, python_with

STACK = ROOT / "benchmarks" / "real_stacks" / "eventsourcing"
FIRST_SEED = 901000


def reprise(python: Path, *words: str) -> dict[str, Any]:
    """Run a command of this checkout, and return its results."""
    command = [str(python), "-P", f"{ROOT}/commands/cli/__main__.py", *words, "--quiet", "--json"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if not done.stdout.strip():
        raise SystemExit(done.stderr)
    results: dict[str, Any] = json.loads(done.stdout.splitlines()[-1])
    return results


def shrunk(python: Path, seed: int, folder: Path) -> dict[str, Any]:
    """Return the summary of shrinking the first failure from `seed` on."""
    shutil.rmtree(folder, ignore_errors=True)
    # Inside this checkout, all its files would count as the user's project.
    project = shutil.copytree(STACK, folder / "project")
    words = [f"--system={project / 'system.py'}", f"--accept={project / 'accepted.txt'}"]
    words += [f"--seed={seed}", "--budget=10m", f"--store={folder / 'store'}"]
    found = reprise(python, "search", *words)
    if found["valid"] is not False:
        raise SystemExit(f"the search in {folder} has found no failure")
    return reprise(python, "shrink", str(folder / "store" / "latest"), "--budget=2m")


def main() -> None:
    """Print a line for each turn."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=3)
    parser.add_argument("--out", type=Path, default=ROOT / "store" / "real-stacks")
    options = parser.parse_args()
    out = options.out.resolve()
    python = python_with(STACK / "requirements.txt", out / "environment")
    for turn in range(options.times):
        summary = shrunk(python, FIRST_SEED + turn * SEEDS_APART, out / f"eventsourcing-{turn}")
        before, after = summary["before"], summary["after"]
        print(
            summary["what"],
            f"  faults {after['faults']} of {before['faults']},"
            f" operations {after['operations']} of {before['operations']}"
            f" ({summary['load_operations']} are load);"
            f" {summary['failed']} of {summary['runs']} runs failed; {summary['wall_s']} s",
            sep="\n",
            flush=True,
        )


if __name__ == "__main__":
    main()
