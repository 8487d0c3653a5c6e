"""How many of ten reported mistakes with files the default search finds in two minutes each.

    python benchmarks/file_mistakes.py [--only BUG,none] [--aimed] [-- MORE OPTIONS OF THE SEARCH]

The mistakes come from public reports about programs that keep files. They are planted in one
key-value server with segments, hint files and merges, in file_store/. Each gets one simulated
search with one job, in which no workload and no fault is named. The score is blind only as long as
nobody tunes the search with these mistakes.

`scoring.py` has the rule for the score. After an interruption the same command goes on. The server
without a mistake, ``none``, is searched last; the exit code is 1 unless it passes.

``--aimed`` searches nothing, and proves that the mistakes are real. It runs the episode of each in
bugs.toml, which must be invalid with the mistake, and valid without it.
"""

import argparse
import json
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[1]
sys.path.insert(0, str(ROOT))

from benchmarks.scoring import add_options, score, score_schedules, searched  # noqa: E402 - needs the path

SOURCE = ROOT / "benchmarks" / "file_store"
BUGS = tomllib.loads((SOURCE / "bugs.toml").read_text())
SYSTEM = ["--system", SOURCE / "system.py", "--world", "sim"]
WORKLOADS = "counter+register+set"
VERDICTS = {0: "VALID", 1: "INVALID", 2: "UNKNOWN"}


def scenario(bug: dict[str, Any]) -> str:
    """Return the scenario that is aimed at an entry of bugs.toml."""
    steps = bug["steps"] * bug.get("repeat", 1)
    faults = [(0, "episode", "steps", steps)]
    if "disk_bytes" in bug:
        faults = [
            (0, "limit-disk", "disk_bytes", bug["disk_bytes"]),
            (1, "limit-disk", "disk_bytes", 0),
            (1, "episode", "steps", steps),
        ]
    workload = bug.get("workload", "set")
    lines = [f'workload = "{workload}"', "seed = 1", "rate = 100.0", "time_limit_s = 2.0"]
    lines += [
        f"options.{key} = {json.dumps(value)}" for key, value in bug.get("options", {}).items()
    ]
    for time_s, f, key, value in faults:
        lines += ["[[faults]]", f'f = "{f}"', f"value.{key} = {json.dumps(value)}"]
        lines += [f'when = {{ kind = "at", time_s = {time_s} }}']
        lines += [] if f == "episode" else ['targets = ["n1"]']
    return "\n".join(lines) + "\n"


def is_real(name: str, given: argparse.Namespace) -> bool:
    """Run the aimed episode with and without the mistake, and print both verdicts."""
    folder = given.store / "aimed" / name
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / "scenario.toml"
    file.write_text(scenario(BUGS[name]))
    verdicts = []
    for bug in (name, "none"):
        words = ["run", "--scenario", file, *SYSTEM, "-o", f"bug={bug}", "--store", folder]
        done = subprocess.run([given.reprise, *words], capture_output=True, text=True, check=False)
        (folder / f"{bug}.txt").write_text(done.stdout + done.stderr)
        verdicts.append(VERDICTS.get(done.returncode, f"no verdict: {done.stderr[-200:]}"))
    print(f"{name:35}{verdicts[0]}; without the mistake: {verdicts[1]}", flush=True)
    return verdicts == ["INVALID", "VALID"]


def main() -> int:
    """Search each mistake and then the correct server, or run the aimed episodes."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", help="these mistakes, with none for the correct server")
    parser.add_argument("--aimed", action="store_true", help="run the aimed episodes instead")
    add_options(parser, budget="2m", store="store/file-mistakes")
    parser.set_defaults(searches=1, long_budget="0")
    given = parser.parse_args()
    names = given.only.split(",") if given.only else [*BUGS, "none"]
    if unknown := [name for name in names if name not in (*BUGS, "none")]:
        parser.error(f"bugs.toml lacks {', '.join(unknown)}")
    mistakes = [name for name in names if name != "none"]
    if given.aimed:
        right = sum(is_real(name, given) for name in mistakes)
        print(f"{right} of {len(mistakes)} aimed episodes are right")
        return 0 if right == len(mistakes) else 1
    system = [*SYSTEM, "--jobs", 1]
    if mistakes:
        score({name: [*system, "-o", f"bug={name}"] for name in mistakes}, given)
        runs = {name: [WORKLOADS, *SYSTEM, "-o", f"bug={name}"] for name in mistakes}
        score_schedules(runs, given, faults="kill,power,pause,wrong-clock")  # it has one node
    if "none" not in names:
        return 0
    control = searched("none", [*system, "-o", "bug=none"], given, 0, given.budget)
    print(f"without a mistake: valid={control['valid']}")
    return 0 if control["valid"] is True else 1


if __name__ == "__main__":
    sys.exit(main())
