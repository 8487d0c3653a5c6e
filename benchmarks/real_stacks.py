"""How long a search of a real stack takes for the faults that bb0d2ea6 had on its list, and what
its processor time is spent on, beside that commit.

    python benchmarks/real_stacks.py [--only rq,local] [--times 3] [--out FOLDER] [--alone]

The stacks are the example on RQ, and procrastinate with the workarounds that bb0d2ea6 needs. Both
commits search each in turns, with the defaults and the same seeds, until each of these faults has
been completed in a valid seed. The table has the medians. Processor time is sampled from the
processes of the search, so one that lives for less than a sample is left out.

Each search leaves its result in the folder, so the same command goes on after an interrupt. Give
another folder after a change of the code. With ``--alone`` only this checkout searches.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import psutil
from other_commit import ROOT, clone_commit

BASE = "bb0d2ea6"
BUDGET = "15m"
FIRST_SEED, SEEDS_APART = 870000, 1001
SAMPLE_S = 0.25
PROCRASTINATE = ROOT / "benchmarks" / "real_stacks" / "procrastinate"
RQ = ROOT / "examples" / "applications" / "rq_on_redis"

_OWN = ("clean stop", "crashes at messages", "kill of one process", "kill", "long pause")
_OF_DATABASE = [f"db: {fault}" for fault in ("restart", "power loss", "lost replies", "partition")]
_OF_MAIN = [f"system: {fault}" for fault in (*_OWN, "burst", "power loss")]


class Stack(NamedTuple):
    """The file of a system, and its list of faults at `BASE`."""

    system: Path
    entries: list[str]


STACKS = {
    "rq": Stack(
        RQ / "system.py", [*_OF_DATABASE, *_OF_MAIN, *(f"worker: {fault}" for fault in _OWN)]
    ),
    "procrastinate": Stack(PROCRASTINATE / "with_workarounds.py", [*_OF_DATABASE, *_OF_MAIN]),
}

_REPORTING = """
import json, os, sys
source = os.environ["CHECKOUT"] + "/src"
assert os.path.isdir(source), "the commit is older than 0.3"
sys.path.insert(0, source)
from reprise.commands.campaign.search.recorder import SearchRecorder
from reprise.commands.cli.__main__ import main
from reprise.harness.checkers.run.episode_facts import PLANNED_DONE

def record(self, result, record=SearchRecorder.record, **more):
    facts = result.record.facts if result.record.valid is True else {}
    with open(os.environ["SEEDS_FILE"], "a") as file:
        print(json.dumps([*facts.get(PLANNED_DONE, ())]), file=file)
    return record(self, result, **more)

if __name__ == "__main__":
    SearchRecorder.record = record
    sys.exit(main())
"""
"""The command line of either commit, which also writes down the entries that each seed has done."""


def part_of(words: list[str]) -> str:
    """Return which part of a search the process with this command is."""
    command = " ".join(words)
    if "reprise.cluster.worlds.disks.mounted" in command:
        return "disk of the database" if "/db-1/" in command else "other disks"
    if "postgres" in command[:40] or "redis-server" in command[:40]:
        return "database"
    if any(program in command for program in ("app.py", "shop.py", "rq.cli")):
        return "application"
    return "rest of Reprise"


def sample(search: psutil.Process, seen: dict[tuple[int, float], tuple[str, float]]) -> None:
    """Note the part and the processor seconds of each process of the search."""
    with suppress(psutil.Error):
        for process in [search, *search.children(recursive=True)]:
            with suppress(psutil.Error), process.oneshot():
                if words := process.cmdline():
                    seen[process.pid, process.create_time()] = (
                        part_of(words),
                        sum(process.cpu_times()[:2]),
                    )


def measure(
    checkout: Path, stack: Stack, words: list[str], folder: Path, python: Path
) -> dict[str, Any]:
    """Search until the list is done. Return the seconds, in all and of each part."""
    shutil.rmtree(folder, ignore_errors=True)
    # Inside this checkout, all its files would count as the user's project.
    system = shutil.copytree(stack.system.parent, folder / "project") / stack.system.name
    seeds, script = folder / "seeds.jsonl", folder / "reporting.py"
    seeds.write_text("")
    script.write_text(_REPORTING)
    variables = {"SEEDS_FILE": str(seeds), "CHECKOUT": str(checkout)}
    command = [str(python), "-P", str(script), "search", f"--system={system}", *words]
    command += [f"--budget={BUDGET}", f"--store={folder / 'store'}", "--quiet"]
    seen: dict[tuple[int, float], tuple[str, float]] = {}
    left, began_s = {*stack.entries}, time.monotonic()
    with (folder / "output.txt").open("w") as output:
        search = psutil.Popen(
            command, cwd=checkout, env=os.environ | variables, stdout=output, stderr=output
        )
        try:
            while left and search.poll() is None:
                sample(search, seen)
                time.sleep(SAMPLE_S)
                done = seeds.read_text().split("\n")[:-1]
                left.difference_update(*map(json.loads, done))
            took_s = time.monotonic() - began_s
        finally:
            if search.poll() is None:
                search.terminate()
            search.wait()
    if left:
        sys.exit(f"the search in {folder} has ended without {', '.join(sorted(left))}")
    parts = defaultdict[str, float](float)
    for part, seconds in seen.values():
        parts[part] += seconds
    return {"seconds": took_s, "seeds": len(done), **parts}


def python_with(requirements: Path, environment: Path) -> Path:
    """Return the Python of an `environment` that has Reprise's packages and those of a stack."""
    python = environment / "bin" / "python"
    if not python.exists():
        subprocess.run([sys.executable, "-m", "venv", environment], check=True)
    needed = (ROOT / "requirements-dev.lock", requirements)
    install = [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*install, *(f"--requirement={file}" for file in needed)], check=True)
    return python


def print_medians(row: str, results: dict[str, list[dict[str, Any]]]) -> None:
    """Print each figure of the commits, and their ratio."""
    print(row)
    for figure in dict.fromkeys(name for runs in results.values() for name in runs[0]):
        medians = [median(run.get(figure, 0) for run in runs) for runs in results.values()]
        ratio = f"{medians[-1] / medians[0]:6.2f}" if len(medians) > 1 and medians[0] else ""
        print(f"  {figure:22}", *(f"{seconds:8.1f}" for seconds in medians), ratio, flush=True)


def main() -> None:
    """Measure the chosen rows."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="stacks and worlds, with commas")
    parser.add_argument("--times", type=int, default=3)
    parser.add_argument("--out", type=Path, default=ROOT / "store" / "real-stacks")
    parser.add_argument("--alone", action="store_true")
    options = parser.parse_args()
    out, only = options.out.resolve(), {*options.only.split(",")}
    out.mkdir(parents=True, exist_ok=True)
    if not (base := out / BASE).exists():
        clone_commit(BASE, base)
    python = python_with(PROCRASTINATE / "requirements.txt", out / "environment")
    checkouts = {"now": ROOT} if options.alone else {BASE: base, "now": ROOT}
    print(" " * 24, *(f"{name:>8}" for name in checkouts))
    for name in [name for name in STACKS if name in only] or STACKS:
        for world in [world for world in ("local", "sim") if world in only] or ("local", "sim"):
            results: dict[str, list[dict[str, Any]]] = {commit: [] for commit in checkouts}
            for turn in range(options.times):
                words = [f"--world={world}", f"--seed={FIRST_SEED + turn * SEEDS_APART}"]
                for commit, checkout in checkouts.items():
                    folder = out / f"{name}-{world}-{turn}-{commit}"
                    if not (stored := folder / "result.json").exists():
                        result = measure(checkout, STACKS[name], words, folder, python)
                        stored.write_text(json.dumps(result))
                    results[commit].append(json.loads(stored.read_text()))
            print_medians(f"{name} in {world}", results)


if __name__ == "__main__":
    main()
