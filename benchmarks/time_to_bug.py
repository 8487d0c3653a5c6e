"""What the simulator of unmodified programs costs, beside another checkout of Reprise.

    python benchmarks/time_to_bug.py PART... [--beside CHECKOUT [--kept FILE]]

bugs       CPU seconds until `search --world sim --jobs 1` ends with a failure: three searches for
           each of `BUGS`, and the geometric mean of all
announced  CPU seconds until it first prints that failure, in the same searches of shipped systems
calls      CPU microseconds of a TCP round trip, and of an append with sync
memory     the supervisor's memory after a short and a ten times longer run of each

The rule was fixed before the simulator was tuned. All processes of a search count, from the start
of the command to its page. A search that has used `CAP_S` is ended, and counts as that much. Tune
with other seeds (--shift) and other bugs (--only takes any of `black_box.py`).

A second figure of `bugs`, which is not that of the rule, ends when the failure is announced. A
third is the share of the supervisors. They are looked at every `LOOK_S`, so it is a little too low.

With --kept, the searches of the other checkout are written to that file, and not made again if
they are there. Their figures are then from another time, so keep the machine equally busy.
"""

from __future__ import annotations

import argparse
import ctypes
import json
import os
import re
import resource
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from statistics import geometric_mean, median
from typing import NamedTuple

import black_box

from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.simulation import run_simulator
from reprise.harness.scenario import Scenario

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
LOOK_S = 0.1
ANNOUNCEMENT = re.compile(rb"^(seed \d+ is invalid:|INVALID)", re.MULTILINE)
"""A checkout that prints no line of its own announces a failure in its headline."""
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


def supervisors(pids: Iterable[int]) -> dict[int, float]:
    """Return the own CPU seconds of those that are the first process of their namespace."""
    found = {}
    for pid in pids:
        with suppress(OSError):
            if re.search(r"NSpid:.*\t1\n", Path(f"/proc/{pid}/status").read_text()):
                found[pid] = time.clock_gettime(~pid << 3 | 2)  # clock_getcpuclockid(3)
    return found


class Cost(NamedTuple):
    """The exit code of a command, None at the cap, and its CPU seconds."""

    code: int | None
    cpu_s: float
    announced_s: float
    """Until it had printed a failure."""
    supervisors_s: float

    @property
    def to_bug_s(self) -> float:
        """What a search counts as."""
        return min(self.cpu_s, CAP_S) if self.code == 1 else CAP_S


def reprise(checkout: Path, words: str, *, to_end: bool = True) -> Cost:
    """Run a command in simulation, `to_end` or until it announces a failure."""
    supervising: dict[int, float] = {}
    announced_s = CAP_S
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    with tempfile.TemporaryDirectory() as folder:
        command = [checkout / ".venv/bin/python", "-P", checkout / "commands/cli/__main__.py"]
        command += [*shlex.split(words), "--world", "sim", "--store", f"{folder}/store"]
        variables = {**os.environ, "TMPDIR": folder}
        process = subprocess.Popen(
            command, cwd=checkout, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        assert process.stdout is not None
        printed = b""
        while sum((used := descendants()).values()) < CAP_S:
            supervising |= supervisors(used)
            if announced_s == CAP_S and ANNOUNCEMENT.search(printed):
                announced_s = sum(used.values())
                if not to_end:
                    break
            is_ready = select.select([process.stdout], [], [], LOOK_S)[0]
            printed += (more := os.read(process.stdout.fileno(), 1 << 16) if is_ready else b"")
            if not more and process.poll() is not None:
                break
        process.stdout.close()
        code = process.returncode
        while left := descendants():
            for pid in left:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            os.wait()
        process.poll()
    cpu_s = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    return Cost(code, cpu_s, announced_s, sum(supervising.values()))


def seed_of(bug: str, number: int) -> int:
    """Return the first seed of a bug's search with this number."""
    return FIRST_SEED + SEED_STEP * ([*BUGS, bug].index(bug) * SEARCHES + number)


def search(checkout: Path, bug: str, seed: int, *, to_end: bool = True) -> Cost:
    """Search for a bug."""
    words = BUGS.get(bug, BLACK_BOX + bug)
    cost = reprise(checkout, f"search {words} --seed {seed} --jobs 1 --budget 1h", to_end=to_end)
    if cost.code not in (1, None):
        print(f"{checkout}: {bug}, seed {seed}: exit code {cost.code}", flush=True)
    return cost


def bugs(given: argparse.Namespace) -> None:
    """Search once for each bug, with the checkouts in turns; and so again. The means come after
    each round.
    """
    kept = json.loads(given.kept.read_text()) if given.kept and given.kept.exists() else {}
    seconds: dict[str, list[float]] = defaultdict(list)
    costs: list[Cost] = []
    for number in range(SEARCHES):
        for bug in given.only.split(",") if given.only else BUGS:
            seed = seed_of(bug, number)
            name = f"{bug} {seed + given.shift}"
            for checkout in given.checkouts:
                if checkout == ROOT:
                    costs.append(cost := search(ROOT, bug, seed + given.shift))
                    seconds["this checkout"].append(cost.to_bug_s)
                    seconds["until announced"].append(min(cost.to_bug_s, cost.announced_s))
                    continue
                if name not in kept:
                    kept[name] = search(checkout, bug, seed + given.shift).to_bug_s
                    if given.kept:
                        given.kept.write_text(json.dumps(kept))
                seconds[str(checkout)].append(kept[name])
            print(f"{name:25}", *(f"{row[-1]:5.1f}" for row in seconds.values()), flush=True)
        for column, row in seconds.items():
            missed = f"{row.count(CAP_S)} of {len(row)} at the cap"
            print(f"{column}: {geometric_mean(row):.1f} CPU s, {missed}", flush=True)
        if costs:
            share = sum(cost.supervisors_s for cost in costs) / sum(cost.cpu_s for cost in costs)
            print(f"the supervisors' share in this checkout: {share:.0%}", flush=True)


def announced(given: argparse.Namespace) -> None:
    """Search with the checkouts in turns, and end each search when it has printed a failure."""
    shipped = [bug for bug, words in BUGS.items() if not words.startswith(BLACK_BOX)]
    seconds: dict[Path, list[float]] = {checkout: [] for checkout in given.checkouts}
    for number in range(given.rounds):
        for bug in given.only.split(",") if given.only else shipped:
            seed = seed_of(bug, number) + given.shift
            for checkout, row in seconds.items():
                row.append(search(checkout, bug, seed, to_end=False).announced_s)
            print(f"{bug:18} {seed}", *(f"{row[-1]:5.1f}" for row in seconds.values()), flush=True)
    for checkout, row in seconds.items():
        missed = f"{row.count(CAP_S)} of {len(row)} at the cap"
        print(f"{checkout}: {geometric_mean(row):.1f} CPU s until announced, {missed}")
    if len(seconds) == 2:
        ours, theirs = map(geometric_mean, seconds.values())
        print(f"this checkout needs {ours / theirs:.2f} of the other's time")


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
                empty, full = (
                    reprise(checkout, f"{run} -o kind={kind} -o times={times}")
                    for times in (0, TIMES)
                )
                if (empty.code, full.code) != (0, 0):
                    sys.exit(f"{checkout}: a run of {kind} has not passed")
                micros[checkout].append((full.cpu_s - empty.cpu_s) / TIMES * 1e6)
            for checkout, figures in micros.items():
                print(f"{checkout}: {name}: {median(figures):.0f} µs", flush=True)


def memory(_given: argparse.Namespace) -> None:
    """Measure this checkout, in runs that are stored."""
    with tempfile.TemporaryDirectory() as folder:
        program = built(folder)
        for kind, name in KINDS.items():
            for times in (TIMES, 10 * TIMES):
                scenario = Scenario(
                    workload="set",
                    system=str(CALLS / "system.py"),
                    nodes=1,
                    nemesis=["none"],
                    time_limit_s=1,
                    options={"program": program, "kind": kind, "times": times},
                )
                ending = run_simulator(resolve(scenario), folder=tempfile.mkdtemp(dir=folder))
                used = ending.obstacle or f"{ending.memory_bytes >> 20} MB"
                print(f"{name}, {times:,} times: {used}", flush=True)


def main() -> None:
    """Run the parts that are named."""
    parts = {part.__name__: part for part in (bugs, announced, calls, memory)}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("parts", nargs="+", choices=parts)
    parser.add_argument("--beside", type=Path, help="another checkout, with its .venv")
    parser.add_argument("--kept", type=Path, help="a file for the searches of that checkout")
    parser.add_argument("--not-this", action="store_true", help="measure only that checkout")
    parser.add_argument("--only", default="", help="bugs, separated by commas")
    parser.add_argument("--shift", type=int, default=0, help="added to every seed")
    parser.add_argument(
        "--rounds", type=int, default=SEARCHES, help="searches for each bug in announced"
    )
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
