"""Whether the default search finds a planted bug for each kind of fault, and whether the same
programs pass without one.

    python benchmarks/planted_faults.py [--only "syncs again,none"] [--budget 10m] [-- --world sim]

No workload and no fault is named. The store of one node has the faults of ``reprise new system``;
the cluster has hooks for its members. Both are in tests/support/fragile. Words after ``--`` go to
the search. The exit code is 1 if a row is wrong.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).parents[1]
sys.path.insert(0, str(ROOT))

from tests.support.fragile.system import MISTAKES  # noqa: E402 - needs the path

ROWS = {
    **{mistake: ("system.py", mistake) for mistake in (*MISTAKES, "none")},
    "members: no copy": ("mirrors.py", "no copy"),
    "members: none": ("mirrors.py", "none"),
}
"""Name -> the system and its mistake."""
CONTROL_SEEDS = "8"
"""Enough for the first runs of a search, which have every kind of fault."""


def is_right(name: str, options: argparse.Namespace, store: str) -> bool:
    """Search one row, and print it."""
    file, mistake = ROWS[name]
    command = [sys.executable, "-m", "reprise.commands.cli", "search", "--json", "--quiet"]
    command += ["--system", f"tests/support/fragile/{file}", "-o", f"mistake={mistake}"]
    command += ["--seeds", CONTROL_SEEDS] if mistake == "none" else ["--budget", options.budget]
    command += ["--store", store, *options.words]
    began_s = time.monotonic()
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=False)
    summary = json.loads(done.stdout.splitlines()[-1])
    right = summary["valid"] is (mistake == "none")
    said = [found["what"].partition("\n")[0] for found in summary["evidence"][:1]]
    print(
        f"{name:32}{'right' if right else 'WRONG':7}{summary['seeds']:3} seeds",
        f"{time.monotonic() - began_s:4.0f} s  {''.join(said)}",
        flush=True,
    )
    return right


def main() -> int:
    """Search each row."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default=",".join(ROWS))
    parser.add_argument("--budget", default="10m")
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as store:
        rows = [is_right(name, options, store) for name in options.only.split(",")]
    return 0 if all(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
