"""Build and run one commit of a bisection.

Its runs get a process of their own. Python would keep the modules of the commit before, and without
root a run enters a namespace in which the next build would have no network.
"""

from __future__ import annotations

import math
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Generator, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from cluster.worlds.hosts.ssh.addresses import SshAccess
from commands.campaign.bisect.clone import Clone, own_environment
from commands.campaign.bisect.rules import Runs, TestedCommit, is_rate_measured, mark_of
from commands.campaign.project.copies import copy_in
from commands.campaign.project.systems import fetch_for_repeats
from commands.campaign.repeating.exact_repeats import facts_of_reproducer, likeliest_to_fail
from commands.campaign.repeating.interface import Job
from commands.campaign.run.cutting_off import OutOfTime
from commands.campaign.shrink.further_seeds import Outcome, further_seeds, outcome_of
from commands.campaign.systems.repeats import Failure, Repeater
from commands.cli.isolation import prepare_worlds
from commands.cli.options import known_in
from commands.cli.progress import progress
from harness.errors import HarnessError
from harness.records.failure_cause import Cause
from harness.records.project import Project
from harness.store import open_run

_CLEANUP_S: Final = 20.0
"""How long an interrupted run may take to undo its faults."""
_SEEDS_MAX: Final = 10_000
_ANSWER: Final = "runs.json"


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """What the process of a commit is to do. `root` is the folder of the project in the clone."""

    run: str
    cause: Cause
    project: Project
    root: str
    jobs: int
    reach: SshAccess
    clean_needed: int | None = None


class CommitTester(msgspec.Struct, frozen=True, kw_only=True):
    """Tests the commits of `clone` until `end_s` of the monotonic clock."""

    clone: Clone
    request: Request
    original: Path
    """The folder of the project in the user's checkout."""
    build: str
    build_folder: Path
    logs: Path
    end_s: float

    def test(self, commit: str, clean_needed: int | None) -> TestedCommit:
        """See `commands.campaign.bisect.bisection.TestCommit`. Raises OutOfTime."""
        log = self.logs / f"{commit[:12]}.log"
        log.write_bytes(b"")
        self.clone.check_out(commit)
        self.build_folder.mkdir(parents=True, exist_ok=True)
        if self.build and self._call(["sh", "-c", f"exec </dev/null\n{self.build}"], log):
            runs = Runs(error="it does not build")
        else:
            self._add_missing_files()
            runs = self._runs(clean_needed, log)
        return TestedCommit(
            commit=commit,
            subject=self.clone.subject(commit),
            mark=mark_of(runs, clean_needed or 1) or "skip",
            runs=runs,
            log=str(log),
        )

    def _add_missing_files(self) -> None:
        """Copy what a test needs and the commit lacks: a test is often younger than its bug, and
        secrets are in no commit. Never copy what a build makes, which would be today's program.
        """
        project = self.request.project
        modules = [name for name in project.files if name.endswith(".py")]
        for name in {project.main, *project.extensions.values(), *project.private, *modules}:
            source, target = self.original / name, Path(self.request.root, name)
            is_program = name in (project.executable or ()) and name not in modules
            if source.is_file() and not is_program and not os.path.lexists(target):
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(source, target)

    def _runs(self, clean_needed: int | None, log: Path) -> Runs:
        file = self.clone.folder.with_name("request.json")
        request = msgspec.structs.replace(self.request, clean_needed=clean_needed)
        file.write_bytes(msgspec.json.encode(request))
        answer = file.with_name(_ANSWER)
        answer.unlink(missing_ok=True)
        code = f"from {__name__} import run_commit; run_commit({str(file)!r})"
        exit_code = self._call([sys.executable, "-P", "-c", code], log)
        if not answer.exists():
            return Runs(error=f"its runs ended with exit code {exit_code}")
        return msgspec.json.decode(answer.read_bytes(), type=Runs)

    def _call(self, command: Sequence[str], log: Path) -> int:
        """Run `command` and return its exit code. Raises OutOfTime."""
        with (
            log.open("ab") as output,
            subprocess.Popen(
                command,
                cwd=self.build_folder,
                env=own_environment(),
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            ) as process,
        ):
            try:
                return process.wait(max(0.0, self.end_s - time.monotonic()))
            except subprocess.TimeoutExpired:
                raise OutOfTime from None
            finally:
                if process.returncode is None:
                    _end(process)


def _end(process: subprocess.Popen[bytes]) -> None:
    try:
        with suppress(subprocess.TimeoutExpired, ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(_CLEANUP_S)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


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
    file.with_name(_ANSWER).write_bytes(msgspec.json.encode(runs))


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
        progress=partial(progress, quiet=True),
        prepare=partial(prepare_worlds, reach=request.reach),
    )
    scenario = likeliest_to_fail(job, request.cause)
    facts = facts_of_reproducer(run, request.cause)
    fetch_for_repeats(scenario)
    job.prepare(scenario)
    # The run's own seed was chosen because it fails, so it would make the rate look too high.
    seeds = range(scenario.seed + 1, scenario.seed + _SEEDS_MAX)
    if scenario.simulated:
        found = further_seeds(
            scenario,
            request.cause,
            seeds=seeds,
            jobs=request.jobs,
            end_s=math.inf,
            facts=facts,
            is_strict=True,
        )
        with closing(found):
            yield from (outcome for _, outcome in found)
        return
    failure = Failure(
        run=run, scenario=scenario, cause=request.cause, words="", program="", reach=request.reach
    )
    with closing(Repeater(failure, folder)) as repeater:
        for seed in seeds:
            finished = repeater.run(msgspec.structs.replace(scenario, seed=seed)).finished
            yield outcome_of(finished, request.cause, facts)
