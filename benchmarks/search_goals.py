"""Whether searches reach their goals, and stay calm on a busy machine.

    python benchmarks/search_goals.py nights [--budget 2m] [--rebuild]
    python benchmarks/search_goals.py advice [--budget 2m]
    python benchmarks/search_goals.py busy [--budget 2m] [--times 5] [--system etcd]

``nights`` makes three nights, and prints the kinds of crash that each has tried. With ``--rebuild``
the server changes between them. ``advice`` repeats a thin search with the budget that it advises.
``busy`` counts the verdicts of searches beside two processes that only compute. The system is a
copy of the example store, unless ``--system`` names another.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PLAN = """
name = "goals"
[[entries]]
name = "store"
search = true
budget = "{budget}"
scenario = {{ system = "{system}" }}
"""


def reprise(folder: Path, *words: str) -> dict:
    """Return the JSON of a command."""
    command = [ROOT / "reprise", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return json.loads(done.stdout or json.dumps({"valid": done.stderr}))


def search(folder: Path, system: str, budget: str) -> dict:
    """Search, and print one line about that."""
    found = reprise(folder, "search", "--system", system, "--budget", budget)
    print(f"{budget}: {described(found)}", flush=True)
    return found


def described(found: dict) -> str:
    """Return the verdict, and how many goals were tried."""
    faults = Counter(state for row in found.get("everyday", {}).values() for state in row.values())
    states = Counter(found.get("crash_states", {}))
    listed = faults.total() - faults["nothing to strike"] - faults["no effect"]
    findings = "".join(f"; {finding['what']}" for finding in found.get("evidence", [])[:1])
    return (
        f"valid {found['valid']}{' but thin' * bool(found.get('thin'))}; "
        f"{faults['tried'] + faults['tried earlier']} of {listed} faults; "
        f"{states['kinds_tried']} of {states['kinds']} kinds of crash, "
        f"{states['kinds_tried_earlier']} of them earlier, in {states['states']} states of "
        f"{states['recordings']} recordings, {states['recordings_missing']} more to record"
        f"{findings}"
    )


def nights(folder: Path, given: argparse.Namespace) -> None:
    """Print what each of three nights knows."""
    (folder / "plan.toml").write_text(PLAN.format(budget=given.budget, system=given.system))
    for number in range(1, 4):
        reprise(folder, "nightly", "plan.toml")
        night = max((folder / "store/nights/goals").glob("2*"))
        stored = (json.loads(file.read_text()) for file in night.rglob("results.json"))
        search = next(results["search"] for results in stored if "search" in results)
        print(f"night {number}: {described(search)}")
        if given.rebuild:
            with (folder / "server.py").open("a") as server:
                server.write(f"BUILD = {number}\n")


def advice(folder: Path, given: argparse.Namespace) -> None:
    """Follow the advice of one search."""
    if thin := search(folder, given.system, given.budget).get("thin"):
        search(folder, given.system, thin["budget"])


def busy(folder: Path, given: argparse.Namespace) -> None:
    """Count the verdicts."""
    with ExitStack() as stack:
        for _ in range(2):
            process = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: 0"]))
            stack.callback(process.kill)
        found = [search(folder, given.system, given.budget) for _ in range(given.times)]
    print(dict(Counter(str(search["valid"]) for search in found)))


def main() -> None:
    """Make one of the measurements in a temporary folder."""
    parts = {part.__name__: part for part in (nights, advice, busy)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=parts)
    parser.add_argument("--system", default="./system.py")
    parser.add_argument("--budget", default="2m")
    parser.add_argument("--times", type=int, default=5)
    parser.add_argument("--rebuild", action="store_true")
    parser.add_argument("--keep", action="store_true", help="leave the folder with the runs")
    given = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="reprise-goals-"))
    try:
        shutil.copytree(ROOT / "examples/raft_store", folder, dirs_exist_ok=True)
        parts[given.part](folder, given)
    finally:
        if given.keep:
            print(folder)
        else:
            shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
