"""The work of ``reprise bisect``: find the repository of a run, clone it, and bisect the clone."""

from __future__ import annotations

import math
import shlex
import time
from pathlib import Path
from typing import Any

from cluster.command_name import CALLED
from cluster.worlds.hosts.ssh.addresses import SshAccess
from commands.campaign.bisect.bisection import Bisection, bisect
from commands.campaign.bisect.clone import cloned, commit_range, has_changes, top_of, tracked_files
from commands.campaign.bisect.cluster_runs import ClusterRequest, run_cluster_commit
from commands.campaign.bisect.commit_runs import Request, run_commit
from commands.campaign.bisect.commit_tester import CommitTester, SystemTester
from commands.campaign.bisect.rules import TestedCommit
from commands.campaign.bisect.todays_files import TodaysFiles, todays_files
from commands.campaign.extras import require_encryption
from commands.campaign.project.commits import commit_of_checkout
from commands.campaign.project.copies import ProgramCopy
from commands.campaign.project.references import script_of
from commands.campaign.run.places import Say
from commands.campaign.run.replay import failure_of
from commands.campaign.subjects.catalogue import subject_of_run
from commands.campaign.subjects.known_names import known_in
from commands.campaign.systems.repeats import folder_for_repeats
from harness.errors import UserMistake
from harness.manual import HOME
from harness.records.failure_cause import Cause
from harness.records.project import Project, read_project
from harness.records.shrunk import smallest_run
from harness.scenario import load_scenario
from harness.store import RunFolder, open_run


def bisect_run(
    run: Path,
    *,
    signature: str,
    revisions: tuple[str, str],
    build: str,
    budget_s: float | None,
    jobs: int,
    reach: SshAccess,
    say: Say,
) -> tuple[Cause, Bisection, Path]:
    """Look for the commit that brought a cause of `run`, between the good and the bad revision.

    Without a `signature` it is the main cause. Return the cause, the result, and the folder with
    the logs of the commits. Raises UserMistake.
    """
    end_s = time.monotonic() + (budget_s or math.inf)
    folder = open_run(run)
    cause = failure_of(folder, "bisect", UserMistake, signature)
    project, code = None, subject_of_run(folder).own_code
    if code:
        _check_cluster_run(folder, cause, build)
        repository, place = _find_checkout(code)
    else:
        project, repository, place = _find_project(folder)
    good, bad = commit_range(repository, *revisions)
    original = repository / place
    if code and has_changes(original / code):
        say(f"the uncommitted changes in {code} are not tested")
    here = Path.cwd() if Path.cwd().is_relative_to(repository) else repository
    logs = folder_for_repeats(folder, ProgramCopy()) / "bisect"
    logs.mkdir(exist_ok=True)
    with cloned(repository, good, bad) as clone:
        question: dict[str, Any] = {
            "run": str(folder.path.absolute()),
            "cause": cause,
            "root": str(clone.folder / place),
        }
        setting: dict[str, Any] = {
            "clone": clone,
            "original": original,
            "build_folder": clone.folder / here.relative_to(repository),
            "logs": logs,
            "end_s": end_s,
        }
        if project is None:
            asked = ClusterRequest(**question, code=code)
            tester = CommitTester(work=run_cluster_commit, request=asked, **setting)
        else:
            today = _todays_files(project, folder, original)
            own = {name: today.rules[file] for name, file in project.extensions.items()}
            request = Request(**question, project=project, jobs=jobs, reach=reach, extensions=own)
            tester = SystemTester(
                work=run_commit, request=request, today=today, build=build, **setting
            )

        def test(commit: str, clean_needed: int | None) -> TestedCommit:
            say(f"testing {commit[:12]} {clone.subject(commit)}")
            return tester.test(commit, clean_needed)

        return cause, bisect(clone, good, bad, test), logs


def _todays_files(project: Project, run: RunFolder, original: Path) -> TodaysFiles:
    texts = {
        name: script_of(original / name).decode("utf-8-sig", "replace") for name in project.files
    }
    return todays_files(project, texts, run.read_scenario(), tracked_files(original))


def _check_cluster_run(run: RunFolder, cause: Cause, build: str) -> None:
    if build:
        raise UserMistake("--build: the reference cluster has nothing to build; leave it out")
    reproducer = smallest_run(run, cause)
    scenario = load_scenario(reproducer.read_scenario(), known_in(reproducer))
    if not scenario.simulated:
        raise UserMistake(
            f"{run.path} ran in real time, and the reference cluster is bisected in simulation; "
            f"first run: {CALLED} shrink {shlex.quote(str(run.path))}"
        )
    require_encryption(scenario)


def _find_checkout(code: str) -> tuple[Path, Path]:
    """Return the top of the repository that has Reprise itself, and the path between the two."""
    if not commit_of_checkout().id or not (top := top_of(HOME)):
        raise UserMistake(
            f"bisect tests the commits of {code}, but this Reprise is no git checkout; "
            "clone its repository, and run ./reprise bisect there"
        )
    return top, HOME.resolve().relative_to(top)


def _find_project(run: RunFolder) -> tuple[Project, Path, Path]:
    """Return the project of `run`, the top of its repository, and the path between the two.

    The current repository comes first, because the run may be from another machine.
    """
    project = read_project(run.path)
    if project is None:
        raise UserMistake(
            f"{run.path}: the run has recorded no program of yours; bisect needs a run of a system "
            "whose file or program is in your repository"
        )
    current = top_of(Path.cwd())
    roots = [current / project.place] if current else []
    for root in [*roots, Path(project.root), Path.cwd()]:
        if (root / project.main).exists() and (top := top_of(root)):
            return project, top, root.resolve().relative_to(top)
    raise UserMistake(f"found no git repository with {project.main}; run bisect in your checkout")
