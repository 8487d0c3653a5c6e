"""Test one commit of the reference cluster (Reprise's own Raft store) during a bisection: repeat
the failing run on that commit's code, in a process of its own.

Today's harness runs the commit's nodes, so a new rule finds an old bug. If the two do not fit
together, the commit's own harness runs them. Either uses this Python and its libraries.
"""

from __future__ import annotations

import importlib.util
import itertools
import os
import re
import subprocess
import sys
import tempfile
import tomllib
import traceback
from collections.abc import Callable, Generator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.bisect.commit_runs import (
    CommitRequest,
    Seed,
    count_seed,
    end_when_asked,
    prepare_world,
    try_seed,
    write_answer,
)
from reprise.commands.campaign.bisect.rules import mark_of
from reprise.commands.campaign.run.executor import Inline, Processes
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.worker_process import WorkerDied
from reprise.commands.campaign.subjects.catalogue import subject_of_run
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import RunFailed
from reprise.harness.records.bisection import Runs
from reprise.harness.records.shrunk import smallest_run
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario, dump_scenario, load_scenario
from reprise.harness.store import RunFolder, open_run

_RUNS_BEFORE_WORKERS: Final = 12
_Execute = Callable[[Path, Scenario], Finished]
"""Runs a scenario that repeats the reproducer in a folder."""


class ClusterRequest(CommitRequest, frozen=True, kw_only=True):
    """`code` is the folder of the reference cluster, from `root`."""

    code: str


def run_cluster_commit(request_file: str) -> None:
    """In the process of a commit: make its runs, and write what they showed beside the request."""
    file = Path(request_file)
    request = msgspec.json.decode(file.read_bytes(), type=ClusterRequest)
    end_when_asked()
    os.environ["PYTHONBREAKPOINT"] = "0"  # one that was committed would wait for ever
    todays, owns = (
        partial(way, request, file.parent) for way in (_in_todays_harness, _in_own_harness)
    )
    runs = _runs(request, todays, keep=partial(write_answer, file))
    needed, ratio = request.clean_needed or 1, request.runs_per_useful_run
    if mark_of(runs, needed, ratio) == "skip" and (runs.error or runs.unknown):
        own = _runs(replace(request, earlier=Runs()), owns, keep=lambda _: None)
        if mark_of(own, needed, ratio) != "skip":
            runs = replace(own, by_own_harness=True)
        elif own.error and own.error not in runs.error:
            runs.error = "; ".join(filter(None, [runs.error, f"its own harness: {own.error}"]))
    write_answer(file, runs)


def _runs(request: ClusterRequest, execute: _Execute, keep: Callable[[Runs], None]) -> Runs:
    """The run that has failed comes first, because it shows a bad commit at once. But it would make
    the rate look too high, so there it comes only if no fresh seed has failed.
    """
    runs, needed = request.earlier, request.clean_needed
    reproducer = smallest_run(open_run(Path(request.run)), request.cause)
    failed = reproducer.read_results()
    stored = msgspec.convert(tomllib.loads(reproducer.read_scenario()), Scenario)
    # Containers and hosts would get today's code.
    stored = stored if stored.simulated else replace(stored, world="local")

    try_later = partial(
        _try_later, partial(execute, reproducer.path), request.cause, failed, stored
    )

    def count(seed: Seed) -> None:
        results = seed.run.results if seed.run else RunResult()
        if results.valid is True and request.cause.checker not in results.checkers:
            runs.without_rule += 1  # an old harness lacks the checker
        else:
            count_seed(runs, seed, request, failed)

    def count_fresh_seeds() -> None:
        jobs = request.jobs if stored.simulated else 1
        with closing(_in_order(try_later, runs.total + 1, jobs)) as seeds:
            while not request.is_answered_by(runs):
                keep(runs)
                count(next(seeds))

    try:
        if needed is not None and not runs.total:
            count(try_later(0))
        count_fresh_seeds()
        if needed is None and not runs.hits:
            count(try_later(0))
            count_fresh_seeds()
    except WorkerDied:  # that says nothing about the commit, so its parent tries again
        raise
    except Exception as error:  # noqa: BLE001 - the code of a commit may raise anything
        traceback.print_exc()
        kind = "" if isinstance(error, RunFailed) else f"it does not run: {type(error).__name__}: "
        runs.error = kind + str(error).partition("\n")[0]
    return runs


def _try_later(
    run: Callable[[Scenario], Finished],
    cause: Cause,
    failed: RunResult,
    stored: Scenario,
    later: int,
) -> Seed:
    """Try the seed so many after that of `stored`. A worker need not send the trace."""
    seed = try_seed(run, cause, failed, replace(stored, seed=stored.seed + later))
    return seed._replace(run=seed.run and replace(seed.run, trace=(), draws={}))


def _in_order(try_later: Callable[[int], Seed], first: int, jobs: int) -> Generator[Seed]:
    """Most commits need fewer runs than the start of workers would take."""
    yield from map(try_later, range(first, first + _RUNS_BEFORE_WORKERS))
    with closing(Processes(jobs) if jobs > 1 else Inline()) as executor:
        yield from executor.map(try_later, itertools.count(first + _RUNS_BEFORE_WORKERS))


def _in_todays_harness(
    request: ClusterRequest, folder: Path, reproducer: Path, scenario: Scenario
) -> Finished:
    _import_from_commit(request)
    run = RunFolder(reproducer)
    subject = subject_of_run(run)
    scenario = load_scenario(dump_scenario(scenario), known_in(run))
    if not scenario.simulated:
        prepare_world(scenario, request.reach)
        with tempfile.TemporaryDirectory(dir=folder) as files:
            return subject.execute(scenario, RunFolder(Path(files)), request.reach)
    if scenario.seed == run.read_results().seed:
        return subject.searching.simulate(scenario, recorded=run.read_tape())
    return subject.searching.simulate(scenario)


def _import_from_commit(request: ClusterRequest) -> None:
    """Let the package of the reference cluster be that of the commit."""
    name = f"reprise.{request.code.replace('/', '.')}"
    file = Path(request.root, request.code, "__init__.py")
    if name in sys.modules:
        assert sys.modules[name].__file__ == str(file), "today's nodes must not be loaded before"
        return
    if not file.is_file():
        raise RunFailed(f"it has no {request.code}")
    spec = importlib.util.spec_from_file_location(name, file)
    assert spec is not None and spec.loader is not None  # noqa: PT018 - the file exists
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    parent, _, own = name.rpartition(".")
    setattr(sys.modules[parent], own, module)
    spec.loader.exec_module(module)


def _in_own_harness(
    request: ClusterRequest, folder: Path, _reproducer: Path, scenario: Scenario
) -> Finished:
    """Call the commit's command line, but not its script, which would build an environment."""
    main = Path(request.root, "commands/cli/__main__.py")
    if not main.is_file():
        raise RunFailed("it has no commands/cli")
    python_path = os.pathsep.join([f"{request.root}/src", request.root])  # since and before 0.3
    with tempfile.TemporaryDirectory(dir=folder) as store:
        file = Path(store, "scenario.toml")
        file.write_text(dump_scenario(scenario), encoding="utf-8")
        arguments = ["run", "--scenario", str(file), "--store", store]
        done = subprocess.run(
            [sys.executable, "-P", str(main), *arguments, "--quiet"],
            env={**os.environ, "PYTHONPATH": python_path, "TMPDIR": store},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
        )
        sys.stderr.write(done.stderr)
        stored = RunFolder(Path(store, "latest"))
        if not stored.results.exists():
            last = [f"exit code {done.returncode}", *done.stderr.splitlines()][-1]
            raise RunFailed(re.sub(r"^reprise: (internal error, )?| \(traceback in .*", "", last))
        return Finished(
            scenario=scenario,
            results=stored.read_results(),
            history=stored.read_history().operations,
            trace=(),
            draws={},
        )
