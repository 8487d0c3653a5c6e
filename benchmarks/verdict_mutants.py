"""Whether the tests notice small faults in the code that makes verdicts.

    python benchmarks/verdict_mutants.py [--seed 1] [--count 30] [--only 4,17]

The faults are drawn from all places in `MODULES`, so nobody has chosen them: a comparison or a
truth value is reversed, a condition loses a part, ``any`` becomes ``all``. Each is planted in a
copy of the checkout, where the tests of its module run. The exit code is 1 if one survives; read
whether that one changes any behaviour.
"""

import argparse
import ast
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]

_OF_RUNS = (
    "tests/unit/checkers/test_signatures.py",
    "tests/unit/checkers/test_finding_order.py",
    "tests/unit/harness/test_verdict.py",
    "tests/unit/harness/test_verdict_of_several_findings.py",
    "tests/unit/checkers/test_composition.py",
    "tests/unit/harness/test_shrinking.py",
)
_OF_SEARCHES = (
    "tests/unit/harness/test_judge.py",
    "tests/unit/harness/test_search_verdict.py",
    "tests/unit/harness/test_tally.py",
    "tests/unit/systems/test_search_of_systems.py",
    "tests/property/harness/test_search_loop.py",
)
MODULES = {
    "harness/verdict.py": _OF_RUNS,
    "harness/run_result.py": (*_OF_RUNS, *_OF_SEARCHES),
    "harness/checkers/checker.py": _OF_RUNS,
    "harness/checkers/composition.py": _OF_RUNS,
    "harness/checkers/consequences.py": _OF_RUNS,
    "harness/checkers/finding_order.py": _OF_RUNS,
    "harness/checkers/signature.py": _OF_RUNS,
    "harness/checkers/run/joint.py": (*_OF_RUNS, "tests/unit/systems/test_shared_data.py"),
    "harness/records/failure_cause.py": _OF_RUNS,
    "commands/campaign/judge/verdict.py": _OF_SEARCHES,
    "commands/campaign/judge/run_record.py": _OF_SEARCHES,
    "commands/campaign/judge/fault_kinds.py": _OF_SEARCHES,
    "commands/campaign/judge/second_tries.py": _OF_SEARCHES,
    "commands/campaign/search/attempt_result.py": _OF_SEARCHES,
    "commands/campaign/search/reruns.py": _OF_SEARCHES,
}
"""Module -> its nearest tests."""

_OPPOSITES = [
    (ast.Eq, ast.NotEq),
    (ast.Is, ast.IsNot),
    (ast.In, ast.NotIn),
    (ast.Lt, ast.GtE),
    (ast.Gt, ast.LtE),
]
_REVERSED = dict(_OPPOSITES) | {second: first for first, second in _OPPOSITES}
_SWAPPED = {"any": "all", "all": "any", "min": "max", "max": "min"}


class Mutant(NamedTuple):
    """An expression of a module, and what takes its place."""

    module: str
    right: ast.expr
    wrong: ast.expr

    def planted(self, source: bytes) -> bytes:
        """Return the `source` of the module with this fault."""
        lines, node = source.splitlines(keepends=True), self.right
        start = sum(map(len, lines[: node.lineno - 1])) + node.col_offset
        end = sum(map(len, lines[: node.end_lineno - 1])) + node.end_col_offset
        return source[:start] + f"({ast.unparse(self.wrong)})".encode() + source[end:]


def faults_of(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the wrong forms of an expression."""
    match node:
        case ast.Compare(ops=[operator]):
            yield ast.Compare(node.left, [_REVERSED[type(operator)]()], node.comparators)
        case ast.BoolOp(values=parts):
            for dropped in parts:
                yield ast.BoolOp(node.op, [part for part in parts if part is not dropped])
        case ast.UnaryOp(op=ast.Not()):
            yield node.operand
        case ast.Constant(value=bool(value)):
            yield ast.Constant(not value)
        case ast.Call(func=ast.Name(id=name)) if name in _SWAPPED:
            yield ast.Call(ast.Name(_SWAPPED[name]), node.args, node.keywords)


def mutants_of(module: str) -> list[Mutant]:
    """Return all faults that can be planted in the functions of `module`."""
    tree = ast.parse((ROOT / module).read_bytes())
    functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]
    nodes = dict.fromkeys(node for function in functions for node in ast.walk(function))
    return [Mutant(module, node, wrong) for node in nodes for wrong in faults_of(node)]


def passes(tests: tuple[str, ...], checkout: Path) -> bool:
    """Return whether `tests` pass in `checkout`."""
    command = [sys.executable, "-B", "-m", "pytest", "-x", "--timeout", "120", *tests]
    environment = {**os.environ, "PYTHONPATH": f"{checkout}/src"}
    done = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, check=False)
    return done.returncode == 0


def main() -> None:
    """Plant the faults one by one, and print what became of each."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=30)
    parser.add_argument("--only", default="", help="numbers of drawn faults, separated by commas")
    options = parser.parse_args()
    every = [mutant for module in MODULES for mutant in mutants_of(module)]
    drawn = random.Random(options.seed).sample(every, options.count)  # noqa: S311 - no secret
    numbers = [*map(int, options.only.split(","))] if options.only else range(len(drawn))
    survivors = 0
    with tempfile.TemporaryDirectory() as folder:
        checkout = Path(folder, "reprise")
        shutil.copytree(ROOT, checkout, symlinks=True, ignore=shutil.ignore_patterns(".*", "store"))
        if not passes((*_OF_RUNS, *_OF_SEARCHES), checkout):
            sys.exit("the tests fail without any fault")
        for number in numbers:
            mutant = drawn[number]
            file = checkout / mutant.module
            source = file.read_bytes()
            file.write_bytes(mutant.planted(source))
            survived = passes(MODULES[mutant.module], checkout)
            file.write_bytes(source)
            survivors += survived
            change = f"{ast.unparse(mutant.right)} -> {ast.unparse(mutant.wrong)}"
            place = f"{mutant.module}:{mutant.right.lineno}"
            print(number, "SURVIVED" if survived else "caught", place, change, flush=True)
    print(f"{len(numbers) - survivors} of {len(numbers)} caught; drawn from {len(every)}")
    sys.exit(survivors > 0)


if __name__ == "__main__":
    main()
