"""Whether each part of the main job gives the right verdict, and how long the job takes.

    python benchmarks/main_job.py [CASE...] [--world docker] [--times 5] [--busy 2]
    python benchmarks/main_job.py correct --times 5 --against OTHER_CHECKOUT

A case is the correct cluster, the original rules of elastickv, or a small mistake, which is planted
in a copy of the checkout. Those of ``main_job_mistakes.toml`` must fail the job in either part, and
the jobs with a cross at their line are counted. Each job of a case has other seeds.
``--busy`` starts processes that only compute. With ``--against``, the job of another checkout runs
in turn with this one's, both with their usual seeds, and the ratio of the median times is printed.

The exit code is 1 if a part has another verdict than its case expects.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parents[1]
SEEDS_APART = 1001


class Mistake(NamedTuple):
    """A wrong line in a module of ``cluster/reference``."""

    module: str
    right: str
    wrong: str
    right_import: str = ""
    wrong_import: str = ""


class Case(NamedTuple):
    """`verdicts` are those of the simulated seeds and of the real nodes; None: one must fail.

    `line` begins the guarantee that should get the cross.
    """

    verdicts: list[bool] | None
    options: tuple[str, ...] = ()
    mistake: Mistake | None = None
    line: str = ""


def listed_case(row: dict[str, str]) -> Case:
    """Return the case of a table in ``main_job_mistakes.toml``."""
    imports = (row.get("import_old", ""), row.get("import_new", ""))
    mistake = Mistake(row["file"], row["old"], row["new"], *imports)
    return Case(None, mistake=mistake, line=row["line"])


WRONG_FIELD = Mistake(
    "encryption/applier.py",
    "registration.local_epoch == row.last_seen_epoch",
    "registration.local_epoch == row.first_seen_epoch",
)
OFF_BY_ONE = Mistake(
    "encryption/applier.py",
    '"noop_older" if index <= row_index else',
    '"noop_older" if index <= row_index + 1 else',
)
AND_FOR_OR = Mistake(
    "raft/core.py",
    "return bool(entries) or hard_state is not None",
    "return bool(entries) and hard_state is not None",
)
CASES = {
    "correct": Case([True, True]),
    "original": Case([False, False], ("--compat", "original")),
    "replay": Case([False, False], mistake=WRONG_FIELD),
    "sync": Case([False, False], mistake=AND_FOR_OR),
    # It shows only at one kind of rollback, which real nodes do not get unasked.
    "rollback": Case([False, True], mistake=OFF_BY_ONE),
    "rollback-new-row": Case([False, False], ("-o", "rollback=new-row"), OFF_BY_ONE),
}
LISTED = tomllib.loads(Path(__file__).with_name("main_job_mistakes.toml").read_text())
CASES |= {name: listed_case(row) for name, row in LISTED.items()}


@contextmanager
def checkout_with(mistake: Mistake | None) -> Iterator[Path]:
    """Yield this checkout, or a copy with the `mistake`."""
    if mistake is None:
        yield ROOT
        return
    with tempfile.TemporaryDirectory() as folder:
        checkout = Path(folder, "reprise")
        shutil.copytree(
            ROOT, checkout, symlinks=True, ignore=shutil.ignore_patterns(".*", "store", "tests")
        )
        file = checkout / "cluster/reference" / mistake.module
        if mistake.right not in file.read_text():
            sys.exit(f"{mistake.module} no longer has the line: {mistake.right}")
        text = file.read_text().replace(mistake.right, mistake.wrong)
        file.write_text(text.replace(mistake.right_import, mistake.wrong_import))
        yield checkout


def run_job(checkout: Path, options: list[str]) -> tuple[dict[str, Any], str, float]:
    """Run the main job of `checkout`; return its JSON, its other output and its seconds."""
    with tempfile.TemporaryDirectory() as store:
        began_s = time.monotonic()
        done = subprocess.run(
            [
                sys.executable,
                "-m",
                "reprise.commands.cli",
                "run",
                "--json",
                "--store",
                store,
                *options,
            ],
            cwd=checkout,
            env={**os.environ, "PYTHONPATH": f"{checkout}/src"},
            capture_output=True,
            text=True,
            check=False,
        )
        seconds = time.monotonic() - began_s
    if done.returncode not in (0, 1, 2):
        sys.exit(f"the job of {checkout} has no verdict:\n{done.stderr}")
    text, _, last_line = done.stdout.rstrip().rpartition("\n")
    return json.loads(last_line), text, seconds


def measure(name: str, world: str, times: int, other: Path | None) -> bool:
    """Print each run of a case; return whether all were right."""
    case = CASES[name]
    options = [*case.options, *(["--world", world] if world != "local" else [])]
    right, crossed, own_s, other_s = 0, 0, [], []
    with checkout_with(case.mistake) as checkout:
        for number in range(times):
            seeds = [] if other else ["--first-seed", str(number * SEEDS_APART)]
            job, text, seconds = run_job(checkout, [*options, *seeds])
            own_s.append(seconds)
            verdicts = [part["valid"] for part in job["runs"]]
            is_right = verdicts == case.verdicts if case.verdicts else job["valid"] is False
            right += is_right
            crossed += f"✗ {case.line}" in text
            parts = ", ".join(f"{row['world']} {row['verdict']}" for row in job["comparison"])
            shown = [line for line in text.splitlines() if "✗" in line or not is_right]
            print(f"{name}: {parts}; {seconds:.1f} s", *shown, sep="\n", flush=True)
            if other:
                other_s.append(run_job(other, options)[2])
    print(f"{name}: {right} of {times} right, median {median(own_s):.1f} s")
    if case.line:
        print(f"{name}: {crossed} of {times} with the cross at its line")
    if other:
        print(
            f"{other}: median {median(other_s):.1f} s; ratio {median(own_s) / median(other_s):.2f}"
        )
    return right == times


def main() -> None:
    """Measure the cases one after the other."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("cases", nargs="*", metavar="CASE", help=", ".join(CASES))
    parser.add_argument("--world", default="local", choices=("local", "docker"))
    parser.add_argument("--times", type=int, default=1)
    parser.add_argument("--busy", type=int, default=0)
    parser.add_argument("--against", type=lambda path: Path(path).resolve())
    given = parser.parse_args()
    if unknown := sorted({*given.cases} - {*CASES}):
        parser.error(f"no case {unknown[0]}; choose from: {', '.join(CASES)}")
    with ExitStack() as stack:
        for _ in range(given.busy):
            busy = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
            stack.callback(busy.kill)
        right = [
            measure(name, given.world, given.times, given.against) for name in given.cases or CASES
        ]
    sys.exit(not all(right))


if __name__ == "__main__":
    main()
