"""What the simulator of unmodified programs costs, beside another checkout of Reprise.

    python benchmarks/time_to_bug.py PART... [--beside CHECKOUT [--kept FILE]]

bugs     CPU seconds until `search --world sim --jobs 1` ends with a failure: three searches for
         each of `BUGS`, and the geometric mean of all
calls    CPU microseconds of a TCP round trip, and of an append with sync
memory   the supervisor's memory after a short and a ten times longer run of each

The rule was fixed before the simulator was tuned. All processes of a search count, from the start
of the command to its page. A search that has used `CAP_S` is ended, and counts as that much. Tune
with other seeds (--shift) and other bugs (--only takes any of `black_box.py`).

With --kept, the searches of the other checkout are written to that file, and not made again if
they are there. Their figures are then from another time, so keep the machine equally busy.
"""

from __future__ import annotations

import argparse
import ctypes
import json
import os
import resource
import shlex
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from statistics import geometric_mean, median

import black_box

from commands.campaign.systems.simulation import run_simulator
from harness.scenario import Scenario

ROOT = black_box.ROOT
BLACK_BOX = f"--system {shlex.quote(str(ROOT / 'benchmarks/black_box_cluster.py'))} -o bug="
BUGS = {
    "redis": "set --system redis -o appendfsync=everysec",
    "postgresql-commit": "set --system postgresql -o synchronous_commit=off",
    "postgresql-skew": (
        "append --system postgresql -o 'isolation=repeatable read' -o promise=serializable"
    ),
    "mariadb": "set --system mariadb -o innodb_flush_log_at_trx_commit=0",
    "etcd": "register --system etcd -o reads=serializable",
    "pysyncobj": "register --system pysyncobj -o reads=local",
    **{bug: BLACK_BOX + bug for bug in black_box.split()[1][::6]},
}
"""Known weaknesses of shipped systems, and every sixth bug that is not in the black-box score."""
SEARCHES, CAP_S = 3, 40.0
FIRST_SEED, SEED_STEP = 100_000, 1009

CALLS = ROOT / "benchmarks/call_costs"
KINDS = {"round-trip": "TCP round trip", "append": "append with sync"}
TIMES, ROUNDS = 10_000, 3
_SUBREAPER = 36


def descendants() -> dict[int, float]:
    """Return the CPU seconds of each process below this one, with those that it has waited for."""
    rows = {}
    for file in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            rows[int(file.parent.name)] = file.read_text().rpartition(")")[2].split()
    found = [os.getpid()]
    for parent in found:
        found += [pid for pid, row in rows.items() if int(row[1]) == parent]
    return {pid: sum(map(int, rows[pid][11:15])) / os.sysconf("SC_CLK_TCK") for pid in found[1:]}


def reprise(checkout: Path, words: str) -> tuple[int | None, float]:
    """Run a command in simulation; return its exit code, None at the cap, and its CPU seconds."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    with tempfile.TemporaryDirectory() as folder:
        command = [checkout / ".venv/bin/python", "-P", checkout / "commands/cli/__main__.py"]
        command += [*shlex.split(words), "--world", "sim", "--quiet", "--store", folder]
        variables = {**os.environ, "TMPDIR": folder}
        process = subprocess.Popen(command, cwd=checkout, env=variables, stdout=subprocess.DEVNULL)
        while process.poll() is None and sum(descendants().values()) < CAP_S:
            with suppress(subprocess.TimeoutExpired):
                process.wait(1)
        code = process.returncode
        while left := descendants():
            for pid in left:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            os.wait()
        process.poll()
    return code, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def search(checkout: Path, bug: str, seed: int) -> float:
    """Return the CPU seconds until a bug is found, at most the cap."""
    words = BUGS.get(bug, BLACK_BOX + bug)
    code, cpu_s = reprise(checkout, f"search {words} --seed {seed} --jobs 1 --budget 1h")
    return min(cpu_s, CAP_S) if code == 1 else CAP_S


def bugs(given: argparse.Namespace) -> None:
    """Search for each bug, with the checkouts in turns."""
    kept = json.loads(given.kept.read_text()) if given.kept and given.kept.exists() else {}
    seconds: dict[Path, list[float]] = {checkout: [] for checkout in given.checkouts}
    for bug in given.only.split(",") if given.only else BUGS:
        place = [*BUGS, bug].index(bug) * SEARCHES
        for number in range(place, place + SEARCHES):
            seed = FIRST_SEED + SEED_STEP * number + given.shift
            for checkout, figures in seconds.items():
                name = f"{bug} {seed}"
                if checkout != ROOT and name not in kept:
                    kept[name] = search(checkout, bug, seed)
                    if given.kept:
                        given.kept.write_text(json.dumps(kept))
                figures.append(search(ROOT, bug, seed) if checkout == ROOT else kept[name])
        columns = [" ".join(f"{one:5.1f}" for one in row[-SEARCHES:]) for row in seconds.values()]
        print(f"{bug:18}", "  | ".join(columns), flush=True)
    for checkout, figures in seconds.items():
        missed = f"{figures.count(CAP_S)} of {len(figures)} missed"
        print(f"{checkout}: {geometric_mean(figures):.2f} CPU s, {missed}")


def built(folder: str) -> str:
    """Return the program that makes the calls."""
    subprocess.run(["cc", "-O1", "-o", f"{folder}/calls", CALLS / "calls.c"], check=True)
    return f"{folder}/calls"


def calls(given: argparse.Namespace) -> None:
    """Subtract a run without the calls from one with them."""
    with tempfile.TemporaryDirectory() as folder:
        run = f"run set --system {shlex.quote(str(CALLS / 'system.py'))} -o program={built(folder)}"
        run += " --seed 1 --nemesis none --time-limit 1 --rate 20"
        for kind, name in KINDS.items():
            micros: dict[Path, list[float]] = {checkout: [] for checkout in given.checkouts}
            for checkout in ROUNDS * given.checkouts:
                (code, empty_s), (other, full_s) = (
                    reprise(checkout, f"{run} -o kind={kind} -o times={times}")
                    for times in (0, TIMES)
                )
                if (code, other) != (0, 0):
                    sys.exit(f"{checkout}: a run of {kind} has not passed")
                micros[checkout].append((full_s - empty_s) / TIMES * 1e6)
            for checkout, figures in micros.items():
                print(f"{checkout}: {name}: {median(figures):.0f} µs", flush=True)


def memory(_given: argparse.Namespace) -> None:
    """Measure this checkout, in runs that are stored."""
    with tempfile.TemporaryDirectory() as folder:
        program = built(folder)
        for kind, name in KINDS.items():
            for times in (3 * TIMES, 30 * TIMES):
                scenario = Scenario(
                    workload="set",
                    system=str(CALLS / "system.py"),
                    nodes=1,
                    nemesis=["none"],
                    time_limit_s=1,
                    options={"program": program, "kind": kind, "times": times},
                )
                ending = run_simulator(scenario, folder=tempfile.mkdtemp(dir=folder))
                used = ending.obstacle or f"{ending.memory_bytes >> 20} MB"
                print(f"{name}, {times:,} times: {used}", flush=True)


def main() -> None:
    """Run the parts that are named."""
    parts = {part.__name__: part for part in (bugs, calls, memory)}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("parts", nargs="+", choices=parts)
    parser.add_argument("--beside", type=Path, help="another checkout, with its .venv")
    parser.add_argument("--kept", type=Path, help="a file for the searches of that checkout")
    parser.add_argument("--not-this", action="store_true", help="measure only that checkout")
    parser.add_argument("--only", default="", help="bugs, separated by commas")
    parser.add_argument("--shift", type=int, default=0, help="added to every seed")
    given = parser.parse_args()
    given.checkouts = [ROOT] * (not given.not_this)
    given.checkouts += [given.beside.resolve()] if given.beside else []
    ctypes.CDLL(None).prctl(_SUBREAPER, 1, 0, 0, 0)  # or the time of orphans would be lost
    for checkout in given.checkouts:  # a simulated node cannot keep what it has compiled
        compile_all = [checkout / ".venv/bin/python", "-m", "compileall", "-q", "-x", r"/\.", "."]
        subprocess.run(compile_all, cwd=checkout, check=True)
    for name in given.parts:
        parts[name](given)


if __name__ == "__main__":
    main()
