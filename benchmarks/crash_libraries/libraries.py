"""The releases that `crash_states.py` explores, how to get each, and one measured exploration."""

from __future__ import annotations

import os
import resource
import shlex
import shutil
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from multiprocessing import get_context
from pathlib import Path
from typing import Any, NamedTuple

from engines import opener
from load import Load

from reprise.child_process import Answer
from reprise.forked_explore import explore

HERE = Path(__file__).resolve().parent
_PACKAGES = "site-packages"


class Library(NamedTuple):
    """A release on ``pypi`` or ``conda-forge``, a ``crate``, Debian's package for ``go``, or a
    ``module`` of Python itself.
    """

    source: str
    name: str
    version: str = ""
    module: str = ""
    """Its key in `engines`, if that is not its name."""

    def __str__(self) -> str:
        return f"{self.name} {self.version}".strip()

    def install(self, folder: Path) -> Path:
        """Return its folder below `folder`; download or compile it if it is not there."""
        own = folder / str(self).replace(" ", "-")
        if self.source == "module" or (own / "installed").exists():
            return own
        release = f"{self.name}=={self.version}"
        command = {
            "pypi": [sys.executable, "-m", "pip", "install", "-U", "-t", own / _PACKAGES, release],
            "conda-forge": ["micromamba", "create", "-y", "-p", own, "-c", "conda-forge", release],
            "go": [
                *("env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", "go", "build"),
                *("-o", own / "bin/load", HERE / f"go/{self.name}.go"),
            ],
            "crate": [
                *("cargo", "install", "--locked", "--path", HERE / "rust", "--root", own),
                *("--features", self.name, "--target-dir", folder / "target"),
            ],
        }[self.source]
        if not shutil.which(str(command[0])):
            sys.exit(f"{self} needs {command[0]}; install that, or choose others with --only")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(f"{self} could not be installed:\n{done.stderr}")
        (own / "installed").touch()
        return own

    def steps(self, own: Path, transactions: int) -> dict[str, Any]:
        """Return the steps for `explore`. It changes this process to find the library."""
        if self.source in ("pypi", "module"):
            sys.path.insert(0, str(own / _PACKAGES))
            load = Load(opener(self.module or self.name), transactions)
            return {"prepare": load.prepare, "run": load.run, "check": load.check}
        os.environ["PATH"] = f"{own / 'bin'}:{os.environ['PATH']}"
        program = (
            "load" if self.source in ("crate", "go") else shlex.quote(f"{HERE}/{self.name}.sh")
        )
        return {
            "prepare": f"{program} prepare {{data}}",
            "run": f"{program} run {{data}} {transactions}",
            "check": f"{program} check {{data}} {{output}}",
        }


class Measured(NamedTuple):
    """An exploration, with the CPU seconds of all its processes and the memory of the largest."""

    answer: Answer
    cpu_s: float
    peak_mb: float


def children_cpu_s() -> float:
    """Return the CPU seconds of all processes below this one that have ended."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def explored(library: Library, folder: Path, transactions: int, **given: Any) -> Measured:
    """Explore in a process of its own, which alone loads the library. Exit if there is no verdict,
    unless `given` has a check of its own.
    """
    own = library.install(folder)
    given = {"store": str(folder / "store" / own.name), **given}
    before_s = children_cpu_s()
    with ProcessPoolExecutor(1, get_context("fork")) as child:
        answer, peak_kb = child.submit(_explore, library, own, transactions, given).result()
    if not answer.data and "check" not in given:
        sys.exit(f"{library}: {answer.text}")
    return Measured(answer, children_cpu_s() - before_s, peak_kb / 1024)


def _explore(
    library: Library, own: Path, transactions: int, given: dict[str, Any]
) -> tuple[Answer, int]:
    answer = explore({**library.steps(own, transactions), **given})
    return answer, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss
