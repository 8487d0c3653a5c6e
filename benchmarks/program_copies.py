"""How many copies of one program do ten nights and ten guards leave in the store?

The program has 40 MB and an open bug, which each night and each guard shows again. Nothing is
deleted: the plan has no ``keep``. Each guard tests a change of its own, and so another binary.

The exit code is 1 if the store, with its memory, is as large as three copies.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from store_growth import REPRISE, size_mb

PROGRAM_MB = 40
PROGRAMS = Path(__file__).parents[1] / "tests" / "support" / "programs"
PLAN = """
name = "copies"
build = "mkdir -p build && cc -o build/tally tally.c && cat ../ballast >> build/tally"
shrink = "0s"
bisect = "0s"

[[entries]]
name = "crash"
run = "crash.toml"
budget = "2m"
"""
SCENARIO = """
workload = "counter"
system = "./tally.py"
world = "sim"
concurrency = 2
rate = 100.0
time_limit_s = 0.5
options = { read_percent = 20 }

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.1 }
value.steps = ["arm-disk n1 power before truncate log 1", "await-crash", "restore n1"]
"""
BUG = "#define TWICE\n"


def begin(checkout: Path) -> None:
    """Make a repository with the program and its bug."""
    checkout.mkdir()
    for name in ("tally.c", "tally.py"):
        shutil.copy(PROGRAMS / name, checkout)
    for name, text in {"plan.toml": PLAN, "crash.toml": SCENARIO, "bugs.h": BUG}.items():
        (checkout / name).write_text(text, encoding="utf-8")
    checkout.with_name("ballast").write_bytes(b"x" * (PROGRAM_MB * 1_000_000))
    who = ["-c", "user.name=benchmark", "-c", "user.email=benchmark@localhost"]
    for words in (["init", "-q"], ["add", "-A"], ["commit", "-qm", "Begin"]):
        subprocess.run(["git", *who, *words], cwd=checkout, check=True)


def run(checkout: Path, *words: str, exit_code: int) -> None:
    """Run Reprise, which must end so."""
    command = [*REPRISE, *words, "--store", "../store", "--quiet"]
    done = subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=False)
    if done.returncode != exit_code:
        sys.exit(f"{words[0]} has exited with {done.returncode}:\n{done.stdout}{done.stderr}")


def measure(folder: Path, count: int) -> bool:
    """Print the size after each night with its guard; return whether the last is good."""
    checkout, store = folder / "checkout", folder / "store"
    begin(checkout)
    for number in range(1, count + 1):
        (checkout / "bugs.h").write_text(BUG, encoding="utf-8")
        run(checkout, "nightly", "plan.toml", exit_code=1)
        (checkout / "bugs.h").write_text(f"{BUG}int unused = {number};\n", encoding="utf-8")
        run(checkout, "guard", "plan.toml", "--base", "HEAD", exit_code=0)
        print(f"{number:>3} nights and guards: {size_mb(store):.1f} MB", flush=True)
    copies = size_mb(store) / PROGRAM_MB
    print(
        f"store: {copies:.2f} copies, of which {size_mb(store / 'memory') / PROGRAM_MB:.2f} memory"
    )
    return copies < 3


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nights", type=int, default=10)
    with tempfile.TemporaryDirectory() as temporary:
        sys.exit(not measure(Path(temporary), parser.parse_args().nights))
