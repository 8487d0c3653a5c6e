"""Measure the first start of a fresh clone: ``python3 benchmarks/first_start.py``.

It clones the checkout's HEAD to a temporary folder, and installs with empty caches. Prints the
seconds and megabytes until a command can begin, then the whole output of ``./reprise run``.
"""

from __future__ import annotations

import argparse
import os
import resource
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def timed(clone: Path, *arguments: str) -> None:
    """Run the script of `clone`, and print what it took."""
    print(f"$ ./reprise {' '.join(arguments)}", flush=True)
    environment = {**os.environ, "PIP_NO_CACHE_DIR": "1", "UV_NO_CACHE": "1"}
    cpu_s, began_s = children_cpu_s(), time.monotonic()
    subprocess.run(["./reprise", *arguments], cwd=clone, env=environment, check=True)
    wall_s, cpu_s = time.monotonic() - began_s, children_cpu_s() - cpu_s
    megabytes = int(subprocess.check_output(["du", "-sk", clone]).split()[0]) * 1024 / 1e6
    print(f"-> {wall_s:.1f} s, {cpu_s:.1f} CPU seconds; the clone has {megabytes:.0f} MB\n")


def children_cpu_s() -> float:
    """Return the processor time of all children that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> None:
    """Clone, install and run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--no-run", action="store_true", help="only install")
    options = parser.parse_args()
    installer = "uv" if shutil.which("uv") else "pip"
    print(f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}, installer {installer}\n")
    with tempfile.TemporaryDirectory() as folder:
        clone = Path(folder, "reprise")
        subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
        timed(clone, "--version")
        if not options.no_run:
            timed(clone, "run")


if __name__ == "__main__":
    main()
