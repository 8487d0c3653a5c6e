"""Measure imports beside another commit: ``.venv/bin/python benchmarks/import_time.py COMMIT``.

The two take turns. A time is that of a whole process, with compiled modules.
"""

import argparse
import subprocess
import sys
from pathlib import Path
from statistics import median

from first_start import descendants_cpu_s
from other_commit import ROOT, checkout_of, variables_for

STATEMENTS = ("import reprise", "from reprise import System")
TIMES = 11


def cpu_s(statement: str, checkout: Path) -> float:
    """Return the processor time of a new Python that carries out `statement` in `checkout`."""
    environment = {**variables_for(checkout), "PYTHONDONTWRITEBYTECODE": ""}
    before_s = descendants_cpu_s()
    subprocess.run([sys.executable, "-c", statement], cwd=checkout, env=environment, check=True)
    return descendants_cpu_s() - before_s


def main() -> None:
    """Print the medians of each statement, and their ratio."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    commit = parser.parse_args().commit
    with checkout_of(commit) as other:
        for statement in STATEMENTS:
            pairs = [(cpu_s(statement, ROOT), cpu_s(statement, other)) for _ in range(1 + TIMES)]
            here_s, there_s = map(median, zip(*pairs[1:], strict=True))  # the first one compiles
            print(f"{statement}: {here_s:.3f} s, {commit} {there_s:.3f} s: {here_s / there_s:.2f}")


if __name__ == "__main__":
    main()
