"""Whether one file of accepted causes lets safe databases pass, and hides no unsafe setting.

    python benchmarks/known_weaknesses.py [--only redis|postgresql] [--budget 5m] [--jobs 2]

Each database is searched twice with fresh seeds, and power losses may leave zeros. With safe
settings the search must pass and have power losses. With an unsafe setting it must find wrong data
after a fault. Otherwise the exit code is 1.
"""

import argparse
import sys
from pathlib import Path

import reprise

ROOT = Path(__file__).resolve().parents[1]
KNOWN = ROOT / "examples" / "systems" / "known-weaknesses.txt"
STRICT = {"redis": {"aof_load_truncated": "no"}, "postgresql": {"empty_lock_file": "keep"}}
"""With these, the servers refuse to start wherever they would otherwise be helped along."""
UNSAFE = {"redis": {"appendfsync": "everysec"}, "postgresql": {"synchronous_commit": "off"}}


def search(system: str, unsafe: dict[str, str], given: argparse.Namespace) -> bool:
    """Print what a search finds, and return whether that was expected."""
    found = reprise.search(
        system=system,
        options=STRICT[system] | unsafe,
        accept=KNOWN,
        budget=given.budget,
        jobs=given.jobs,
        store=given.store,
    ).data
    print(f"{system}, {unsafe or 'safe'}: valid={found['valid']}, {found['seeds']} seeds")
    for kind in ("accepted", "causes"):
        for cause in found[kind]:
            print(f"  {kind}:", *cause["entries"], flush=True)
    if unsafe:
        entries = [entry for cause in found["causes"] for entry in cause["entries"]]
        return found["valid"] is False and any("; after: " in entry for entry in entries)
    return found["valid"] is True and found["facts"].get("power_losses", 0) > 0


def main() -> None:
    """Search, and count the expected results."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", choices=STRICT)
    parser.add_argument("--budget", default="5m", help="of each search")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--store", type=Path, default=Path("store/known-weaknesses"))
    given = parser.parse_args()
    systems = [given.only] if given.only else STRICT
    results = [search(name, unsafe, given) for name in systems for unsafe in ({}, UNSAFE[name])]
    print(f"{sum(results)} of {len(results)} searches ended as expected")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
