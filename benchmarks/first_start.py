"""Measure the first ``./reprise run`` of a fresh clone: ``python3 benchmarks/first_start.py``.

It clones the checkout's HEAD to a temporary folder, and installs with empty caches. With
``--beside COMMIT`` that commit takes turns with it. CPU time is that of all descendants.
``--tests`` also times the README's second command, ``./reprise test --quick``.
"""

from __future__ import annotations

import argparse
import ctypes
import os
import resource
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

from other_commit import clone_commit

_PR_SET_CHILD_SUBREAPER = 36


class Cost(NamedTuple):
    """What a first start has taken."""

    cpu_s: float
    installing_cpu_s: float
    wall_s: float
    megabytes: float

    def __str__(self) -> str:
        return (
            f"{self.cpu_s:.1f} CPU seconds, {self.installing_cpu_s:.1f} of them to install; "
            f"{self.wall_s:.1f} s; .venv has {self.megabytes:.0f} MB"
        )


def first_start(commit: str, folder: Path, *, runs: bool, tests: bool) -> Cost:
    """Clone `commit` into `folder`, install, and run the main job, which must pass."""
    clone = folder / "reprise"
    clone_commit(commit, clone)
    caches = {"PIP_NO_CACHE_DIR": "1", "UV_NO_CACHE": "1", "XDG_CACHE_HOME": str(folder / "cache")}
    environment = {**os.environ, **caches}
    before_cpu_s, began_s = descendants_cpu_s(), time.monotonic()
    subprocess.run(["./reprise", "--version"], cwd=clone, env=environment, check=True)
    installing_cpu_s = descendants_cpu_s() - before_cpu_s
    if runs:
        subprocess.run(["./reprise", "run"], cwd=clone, env=environment, check=True)
    wall_s = time.monotonic() - began_s
    cpu_s = descendants_cpu_s() - before_cpu_s
    cost = Cost(cpu_s, installing_cpu_s, wall_s, megabytes_of(clone))
    for turn in ("first", "second") if tests else ():
        began_s = time.monotonic()
        subprocess.run(["./reprise", "test", "--quick"], cwd=clone, env=environment, check=True)
        took = f"{time.monotonic() - began_s:.0f} s; .venv has {megabytes_of(clone):.0f} MB"
        print(f"-> {commit}, quick tests, {turn} time: {took}", flush=True)
    return cost


def megabytes_of(clone: Path) -> float:
    """Return the size of the environment of `clone`."""
    return int(subprocess.check_output(["du", "-sk", clone / ".venv"]).split()[0]) * 1024 / 1e6


def descendants_cpu_s() -> float:
    """Wait for the orphans, and return the processor time of all descendants so far."""
    with suppress(ChildProcessError):
        while True:
            os.wait()
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> None:
    """Print each measurement, then the medians and their ratio."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--beside", metavar="COMMIT", help="compare with this commit")
    parser.add_argument("--times", type=int, default=3, help="clones of each commit (default: 3)")
    parser.add_argument("--no-run", action="store_true", help="only install")
    parser.add_argument("--tests", action="store_true", help="then run the quick tests twice")
    options = parser.parse_args()
    if sys.platform == "linux":  # or the time of orphans would be lost
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    print(
        f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}, "
        f"PYTHONDONTWRITEBYTECODE={os.environ.get('PYTHONDONTWRITEBYTECODE', '')}\n",
        flush=True,
    )
    costs: dict[str, list[Cost]] = {commit: [] for commit in ("HEAD", options.beside) if commit}
    for _ in range(options.times):
        for commit, measured in costs.items():
            with tempfile.TemporaryDirectory() as folder:
                runs, tests = not options.no_run, options.tests
                measured.append(first_start(commit, Path(folder), runs=runs, tests=tests))
            print(f"-> {commit}: {measured[-1]}\n", flush=True)
    medians = {commit: Cost(*map(median, zip(*costs[commit], strict=True))) for commit in costs}
    for commit, cost in medians.items():
        print(f"median of {commit}: {cost}")
    if options.beside:
        print(f"ratio of CPU time: {medians['HEAD'].cpu_s / medians[options.beside].cpu_s:.2f}")


if __name__ == "__main__":
    main()
