"""Whether ``reprise run`` notices small faults in the reference cluster.

    python benchmarks/reference_mutants.py [--first 0] [--count 30] [--only 4,17]

Nobody chooses the faults. The four `PARTS` take turns, and each draws from all its places, without
repeats: a call, a ``raise`` or the assignment of an attribute is left out, two calls change places,
a comparison is reversed or off by one, a truth value is reversed, a condition loses a part. Crash
points and the trace stay as they are.

Each fault is planted in a copy of the checkout. It is caught if the run does not pass. The exit
code is 1 if one survives; read whether that one breaks a guarantee.
"""

import argparse
import ast
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from itertools import chain, pairwise
from pathlib import Path
from typing import NamedTuple

from verdict_mutants import ROOT, Mutant, faults_of

REFERENCE = Path("cluster/reference")
PARTS = {
    "applier": {"encryption/applier.py": ".*", "encryption/registry.py": ".*"},
    "engine": {
        "node/replica.py": "_handle|_apply|_finish|_resolve|_halt|start_snapshot",
        "machine/machine.py": ".*appl.*|flush|settle|commit_run|recovering|_halt",
    },
    "log": {"storage/wal.py": ".*", "node/journal.py": ".*"},
    "snapshots": {
        "node/snapshots.py": ".*",
        "node/recovery.py": "_newest_snapshot|_open_store",
        "storage/snapshot_files.py": ".*",
        "storage/store_directory.py": ".*",
    },
}
"""Part -> module -> a pattern for the names of its functions."""

_OBSERVATION = re.compile(r"(probe|events)\.")
_OFF_BY_ONE = {ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt}
_TIMEOUT_S = 300
_VERDICTS = {1: "invalid", 2: "unknown", 124: "no end"}


class Fault(NamedTuple):
    """A change at a line of a module, and the module's source with it."""

    module: str
    line: int
    change: str
    source: bytes


def wrong_expressions(module: str, source: bytes, node: ast.AST) -> Iterator[Fault]:
    """Yield the faults of `node`, if it is an expression."""
    forms = [*faults_of(node)]
    match node:
        case ast.Compare(ops=[operator]) if type(operator) in _OFF_BY_ONE:
            forms.append(ast.Compare(node.left, [_OFF_BY_ONE[type(operator)]()], node.comparators))
    for wrong in forms:
        change = f"{ast.unparse(node)} -> {ast.unparse(wrong)}"
        yield Fault(module, node.lineno, change, Mutant(module, node, wrong).planted(source))


def wrong_steps(module: str, source: bytes, block: list[ast.stmt]) -> Iterator[Fault]:
    """Yield the faults of a block of statements."""
    steps = [step for step in block if not _OBSERVATION.search(ast.unparse(step))]
    for step in steps:
        match step:
            case ast.Expr(ast.Call()) | ast.Raise() | ast.Assign([ast.Attribute()]):
                change = f"without {ast.unparse(step)}"
                yield Fault(module, step.lineno, change, _replaced(source, step, ast.Pass()))
    for first, second in pairwise(steps):
        match first, second:
            case ast.Expr(ast.Call()), ast.Expr(ast.Call()):
                change = f"{ast.unparse(second)} before {ast.unparse(first)}"
                swapped = _replaced(_replaced(source, second, first), first, second)
                yield Fault(module, first.lineno, change, swapped)


def _replaced(source: bytes, old: ast.stmt, new: ast.stmt) -> bytes:
    lines = source.splitlines(keepends=True)
    line = f"{' ' * old.col_offset}{ast.unparse(new)}\n"
    lines[old.lineno - 1 : old.end_lineno] = [line.encode()]
    return b"".join(lines)


def faults_in(module: str, names: str) -> Iterator[Fault]:
    """Yield the faults of the functions of `module` that match `names`."""
    source = (ROOT / REFERENCE / module).read_bytes()
    for function in ast.walk(ast.parse(source)):
        if not isinstance(function, ast.FunctionDef) or not re.fullmatch(names, function.name):
            continue
        if function.name == "__init__":  # without an attribute, no node would even start
            continue
        for node in ast.walk(function):
            if not _OBSERVATION.search(ast.unparse(node)):
                yield from wrong_expressions(module, source, node)
            for field in ("body", "orelse"):
                if isinstance(block := getattr(node, field, None), list):
                    yield from wrong_steps(module, source, block)


def drawn_faults() -> list[Fault]:
    """Return the faults in the order of their numbers."""
    by_part = []
    for part, modules in PARTS.items():
        faults = [fault for module, names in modules.items() for fault in faults_in(module, names)]
        random.Random(part).shuffle(faults)  # noqa: S311 - no secret
        by_part.append(faults)
    return [*chain.from_iterable(zip(*by_part, strict=False))]


def failure_of(checkout: Path) -> str:
    """Return how ``reprise run`` fails in `checkout`, or ``""``.

    Its two worlds run one by one, to spare the second if the first has failed.
    """
    environment = {**os.environ, "PYTHONPATH": f"{checkout}/src"}
    run = [
        "timeout",
        str(_TIMEOUT_S),
        sys.executable,
        "-m",
        "reprise.commands.cli",
        "run",
        "--quiet",
    ]
    for world in ("sim", "local"):
        done = subprocess.run(
            # With a seed, real nodes run without the simulated seeds before them.
            [*run, "--world", world, *(["--seed", "0"] if world == "local" else [])],
            cwd=checkout,
            env=environment,
            capture_output=True,
            check=False,
        )
        if done.returncode:
            return f"{_VERDICTS.get(done.returncode, 'error')} in {world}"
    return ""


def main() -> None:
    """Plant the faults one by one, and print what became of each."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--count", type=int, default=30)
    parser.add_argument("--only", default="", help="numbers of drawn faults, separated by commas")
    options = parser.parse_args()
    faults = drawn_faults()
    numbers = [*range(options.first, options.first + options.count)]
    if options.only:
        numbers = [*map(int, options.only.split(","))]
    survivors = 0
    with tempfile.TemporaryDirectory() as folder:
        checkout = Path(folder, "reprise")
        shutil.copytree(
            ROOT, checkout, symlinks=True, ignore=shutil.ignore_patterns(".*", "store", "tests")
        )
        if failure := failure_of(checkout):
            sys.exit(f"the run fails without any fault: {failure}")
        for number in numbers:
            fault = faults[number]
            file = checkout / REFERENCE / fault.module
            source = file.read_bytes()
            file.write_bytes(fault.source)
            failure = failure_of(checkout)
            file.write_bytes(source)
            # Python would take old bytecode for a file of the same size and second.
            shutil.rmtree(file.with_name("__pycache__"), ignore_errors=True)
            survivors += not failure
            place = f"{fault.module}:{fault.line}"
            print(number, failure or "SURVIVED", place, fault.change, flush=True)
    print(f"{len(numbers) - survivors} of {len(numbers)} caught")
    sys.exit(survivors > 0)


if __name__ == "__main__":
    main()
