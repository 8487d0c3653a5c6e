"""Searches on the workers of a dask scheduler: the same results as on one machine, whatever happens
to workers.
"""

from __future__ import annotations

import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, redirect_stdout, suppress
from copy import copy
from io import StringIO
from pathlib import Path
from typing import Any

import pytest

from commands.cli import main
from commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
TIMEOUT_S = 120.0
"""How long anything may take on a busy machine."""


class Machines:
    """A scheduler on loopback, and workers with any code. All end with the stack."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder, self._stack = folder, stack
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.address = f"tcp://127.0.0.1:{port}"
        self._start("scheduler", "--port", str(port), "--no-dashboard", ready="Scheduler at")

    def worker(self, code: Path = ROOT) -> subprocess.Popen[bytes]:
        """Start a worker that runs the packages in `code`."""
        options = ("--nthreads", "1", "--no-nanny", "--no-dashboard")
        return self._start("worker", self.address, *options, code=code, ready="Registered to")

    def _start(
        self, what: str, *arguments: str, ready: str, code: Path = ROOT
    ) -> subprocess.Popen[bytes]:
        log = self._folder / f"{len(list(self._folder.glob('*.log')))}.log"
        with log.open("wb") as file:
            process = subprocess.Popen(
                [sys.executable, "-P", "-m", "dask", what, *arguments, "--host", "127.0.0.1"],
                cwd=self._folder,
                env={**os.environ, "PYTHONPATH": str(code)},
                stderr=file,
            )
        self._stack.callback(process.wait)
        self._stack.callback(process.kill)
        end_s = time.monotonic() + TIMEOUT_S
        while ready not in log.read_text():
            assert process.poll() is None, log.read_text()
            assert time.monotonic() < end_s, log.read_text()
            select.select([], [], [], 0.05)
        return process


@pytest.fixture(scope="module")
def _scheduler(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    folder = tmp_path_factory.mktemp("machines")
    for package in PACKAGES:
        shutil.copytree(ROOT / package, folder / "other" / package)
    with (folder / "other" / "harness" / "version.py").open("a") as file:
        file.write("# changed\n")
    with ExitStack() as stack:
        made = Machines(folder, stack)
        made.worker(folder / "other")
        yield made


@pytest.fixture
def machines(_scheduler: Machines) -> Iterator[Machines]:
    """A scheduler with one worker, in whose code a comment differs. Further workers end with the
    test.
    """
    with ExitStack() as stack:
        own = copy(_scheduler)
        own._stack = stack
        yield own


def reprise(folder: Path, *arguments: str) -> subprocess.Popen[str]:
    """A command in a session of its own, so that it can be interrupted as from a terminal."""
    return subprocess.Popen(
        [sys.executable, "-P", "-m", "commands.cli", *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


def here(*arguments: str) -> Any:
    """What the command prints when this process runs it."""
    with redirect_stdout(StringIO()) as output:
        main([*arguments, "--jobs", "1", "--quiet"])
    return json.loads(output.getvalue().splitlines()[-1])


def without_times(found: dict[str, Any]) -> dict[str, Any]:
    """The JSON of a search without times and paths."""
    for cause in found["causes"]:
        del cause["run"]
    found["thin"].pop("budget", None)  # estimated from the time that the seeds took
    other = ("wall_s", "cpu_s", "command", "run", "report", "coverage")
    return {name: value for name, value in found.items() if name not in other}


def test_a_night_uses_the_workers_and_is_refused_by_other_code(
    tmp_path: Path, machines: Machines
) -> None:
    """With other code alone no seed runs, and the entry's error is one line that says why."""
    plan = tmp_path / "plan.toml"
    plan.write_text('name = "far"\n[[entries]]\nname = "one"\nsearch = "set"\nbudget = "1s"\n')
    with reprise(
        tmp_path, "nightly", str(plan), "--json", "--scheduler", machines.address
    ) as night:
        printed, _ = night.communicate(timeout=TIMEOUT_S)

    [entry] = json.loads(printed.splitlines()[-1])["entries"]
    assert (entry["grade"], entry["runs"]) == ("error", [])
    assert entry["words"].startswith(f"no worker of {machines.address} can be used: its code is ")


def test_a_killed_worker_loses_no_seed_and_other_code_gets_none(
    tmp_path: Path, machines: Machines
) -> None:
    """The totals over all seeds are those of one process; the worker with other code is
    named once.
    """
    killed = machines.worker()
    machines.worker()
    search = ("search", "set", "--nodes", "3", "--time-limit", "1", "--seeds", "24", "--keep-going")
    search = (*search, "--json", "--store", str(tmp_path))
    with reprise(tmp_path, *search, "--scheduler", machines.address) as far:
        assert far.stderr is not None
        printed = []
        while not printed or not re.match("searching set: [1-9]", printed[-1]):
            printed.append(next(far.stderr))
        killed.kill()
        found, rest = far.communicate(timeout=TIMEOUT_S)

    assert without_times(json.loads(found.splitlines()[-1])) == without_times(here(*search))
    lines = [line for line in "".join([*printed, rest]).splitlines() if "searching" not in line]
    assert len(lines) == 1, lines
    assert "is not used: its code is" in lines[0]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_an_embedded_cluster_ends_with_its_search(tmp_path: Path, number: signal.Signals) -> None:
    """Ctrl-C reaches the workers too: the search still prints its results, and nothing else."""
    search = ("search", "set", "--budget", "1h", "--scheduler", "local", "--jobs", "2")
    with reprise(tmp_path, *search) as command:
        assert command.stdout is not None
        assert command.stderr is not None
        try:
            lines = (line for line in command.stderr if not line.startswith("searching set: 0"))
            assert next(lines).startswith("searching set")
            os.killpg(command.pid, signal.SIGINT) if number == signal.SIGINT else command.kill()
            ready, _, _ = select.select([command.stdout], [], [], TIMEOUT_S)
            assert ready, "somebody still holds the pipe"
            output, errors = command.communicate(timeout=TIMEOUT_S)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(command.pid, signal.SIGKILL)

    if number == signal.SIGINT:
        assert command.returncode == Exit.INTERRUPTED
        assert output.splitlines()[0].endswith("; interrupted")
        assert all(line.startswith("searching set") for line in errors.splitlines()), errors
