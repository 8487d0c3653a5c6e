"""The runs of one commit of a bisection, in a process of their own.

Python would keep the modules of the commit before, and without root a run enters a namespace in
which the next build would have no network.
"""

from __future__ import annotations

import math
import os
import signal
import sys
import threading
from collections.abc import Generator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from cluster.worlds.hosts.ssh.addresses import SshAccess
from commands.campaign.bisect.rules import Runs, is_rate_measured, mark_of
from commands.campaign.project.copies import copy_in
from commands.campaign.project.systems import fetch_for_repeats
from commands.campaign.repeating.exact_repeats import facts_of_reproducer, likeliest_to_fail
from commands.campaign.repeating.interface import Job
from commands.campaign.run.progress import no_progress
from commands.campaign.shrink.further_seeds import Outcome, further_seeds, outcome_of
from commands.campaign.subjects.known_names import known_in
from commands.campaign.subjects.single_run import isolate, prepare
from commands.campaign.systems.repeats import Failure, Repeater
from harness.errors import HarnessError
from harness.records.failure_cause import Cause
from harness.records.project import Project
from harness.scenario import Scenario
from harness.store import open_run

_SEEDS_MAX: Final = 10_000
ANSWER_FILE: Final = "runs.json"


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """What the process of a commit is to do. `root` is the folder of the project in the clone."""

    run: str
    cause: Cause
    project: Project
    root: str
    jobs: int
    reach: SshAccess
    clean_needed: int | None = None


def run_commit(request_file: str) -> None:
    """In the process of a commit: make its runs, and write what they showed beside the request."""
    file = Path(request_file)
    request = msgspec.json.decode(file.read_bytes(), type=Request)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    threading.Thread(target=_end_with_parent, daemon=True).start()
    runs = Runs()
    try:
        with closing(_outcomes(request, file.parent)) as outcomes:
            for outcome in outcomes:
                runs.hits += outcome == "alike"
                runs.clean += outcome in ("valid", "fewer faults")
                runs.with_fewer_faults += outcome == "fewer faults"
                runs.masked += outcome == "otherwise"
                runs.unknown += outcome == "unknown"
                needed = request.clean_needed
                if is_rate_measured(runs) if needed is None else mark_of(runs, needed):
                    break
    except HarnessError as error:
        sys.stderr.write(f"{error}\n")
        runs.error = str(error).partition("\n")[0]
    file.with_name(ANSWER_FILE).write_bytes(msgspec.json.encode(runs))


def _end_with_parent() -> None:
    os.read(0, 1)  # the pipe closes also if the parent is killed
    os.kill(os.getpid(), signal.SIGTERM)


def _outcomes(request: Request, folder: Path) -> Generator[Outcome]:
    """Yield the outcomes of the reproducer with one seed after the other."""
    run = open_run(Path(request.run))
    copy = copy_in(Path(request.root), run, request.project)
    job = Job(
        run=run,
        copy=copy,
        known=known_in(run, copy),
        progress=no_progress,
        prepare=partial(_prepare_world, reach=request.reach),
    )
    scenario = likeliest_to_fail(job, request.cause)
    facts = facts_of_reproducer(run, request.cause)
    fetch_for_repeats(scenario)
    job.prepare(scenario)
    # The run's own seed was chosen because it fails, so it would make the rate look too high.
    seeds = range(scenario.seed + 1, scenario.seed + _SEEDS_MAX)
    if scenario.simulated:
        outcomes = further_seeds(
            scenario,
            request.cause,
            seeds=seeds,
            jobs=request.jobs,
            end_s=math.inf,
            facts=facts,
            is_strict=True,
        )
        with closing(outcomes):
            yield from (outcome for _, outcome in outcomes)
        return
    failure = Failure(
        run=run, scenario=scenario, cause=request.cause, words="", program="", reach=request.reach
    )
    with closing(Repeater(failure, folder)) as repeater:
        for seed in seeds:
            finished = repeater.run(msgspec.structs.replace(scenario, seed=seed)).finished
            yield outcome_of(finished, request.cause, facts)


def _prepare_world(scenario: Scenario, reach: SshAccess) -> None:
    isolate(scenario)
    prepare(scenario, _log, reach)


def _log(notice: str) -> None:
    """Write to the log of the commit, which is the standard error of this process."""
    sys.stderr.write(f"reprise: {notice}\n")
