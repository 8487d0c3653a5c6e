"""Other people's programs in simulation: do runs repeat, do they find what real runs find, and how
fast?

    python benchmarks/simulated_systems.py PART... [--seeds N] [--only TEXT]

repeats       each seed twice, the second time with more runs than cores at once: equal history,
              logs and system calls
table         every shipped system and six others: verdicts of three short seeds with the default
              faults, whether each repeats, and its CPU seconds
violations    the rows of examples/systems/README.md: a violation within 20 seeds and a control that
              passes
speed         simulated seconds per CPU second, and the supervisor's memory after a short and a long
              run
redis         CPU seconds until `everysec` fails, and until that is shrunk
term          CPU seconds until the default search finds PySyncObj 0.3.14's forgotten term; 20
              replays
safe          failed and unknown runs among 1,000 seeds of the default search, with safe settings

Three small servers stand for other runtimes; they need node, cargo and go. --only also takes other
shipped systems, and those in examples/systems, whose files say how to install them. Ends with exit
code 1 if a run does not repeat or a verdict is not the expected one.
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

import systems as tables
from pysyncobj.journal import FileJournal

from reprise.cluster.systems.catalogue import registered_systems
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.simulation import (
    first_difference,
    run_simulator,
    simulate_system,
)
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.errors import RunFailed
from reprise.harness.scenario import Scenario
from reprise.harness.store import open_run

ROOT = tables.ROOT
SERVERS = ROOT / "benchmarks" / "set_servers"
SHIPPED = (
    "redis",
    "etcd",
    "pysyncobj",
    "postgresql",
    "mariadb",
    "nats",
    "redis-sentinel",
    "zookeeper",
)
OTHERS = {
    name: str(ROOT / "examples" / "systems" / f"{name}.py")
    for name in ("consul", "couchdb", "dqlite", "minio", "patroni", "vault")
}
NO_SET = {"dqlite": "register", "rabbitmq": "queue"}
"""The workloads of those that have no set."""
TABLE_LOAD_S = 1.0
VIOLATION_SEEDS = 20
TERM_CPU_S = 300
SAFE_SEEDS = {
    "etcd": 100,
    "postgresql": 100,
    "mariadb": 30,
    "maelstrom": 50,
    "tarantool": 70,
    "redis": 350,
    "go": 150,
    "tokio": 100,
    "node.js": 50,
}
"""More of those that cost little. Clusters that are known to lose writes with safe settings are
left out.
"""


def subjects(only: str) -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yield the name, the system and the options of each program."""
    broadcast = {"command": f"python3 {ROOT}/examples/maelstrom/broadcast.py", "set": "broadcast"}
    built = Path(os.environ.get("CARGO_TARGET_DIR", SERVERS / "target"))
    servers = {
        "node.js": (f"node {SERVERS}/server.js", ["node", "--check", "server.js"]),
        "tokio": (f"{built}/debug/set-server", ["cargo", "build", "-q"]),
        "go": (f"{built}/go-server", ["go", "build", "-o", f"{built}/go-server", "server.go"]),
    }
    for name in only.split(",") if only else (*SHIPPED, "maelstrom", *servers):
        if name not in servers:
            yield name, OTHERS.get(name, name), broadcast if name == "maelstrom" else {}
            continue
        command, build = servers[name]
        if not Path(command).exists():
            if not shutil.which(build[0]):
                sys.exit(f"{name} needs {build[0]}: install it, or name other programs with --only")
            subprocess.run(build, cwd=SERVERS, check=True)
        yield name, str(SERVERS / "system.py"), {"command": command}


def scenario(system: str, options: dict[str, Any], seed: int, load_s: float) -> Scenario:
    """Return a run at 20 operations a second, with the default faults."""
    size = {**subject_of(system).usual_size("sim"), "rate": 20.0, "time_limit_s": load_s}
    workload = NO_SET.get(Path(system).stem, "set")
    return Scenario(workload=workload, system=system, seed=seed, options=options, **size)


def reprise(*words: object) -> tuple[int, dict[str, Any], float]:
    """Run a command; return its exit code, its summary and its CPU seconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command = [sys.executable, "-P", str(ROOT / "commands/cli/__main__.py"), *map(str, words)]
    done = subprocess.run(
        [*command, "--json", "--quiet"], cwd=ROOT, capture_output=True, check=False
    )
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    last = done.stdout.splitlines()[-1:] or [b""]
    summary = (
        json.loads(last[0]) if last[0].startswith(b"{") else {"error": done.stderr.decode()[-300:]}
    )
    return done.returncode, summary, sum(after[:2]) - sum(before[:2])


def repeats(seeds: int, only: str, _store: str) -> bool:
    """Run each seed twice."""
    right = True
    for name, system, options in subjects(only):
        runs = [scenario(system, options, seed, 3.0) for seed in range(seeds)]
        first = [simulate_system(run).results for run in runs]
        with ThreadPoolExecutor(len(os.sched_getaffinity(0)) + 1) as pool:
            second = [*pool.map(lambda run: simulate_system(run).results.fingerprint, runs)]
        verdicts = Counter(f"valid: {results.valid}" for results in first)
        for run, results, again in zip(runs, first, second, strict=True):
            verdicts["equal"] += results.fingerprint == again
            if results.valid is not True:
                print(f"  seed {run.seed}: {results.evidence[0]['what'][:200]}")
            if results.fingerprint != again:
                right = False
                print(f"  seed {run.seed}: {first_difference(resolve(run))}")
        print(f"{name}: {seeds} seeds, {dict(verdicts)}", flush=True)
    return right


def table(seeds: int, only: str, _store: str) -> bool:
    """Print a row for each program. The CPU time is that of the second runs, without `prepare`."""
    right = True
    for name, system, options in subjects(only or ",".join([*registered_systems(), *OTHERS])):
        verdicts, equal, cpu_s = Counter[str](), 0, 0.0
        for seed in range(seeds):
            run = scenario(system, options, seed, TABLE_LOAD_S)
            try:
                first, second = simulate_system(run), simulate_system(run)
            except RunFailed as error:
                verdicts["failed"] += 1
                print(f"  seed {seed}: {str(error)[:400]}", flush=True)
                continue
            verdicts[verdict_word(first.results.valid)] += 1
            equal += first.results.fingerprint == second.results.fingerprint
            cpu_s += sum(second.cpu_parts.values())
            if first.results.valid is not True:
                print(f"  seed {seed}: {first.results.evidence[0]['what'][:400]}", flush=True)
        right &= verdicts["valid"] == equal == seeds
        shown = ", ".join(f"{count} {word}" for word, count in verdicts.items() if count)
        print(f"| {name} | {shown} | {equal} of {seeds} | {cpu_s / seeds:.1f} |", flush=True)
    return right


def violations(seeds: int, only: str, store: str) -> bool:
    """Run the rows of the table whose system is one of `subjects`; a control has so
    many `seeds`.
    """
    right = True
    for fails, passes, *_ in tables.rows("fails", tables.WEAKNESSES_PAGE):
        command = tables.code(fails)
        text = " ".join(Path(ROOT, w).read_text() if w.endswith(".toml") else w for w in command)
        named = [
            f'system = "{name}"' in text or f"--system {name} " in f"{text} "
            for name in (*SHIPPED, "maelstrom")
        ]
        if (
            command[0] != "run"
            or not any(named)
            or not any(part in fails for part in only.split(","))
        ):
            continue
        tables.install(command)
        place = ["--world", "sim", "--store", store]
        codes = (reprise(*command, *place, "--seed", seed)[0] for seed in range(VIOLATION_SEEDS))
        found = next((seed for seed, code in enumerate(codes) if code == 1), None)
        control = tables.control(command, tables.code(passes))
        passed = [reprise(*control, *place, "--seed", (found or 0) + n)[0] for n in range(seeds)]
        right &= found is not None and not any(passed)
        print(
            f"fails at seed {found}, control exits with {passed}: {shlex.join(command)}", flush=True
        )
    return right


def speed(_seeds: int, only: str, _store: str) -> bool:
    """Run 15 and 60 simulated seconds."""
    for name, system, options in subjects(only):
        short, long = (
            run_simulator(resolve(scenario(system, options, 0, load_s))) for load_s in (15.0, 60.0)
        )
        print(
            f"{name}: {long.simulated_ns / 1e9 / long.cpu_s:.1f} simulated seconds per CPU second, "
            f"{long.calls} calls; supervisor {short.memory_bytes >> 20} MB, "
            f"then {long.memory_bytes >> 20} MB",
            flush=True,
        )
    return True


def redis(seeds: int, _only: str, store: str) -> bool:
    """Fail and shrink."""
    right = True
    for seed in range(seeds):
        run = shlex.split("run set --system redis -o appendfsync=everysec --world sim")
        code, failed, run_s = reprise(*run, "--seed", seed, "--store", store)
        _, shrunk, shrink_s = reprise("shrink", failed["run"], "--jobs", 1)
        right &= code == 1
        print(
            (
                f"seed {seed}: exit code {code} after {run_s:.1f} CPU s; "
                f"{shrunk.get('faults')} faults after {shrink_s:.1f}"
            ),
            flush=True,
        )
    return right


def forgot_its_term(run: Path) -> bool:
    """Return whether a run lost an element, and its journals show a forgotten term when that was
    acknowledged.

    Then a term in a log is lower than the one before, or two entries with one index and term
    differ.
    """
    evidence = json.loads((run / "results.json").read_text())["evidence"]
    lost = {found.get("element") for found in evidence if found["checker"] == "set"}
    for operation in open_run(run).read_history().operations:
        if (operation.f, operation.type) == ("add", "ok") and operation.value in lost:
            folder = Path(
                reprise("replay", run, "--until", f"{operation.time_ns / 1e9}s")[1]["folder"]
            )
            logs = [[*FileJournal(str(file))] for file in folder.glob("nodes/*/data/journal")]
            entries = {(bytes(command), *place) for log in logs for command, *place in log}
            falls = any(new[2] < old[2] for log in logs for old, new in pairwise(log))
            return falls or len({entry[1:] for entry in entries}) < len(entries)
    return False


def term(seeds: int, _only: str, store: str) -> bool:
    """Search from the seeds 0, 1000 ... on, and go on after failures that have other causes."""
    tables.install(["examples/systems/pysyncobj-votes.toml"])
    older = ROOT / "examples/systems/older"
    system = Path(store, "older.py")
    system.write_text(
        "from reprise.cluster.systems import pysyncobj\n\n\nclass Older(pysyncobj.PySyncObj):\n"
        f"    def environment(self, node):\n        return {{'PYTHONPATH': '{older}'}}\n"
    )
    search = ["search", "set", "--system", system, "--world", "sim", "--jobs", 1, "--store", store]
    right = True
    for first in range(0, 1000 * seeds, 1000):
        seed, used_s, code, shown = first, 0.0, 1, False
        while code == 1 and used_s < TERM_CPU_S and not shown:
            code, found, cpu_s = reprise(*search, "--seed", seed, "--budget", TERM_CPU_S - used_s)
            seed, used_s = seed + found.get("seeds", 0), used_s + cpu_s
            shown = code == 1 and forgot_its_term(Path(found["run"]))
            causes = found.get("causes", found)
            print(f"  {seed - first} seeds, {used_s:.0f} CPU s: {causes}", flush=True)
        print(f"from seed {first}: {'found' if shown else 'missed'} in {used_s:.0f} CPU s")
        right &= shown and used_s < TERM_CPU_S
        if shown:
            again = reprise("replay", found["run"], "--times", 20)[1]
            print(f"  {again['words']}", flush=True)
            right &= again["identical"]
    return right


def safe(seeds: int, only: str, store: str) -> bool:
    """Search with the default options, by default with `SAFE_SEEDS`."""
    right = True
    for name, system, options in subjects(only or ",".join(SAFE_SEEDS)):
        given = [word for option in options.items() for word in ("-o", "=".join(option))]
        search = ["search", "set", "--system", system, "--world", "sim", "--keep-going", *given]
        search += ["--seed", 0, "--seeds", seeds or SAFE_SEEDS.get(name, 10), "--self-check", 0]
        code, found, _ = reprise(*search, "--store", f"{store}/{name}")
        right &= code == 0
        wanted = ("seeds", "seeds_unknown", "seeds_not_valid", "wall_s", "causes", "error")
        print(f"{name}:", {key: found[key] for key in wanted if key in found}, flush=True)
    return right


PARTS = {repeats: 20, table: 3, violations: 1, speed: 1, redis: 3, term: 1, safe: 0}
"""Part -> its default number of seeds."""


def main() -> None:
    """Run the parts that are named."""
    parts = {part.__name__: part for part in PARTS}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("parts", nargs="+", choices=parts)
    parser.add_argument("--seeds", type=int)
    parser.add_argument("--only", default="", help="systems, separated by commas")
    parser.add_argument("--store", help="keep the runs here")
    arguments = parser.parse_args()
    store = arguments.store or tempfile.mkdtemp()
    Path(store).mkdir(exist_ok=True)
    try:
        chosen = [parts[name] for name in arguments.parts]
        right = [part(arguments.seeds or PARTS[part], arguments.only, store) for part in chosen]
    finally:
        if not arguments.store:
            shutil.rmtree(store, ignore_errors=True)
    sys.exit(not all(right))


if __name__ == "__main__":
    main()
