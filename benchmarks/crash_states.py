"""What `explore --run` finds in released libraries, and how fast it is.

    python benchmarks/crash_states.py PART... [--only NAME,...] [--folder FOLDER]

known    five known bugs: the time until each is named, and its cause
sound    libraries that should pass once they are created: plain, with depth 2, and with errors
further  ten further libraries, each in its newest release of December 2026
cost     CPU time for each state of each library, in turns with an older checkout (--beside)
speed    crash states per CPU second on SQLite; time and memory with a ten times longer recording.
         Beside the prototype of the method (--sketch FILE), and beside `explore --system` of an
         older checkout (--beside CHECKOUT), which needs root or fuse3

All get the load of crash_libraries/load.py. They are installed into FOLDER, where the reports stay
too; by default that is a temporary one. Crates need cargo, git needs micromamba, and goleveldb
needs golang-go and golang-github-syndtr-goleveldb-dev of Debian 12.
CPU seconds are those of all processes. Budgets are wall time on all cores; taskset limits these.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median
from textwrap import indent
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(ROOT), str(ROOT / "benchmarks/crash_libraries")]

from libraries import HERE, Library, Measured, children_cpu_s, explored  # noqa: E402

from reprise.cluster.worlds.linux.orphans import adopt_orphans  # noqa: E402 - after the path is set

SQLITE = Library("module", "sqlite3")
KNOWN: dict[Library, tuple[dict[str, Any], str]] = {
    Library("crate", "redb", "4.1.0"): ({}, r"reordered.* loses truncate db.* in grow$"),
    Library("go", "goleveldb", "5c35d60"): ({}, r"loses write db/MANIFEST.*\.newManifest$"),
    Library("pypi", "pyturso", "0.7.1", "turso"): ({}, r"not synced.* loses write db-wal"),
    Library("pypi", "duckdb", "1.1.3"): ({"depth": 2}, r"tears write db\.wal.* next run"),
    Library("pypi", "rocksdict", "0.3.29"): ({"prepare": None}, r"write db/rocksdict-config"),
}
"""With the arguments of `explore`, and a pattern for kind, symptom, story and line of the cause."""
SOUND = [SQLITE, Library("pypi", "lmdb", "3.0.0"), Library("pypi", "duckdb", "2.0.1")]
FURTHER = [
    Library("pypi", "plyvel", "1.5.1"),
    Library("pypi", "ZODB", "6.4"),
    Library("pypi", "unqlite", "1.2.0"),
    Library("pypi", "libmdbx", "0.3.2", "mdbx"),
    Library("pypi", "ladybug", "0.22.0"),
    Library("pypi", "tantivy", "0.27.0"),
    Library("crate", "fjall", "3.1.14"),
    Library("crate", "jammdb", "0.11.0"),
    Library("crate", "sled", "0.34.7"),
    Library("conda-forge", "git", "2.56.0"),
]
LONG, SHORT = 24, 6
"""Transactions of `known` and `speed`, and of the other parts."""
ROUNDS, SPEED_BUDGET_S = 3, 15
SKETCH_ENGINES = f"""
import runpy, sys
sys.path.append({str(HERE)!r})
opened = runpy.run_path({str(HERE / "engines.py")!r})["opener"]("sqlite3")

def open_store(_, folder):
    store = opened(folder)
    put, count = store.put, iter(range(int(store.get("count") or 0) + 1, 1 << 30))
    store.put = lambda pairs: put(pairs | dict(count=str(next(count))))
    return store
"""
"""For the sketch: with this, its load and its check make the same queries as ours."""
COST = """
import json, pathlib, sys
checkout, folder, library, given = json.loads(sys.argv[1])
sys.path[:0] = [f"{checkout}/src", checkout, f"{checkout}/benchmarks/crash_libraries"]
from libraries import Library, explored
of = (Library(*library), pathlib.Path(folder), 4)
start_s = explored(*of, check="false {data}").cpu_s
answer, cpu_s, _ = explored(*of, **given)
print(answer.data["states"], 1000 * (cpu_s - start_s) / max(1, answer.data["states"]))
"""
"""Prints the states of a short load, and the CPU ms of each without start and recording."""
COST_RATIO_MAX = 1.2


def chosen(libraries: Any, given: argparse.Namespace) -> list[Library]:
    """Return the libraries that --only names, or all."""
    return [
        library for library in libraries if not given.only or library.name in given.only.split(",")
    ]


def show(title: str, result: Measured) -> None:
    """Print an exploration with its cost."""
    print(f"{title}: {result.answer.data['wall_s']:.0f} s, {result.cpu_s:.0f} CPU s")
    print(indent(result.answer.text, "    "), flush=True)


def in_words(cause: dict[str, Any]) -> str:
    """Return a cause as one line."""
    story = [f"{line['label']} {line['operation']}" for line in cause["story"]]
    return " ".join([cause["kind"], cause["symptom"], *story, *cause["lines"]])


def known(given: argparse.Namespace) -> bool:
    """Explore each; return whether its bug was named."""
    named = True
    for library in chosen(KNOWN, given):
        options, pattern = KNOWN[library]
        result = explored(library, given.folder, LONG, budget=given.budget or "2m", **options)
        causes = result.answer.data["causes"]
        times = [cause["found_after_s"] for cause in causes if re.search(pattern, in_words(cause))]
        show(f"{library}, {f'found after {min(times):.0f} s' if times else 'MISSED'}", result)
        named &= bool(times)
    return named


def sound(given: argparse.Namespace) -> bool:
    """Explore in each way; return whether all passed."""
    passed, budget = True, given.budget or "1m"
    for library in chosen(SOUND, given):
        for title, options in (
            ("", {}),
            (", depth 2", {"depth": 2}),
            (", errors", {"errors": True}),
        ):
            result = explored(library, given.folder, SHORT, budget=budget, **options)
            show(f"{library}{title}", result)
            passed &= bool(result.answer)
    return passed


def further(given: argparse.Namespace) -> bool:
    """Explore each once it is created; return whether each got a verdict."""
    decided = True
    for library in chosen(FURTHER, given):
        result = explored(library, given.folder, SHORT, budget=given.budget or "1m")
        show(str(library), result)
        decided &= result.answer.data["valid"] != "unknown"
    return decided


def state_cost(checkout: Path, library: Library, given: argparse.Namespace) -> tuple[int, float]:
    """Return how many states a checkout has tried, and the CPU ms of each."""
    options: dict[str, Any] = {"budget": given.budget or "10s"}
    if "zeros" in (checkout / "commands/cli/child.py").read_text():
        options["zeros"] = False  # so that both try the same states
    order = json.dumps([str(checkout), str(given.folder), library, options])
    printed = subprocess.check_output([checkout / ".venv/bin/python", "-P", "-c", COST, order])
    return int(printed.split()[-2]), float(printed.split()[-1])


def cost(given: argparse.Namespace) -> bool:
    """Measure in turns; return whether no library is more than a fifth slower than it was."""
    if not given.beside:
        sys.exit("cost needs --beside CHECKOUT")
    ratios = []
    for library in chosen([*SOUND, *FURTHER], given):
        old, new = (
            state_cost(checkout, library, given) for checkout in (given.beside.resolve(), ROOT)
        )
        ratios.append(new[1] / old[1])
        both = " against ".join(f"{ms:.1f} ms ({states:,} states)" for states, ms in (new, old))
        print(f"{library}: {both}, {ratios[-1]:.2f} times", flush=True)
    return all(ratio <= COST_RATIO_MAX for ratio in ratios)


def sketch_rate(sketch: Path, folder: Path) -> float:
    """Return the sketch's states per CPU second, without its start and its recording."""
    (own := folder / "sketch").mkdir(exist_ok=True)
    (own / "engines.py").write_text(SKETCH_ENGINES)
    program = [sys.executable, shutil.copy(sketch, own)]
    variables = {**os.environ, "PYTHON": sys.executable, "PYTHONPATH": str(ROOT)}
    for mode, amount in (("record", LONG), ("check", SPEED_BUDGET_S)):
        words = [*program, mode, "sqlite", str(own / "ledger"), str(amount)]
        text = subprocess.check_output(words, env=variables, text=True)
    return float(re.findall(r"(\d+) per CPU s", text)[0])


def system_rate(checkout: Path, folder: Path) -> float:
    """Return the crashes per CPU second of `explore --system` in a checkout."""
    words = [checkout / ".venv/bin/python", "-P", checkout / "commands/cli/__main__.py", "explore"]
    words += ["--system", HERE / "sqlite_system.py", "--phase", "load", "--power"]
    before_s = children_cpu_s()
    text = subprocess.check_output([*words, "--store", folder / "store", "--json", "--quiet"])
    return float(json.loads(text.splitlines()[-1])["struck"]) / (children_cpu_s() - before_s)


def our_rates(folder: Path, transactions: int, budget_s: int) -> tuple[float, float]:
    """Print and return the states per CPU second, with and without start and recording."""
    # A check that fails on the undamaged files ends the exploration after the recording.
    refusal, start_s, _ = explored(SQLITE, folder, transactions, check="false {data}")
    assert "fails without any crash" in refusal.text, refusal.text
    answer, cpu_s, peak_mb = explored(SQLITE, folder, transactions, budget=f"{budget_s}s")
    operations, states = answer.data["operations"], answer.data["states"]
    print(
        f"{operations:,} operations: {start_s:.1f} CPU s to start and record, then {states:,} "
        f"states of {1000 * (cpu_s - start_s) / states:.1f} ms each, in {peak_mb:.0f} MB",
        flush=True,
    )
    return states / cpu_s, states / (cpu_s - start_s)


def speed(given: argparse.Namespace) -> bool:
    """Measure in turns; return whether the goals are met."""
    ours, sketches = [], []
    for _ in range(ROUNDS):
        ours.append(our_rates(given.folder, LONG, SPEED_BUDGET_S))
        sketches += [sketch_rate(given.sketch, given.folder)] if given.sketch else []
    our_rates(given.folder, 10 * LONG, 2 * SPEED_BUDGET_S)
    whole, net = map(median, zip(*ours, strict=True))
    print(f"states per CPU s: {whole:.0f}; without start and recording {net:.0f}")
    rows = (
        [("the sketch, without start and recording", median(sketches), net, 1)] if sketches else []
    )
    if given.beside:
        old = system_rate(given.beside.resolve(), given.folder)
        rows.append(("explore --system", old, whole, 50))
    for name, theirs, rate, goal in rows:
        print(f"{name}: {theirs:.1f}; ours is {rate / theirs:.2f} times that, the goal is {goal}")
    return all(rate >= goal * theirs for _, theirs, rate, goal in rows)


def main() -> None:
    """Run the parts that the command line names; exit with 1 if one falls short."""
    parts = {part.__name__: part for part in (known, sound, further, cost, speed)}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("parts", nargs="+", choices=parts)
    parser.add_argument("--only", default="", help="libraries, separated by commas")
    parser.add_argument("--folder", type=Path, help="keeps libraries and reports")
    parser.add_argument("--budget", help="of each exploration; 2m in known, 10s in cost, else 1m")
    parser.add_argument("--sketch", type=Path, help="the prototype, sketch.py")
    parser.add_argument("--beside", type=Path, help="an older checkout, with its .venv")
    given = parser.parse_args()
    names = {"", *(library.name for library in (*KNOWN, *SOUND, *FURTHER))}
    if others := set(given.only.split(",")) - names:
        parser.error(f"--only: {min(others)} is none of {', '.join(sorted(names - {''}))}")
    adopt_orphans()  # or the time of orphans would be lost
    with tempfile.TemporaryDirectory() as temporary:
        given.folder = (given.folder or Path(temporary)).resolve()
        given.folder.mkdir(parents=True, exist_ok=True)
        results = [parts[name](given) for name in given.parts]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
