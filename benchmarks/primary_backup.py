"""How many planted bugs of a store that is not Raft the default search finds in a minute each.

    python benchmarks/primary_backup.py [--half tuning|scored] [--only BUG,none] [-- --world sim]

The store, in backup_store/, has a primary and backups; it is built with cc. No workload and no
fault is named: it has those of the template. Words after ``--`` go to the search.

The search may be tuned with one half of the bugs, for kinds of schedule and never for a bug. The
other half is only scored. The rule: order the bugs by their kind, those of one kind by the SHA-256
of their names, and deal them out in turn, beginning with tuning.

`scoring.py` has the rule for the score. After an interruption the same command goes on.

The store without a bug, ``none``, is searched last; the exit code is 1 unless it passes.
"""

import argparse
import subprocess
import sys
import tomllib
from hashlib import sha256
from pathlib import Path

ROOT = Path(__file__).parents[1]
sys.path.insert(0, str(ROOT))

from benchmarks.scoring import add_options, score, score_schedules, searched  # noqa: E402 - needs the path

SOURCE = ROOT / "benchmarks" / "backup_store"
BUGS = tomllib.loads((SOURCE / "bugs.toml").read_text())
WORKLOADS = "append+counter+register+set"
_DEALT = sorted(BUGS, key=lambda name: (BUGS[name]["kind"], sha256(name.encode()).hexdigest()))
HALVES = {"tuning": _DEALT[0::2], "scored": _DEALT[1::2]}


def built(folder: Path) -> Path:
    """Build the store in `folder`, and return the program."""
    program = folder / "backup-store"
    sources = sorted(SOURCE.glob("*.c"))
    subprocess.run(["cc", "-O1", "-Wall", "-D_GNU_SOURCE", "-o", program, *sources], check=True)
    return program


def main() -> int:
    """Search each bug, and then the correct store."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--half", choices=[*HALVES], default="tuning")
    parser.add_argument("--only", help="these bugs, with none for the correct store")
    add_options(parser, budget="1m", store="store/primary-backup")
    given = parser.parse_args()
    names = given.only.split(",") if given.only else [*HALVES[given.half], "none"]
    given.store.mkdir(parents=True, exist_ok=True)
    system = ["--system", SOURCE / "system.py", "-o", f"program={built(given.store.resolve())}"]
    if bugs := {name: [*system, "-o", f"bug={name}"] for name in names if name != "none"}:
        score(bugs, given)
        score_schedules({name: [WORKLOADS, *words] for name, words in bugs.items()}, given)
    if "none" not in names:
        return 0
    control = searched("none", [*system, "-o", "bug=none"], given, 0, given.budget)
    print(f"without a bug: valid={control['valid']}")
    return 0 if control["valid"] is True else 1


if __name__ == "__main__":
    sys.exit(main())
