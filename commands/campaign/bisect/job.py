"""The work of ``reprise bisect``: find the repository of a run, clone it, and bisect the clone."""

from __future__ import annotations

import math
import time
from pathlib import Path

from cluster.worlds.hosts.ssh.addresses import SshAccess
from commands.campaign.bisect.bisection import Bisection, bisect
from commands.campaign.bisect.clone import cloned, commit_range, top_of, tracked_files
from commands.campaign.bisect.commit_runs import Request
from commands.campaign.bisect.commit_tester import CommitTester
from commands.campaign.bisect.rules import TestedCommit
from commands.campaign.bisect.todays_files import todays_files
from commands.campaign.project.copies import ProgramCopy
from commands.campaign.project.references import script_of
from commands.campaign.run.places import Say
from commands.campaign.run.replay import failure_of
from commands.campaign.systems.repeats import folder_for_repeats
from harness.errors import UserMistake
from harness.records.failure_cause import Cause
from harness.records.project import Project, read_project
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
    project, repository, place = _find_project(folder)
    good, bad = commit_range(repository, *revisions)
    here = Path.cwd() if Path.cwd().is_relative_to(repository) else repository
    logs = folder_for_repeats(folder, ProgramCopy()) / "bisect"
    logs.mkdir(exist_ok=True)
    original = repository / place
    texts = {
        name: script_of(original / name).decode("utf-8-sig", "replace") for name in project.files
    }
    today = todays_files(project, texts, folder.read_scenario(), tracked_files(original))
    with cloned(repository, good, bad) as clone:
        tester = CommitTester(
            clone=clone,
            request=Request(
                run=str(folder.path.absolute()),
                cause=cause,
                project=project,
                root=str(clone.folder / place),
                jobs=jobs,
                reach=reach,
                extensions={name: today.rules[file] for name, file in project.extensions.items()},
            ),
            original=original,
            today=today,
            build=build,
            build_folder=clone.folder / here.relative_to(repository),
            logs=logs,
            end_s=end_s,
        )

        def test(commit: str, clean_needed: int | None) -> TestedCommit:
            say(f"testing {commit[:12]} {clone.subject(commit)}")
            return tester.test(commit, clean_needed)

        return cause, bisect(clone, good, bad, test), logs


def _find_project(run: RunFolder) -> tuple[Project, Path, Path]:
    """Return the project of `run`, the top of its repository, and the path between the two.

    The current repository comes first, because the run may be from another machine.
    """
    project = read_project(run.path)
    if project is None or not run.read_results().system:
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
