"""False alarms on other people's databases: runs with safe settings, which are their defaults here.

With these settings each system promises to keep what it acknowledged, so an invalid run is a
mistake of a checker or of a fault, or a bug of that system: look at it. Runs that failed are kept
in the store; benchmarks/README.md explains the known ones. With --seeds every shipped system has
so many short runs of its default faults. Without it three systems have runs of half a minute with
all faults.

    python benchmarks/system_false_alarms.py [--seeds N | --minutes N] [--only etcd,redis]
        [--first SEED] [--world sim] [--store DIR]

A short run has 10 s of load at 50 operations a second, or in simulation 3 s at 20. The workloads
take turns.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import time
from collections import Counter
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

import reprise  # noqa: E402 - needs the path
from cluster.systems.catalogue import SHIPPED  # noqa: E402 - as above

WORKLOADS = {
    **dict.fromkeys((one.name for one in SHIPPED), ("set", "register", "set", "append")),
    **dict.fromkeys(("mongodb", "redis", "tarantool", "zookeeper"), ("set", "register")),
    "etcd": ("register", "set"),
    "maelstrom": ("set",),
    "nats": ("set",),
    "postgresql": ("append", "set"),
    "rabbitmq": ("queue",),
}
"""System -> its workloads, in turn."""
OPTIONS = {"maelstrom": {"command": f"python3 {ROOT}/examples/maelstrom/broadcast.py"}}

LONG_SYSTEMS = ("etcd", "redis", "postgresql")
LONG: dict[str, Any] = {"nemesis": ["all"], "time_limit_s": 30}
SHORT: dict[str, Any] = {"rate": 50, "time_limit_s": 10}
SIMULATED: dict[str, Any] = {"world": "sim", "rate": 20, "time_limit_s": 3}
FINDINGS_SHOWN = 3
CRASHES = ("kills", "power_losses")


def measure(system: str, seeds: range, settings: dict[str, Any], store: Path) -> Counter[str]:
    """Run `system` once for each seed; print what is not valid, and count the verdicts
    and crashes.
    """
    verdicts: Counter[str] = Counter()
    for seed in seeds:
        workload = WORKLOADS[system][seed % len(WORKLOADS[system])]
        try:
            result = reprise.run(
                workload,
                system=system,
                options=OPTIONS.get(system, {}),
                seed=seed,
                store=store,
                **settings,
            )
        except reprise.HarnessError as error:
            verdicts["failed"] += 1
            print(f"  {workload}, seed {seed}: {str(error).splitlines()[0]}", flush=True)
            continue
        verdicts[str(result.valid)] += 1
        verdicts.update({name: result.data["facts"].get(name, 0) for name in CRASHES})
        if result.valid is True:
            shutil.rmtree(result.folder)
            continue
        print(f"  {workload}, seed {seed}: {result.valid}, {result.folder}", flush=True)
        for found in result.findings[:FINDINGS_SHOWN]:
            print(f"    {found['checker']}: {found['what']}", flush=True)
    return verdicts


def main() -> None:
    """Measure and print. Exit with 1 unless every run is valid."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", default="", help="systems, separated by commas")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--seeds", type=int, default=0, help="short runs of each system")
    length.add_argument("--minutes", type=int, default=30, help="minutes of load for each system")
    parser.add_argument("--world", choices=("local", "sim"), default="local")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument(
        "--store", type=Path, default=Path("store"), help="where failed runs are kept"
    )
    options = parser.parse_args()
    if options.seeds:
        systems, settings, runs, faults = [*WORKLOADS], SHORT, options.seeds, "its default"
    else:
        systems, settings, faults = [*LONG_SYSTEMS], LONG, "all"
        runs = options.minutes * 60 // LONG["time_limit_s"]
    if options.world == "sim":
        settings = settings | SIMULATED if options.seeds else settings | {"world": "sim"}
    passed = True
    for system in options.only.split(",") if options.only else systems:
        began_s = time.monotonic()
        seeds = range(options.first, options.first + runs)
        verdicts = measure(system, seeds, settings, options.store)
        passed &= verdicts["True"] == runs
        print(
            f"{system}: {runs} runs with {faults} faults, {verdicts['False']} invalid, "
            f"{verdicts['unknown']} unknown, {verdicts['failed']} failed, "
            f"{verdicts['True']} valid; "
            f"{verdicts['kills']} kills, "
            f"{verdicts['power_losses']} power losses ({time.monotonic() - began_s:.0f} s)",
            flush=True,
        )
    sys.exit(0 if passed else 1)


if __name__ == "__main__":
    main()
