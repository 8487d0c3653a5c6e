"""Test one commit of a user's system during a bisection: repeat the failing run with several seeds,
in a process of its own. The parent writes a `CommitRequest` to a file, and the process writes
beside it how many runs showed the bug.

Python would keep the modules of the commit before, and without root a run enters a namespace in
which the next build would have no network.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.systems.secrets_around import kept_variables
from reprise.cluster.worlds.hosts.namespaces.opened_files import SWITCH
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.bisect.rules import is_rate_measured, mark_of, similar_cause
from reprise.commands.campaign.judge.fixes import lack_of_invalid_run, other_causes
from reprise.commands.campaign.judge.goals import Fix, Goals
from reprise.commands.campaign.judge.run_record import record_of
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.project.copies import copy_in
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.repeating.exact_repeats import (
    likeliest_to_fail,
    results_of_reproducer,
    stored_scenario,
)
from reprise.commands.campaign.repeating.interface import RepeatJob
from reprise.commands.campaign.repeating.neighbours import DecidingRun, deciding_run
from reprise.commands.campaign.run.cutting_off import give_up_at
from reprise.commands.campaign.run.executor import Threads
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.progress import no_progress
from reprise.commands.campaign.run.worker_process import WorkerDied
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.commands.campaign.subjects.single_run import isolate, prepare
from reprise.commands.campaign.systems.repeats import Failure, Repeater
from reprise.commands.campaign.systems.simulation import simulate_system
from reprise.harness.errors import HarnessError, RunFailed, RunStuck
from reprise.harness.records.bisection import Runs
from reprise.harness.records.failure_cause import Cause, causes_of, fails_for
from reprise.harness.records.fix_evidence import (
    MAY_BE_HIDDEN,
    UNPROVEN,
    Lack,
)
from reprise.harness.records.project import Project
from reprise.harness.records.shrunk import steadiest_run
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import open_run

_SEEDS_MAX: Final = 10_000
ANSWER_FILE: Final = "runs.json"
Seed = DecidingRun[Finished | None]
"""A run that got stuck is None."""


class CommitRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What the process of a commit is to do. `root` is where it finds the commit's project."""

    run: str
    cause: Cause
    root: str
    reach: SshAccess = msgspec.field(default_factory=SshAccess)
    jobs: int = 1
    """So many simulated runs are made at once."""
    clean_needed: int | None = None
    runs_max: int | None = None
    earlier: Runs = msgspec.field(default_factory=Runs)
    """The runs that the commit has had before the time ended."""
    distinct: Sequence[Cause] = ()
    """The other causes that the bad commit has shown."""
    runs_per_useful_run: float = 1.0
    """See `Runs.runs_per_useful_run`; that of the bad commit."""

    def is_answered_by(self, runs: Runs) -> bool:
        """Return whether the commit needs no further run."""
        if self.runs_max is not None and runs.total >= self.runs_max:
            return True
        if self.clean_needed is None:
            return is_rate_measured(runs)
        return mark_of(runs, self.clean_needed, self.runs_per_useful_run) is not None


class SystemCommitRequest(CommitRequest, frozen=True, kw_only=True):
    """The request for a commit of a user's system."""

    project: Project
    extensions: dict[str, str]
    """The name of a workload or nemesis -> today's file of it, from `root`."""
    outside: Sequence[str] = ()
    """The files and folders outside the checkout that the failure has used."""
    build_began_ns: int = 0
    must_install: bool = False
    """Whether the build of the bad commit has written to `outside`."""


def end_when_asked() -> None:
    """Let the process of a commit end like after Ctrl-C, when it is told to or its parent ends."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    threading.Thread(target=_end_with_parent, daemon=True).start()


def run_commit(request_file: str) -> None:
    """In the process of a commit: make its runs, and write what they showed beside the request."""
    file = Path(request_file)
    request = msgspec.json.decode(file.read_bytes(), type=SystemCommitRequest)
    end_when_asked()
    os.environ[SWITCH] = "1"  # nobody asks which files these runs open
    runs = request.earlier
    runs.is_installed = any(_has_changed(path, request.build_began_ns) for path in request.outside)
    try:
        if request.must_install and not runs.is_installed:
            raise RunFailed("its build installs nothing, so today's program would run")
        failed = results_of_reproducer(open_run(Path(request.run)), request.cause)
        with closing(_repeats(request, failed, file.parent)) as repeats:
            for seed in repeats:
                count_seed(runs, seed, request, failed)
                write_answer(file, runs)
                if request.is_answered_by(runs):
                    break
    except WorkerDied:  # that says nothing about the commit, so its parent tries again
        raise
    except HarnessError as error:
        sys.stderr.write(f"{error}\n")
        runs.error = str(error).partition("\n")[0]
    write_answer(file, runs)


def write_answer(request_file: Path, runs: Runs) -> None:
    """Write the runs so far, because the time may end before the next."""
    write_atomically(request_file.with_name(ANSWER_FILE), msgspec.json.encode(runs))


def list_kept_variables(request_file: str) -> None:
    """In a process of its own: write the `kept_variables` of the system beside the request."""
    file = Path(request_file)
    request = msgspec.json.decode(file.read_bytes(), type=SystemCommitRequest)
    sys.dont_write_bytecode = True  # it is the user's checkout
    with suppress(HarnessError):  # then all are masked
        run = open_run(Path(request.run))
        copy = copy_in(Path(request.root), run, request.project)
        copy.register(run)
        kept = kept_variables(load_system(copy.system))
        file.with_name(ANSWER_FILE).write_bytes(msgspec.json.encode(kept))


def try_seed(
    run: Callable[[Scenario], Finished | None], cause: Cause, failed: RunResult, scenario: Scenario
) -> Seed:
    """Repeat the run that has `failed` with the seed of `scenario`."""

    def attempt(
        scenario: Scenario, *, is_neighbour: bool
    ) -> tuple[Finished | None, Lack | None, Mapping[str, Any]]:
        if (finished := run(scenario)) is None:
            return None, UNPROVEN, {}
        fix = Fix(cause, failed, bool(scenario.faults), is_neighbour)
        results = finished.results
        return finished, judge(Goals(fix=fix), [record_of(results)]).lack, results.facts

    # The judge compares the faults of the runs, so they need not fire.
    return deciding_run(msgspec.structs.replace(scenario, must_strike=False), failed.facts, attempt)


def count_seed(runs: Runs, seed: Seed, request: CommitRequest, failed: RunResult) -> None:
    """Add a repeat of the run that has `failed` to `runs`."""
    if (finished := seed.run) is None:
        runs.unknown += 1
        return
    cause, results = request.cause, finished.results
    shown = [shown_cause.signature for shown_cause in causes_of(results)]
    runs.other_causes += [
        signature for signature in shown if signature not in (cause.signature, *runs.other_causes)
    ]
    fix = Fix(cause, failed, bool(finished.scenario.faults), seed.is_neighbour)
    if fails_for(cause.signature, results, finished.history):
        runs.hits += 1
    elif results.valid is not False:
        runs.add(seed.lack)
        runs.at_neighbours += seed.is_neighbour and seed.lack is None
    else:
        lack = lack_of_invalid_run(results, fix)
        runs.add(lack)
        runs.with_other_causes += lack is None
        if lack == MAY_BE_HIDDEN:
            distinct = [*request.distinct, *other_causes(fix)]
            runs.similar = similar_cause(cause, runs.other_causes, distinct)


def prepare_world(scenario: Scenario, reach: SshAccess) -> None:
    """Make the world of `scenario` ready in the process of a commit."""
    isolate(scenario)
    prepare(scenario, _log, reach)


def _has_changed(path: str, since_ns: int) -> bool:
    """Return whether a file was written, or one at the top of a package. An installer may set its
    time of modification, but not that of the last change.
    """
    with suppress(OSError):
        files = filter(Path.is_file, [Path(path), *Path(path).glob("*")])
        return any(file.stat().st_ctime_ns >= since_ns for file in files)
    return False


def _end_with_parent() -> None:
    os.read(0, 1)  # the pipe closes also if the parent is killed
    os.kill(os.getpid(), signal.SIGTERM)


def _repeats(request: SystemCommitRequest, failed: RunResult, folder: Path) -> Generator[Seed]:
    """Run the reproducer with one seed after the other."""
    run = open_run(Path(request.run))
    copy = copy_in(Path(request.root), run, request.project)
    project = msgspec.structs.replace(request.project, extensions=request.extensions)
    copy = msgspec.structs.replace(copy, project=project)
    job = RepeatJob(
        run=run,
        copy=copy,
        known=known_in(run, copy),
        progress=no_progress,
        prepare=partial(prepare_world, reach=request.reach),
    )
    scenario = likeliest_to_fail(job, request.cause)
    job.prepare(scenario)
    seeds = range(scenario.seed + 1, scenario.seed + _SEEDS_MAX)
    seeded = [msgspec.structs.replace(scenario, seed=seed) for seed in seeds]
    # In simulation, the very run that has failed shows a bad commit at once. But it was chosen
    # because it fails, so it would make a rate look too high.
    if scenario.simulated and request.clean_needed is not None:
        seeded.insert(0, stored_scenario(job, steadiest_run(run, request.cause)))
    del seeded[: request.earlier.total]
    if scenario.simulated:
        with closing(Threads(request.jobs)) as executor:
            yield from executor.map(partial(try_seed, _simulate, request.cause, failed), seeded)
        return
    failure = Failure(
        run=run, scenario=scenario, cause=request.cause, message="", program="", reach=request.reach
    )
    with closing(Repeater(failure, folder)) as repeater:
        for seeded_scenario in seeded:
            yield try_seed(
                lambda candidate: repeater.run(candidate).finished,
                request.cause,
                failed,
                seeded_scenario,
            )


def _simulate(scenario: Scenario) -> Finished | None:
    try:
        return simulate_system(scenario, interrupt=give_up_at)  # when the executor closes
    except RunStuck:
        return None


def _log(notice: str) -> None:
    """Write to the log of the commit, which is the standard error of this process."""
    sys.stderr.write(f"reprise: {notice}\n")
