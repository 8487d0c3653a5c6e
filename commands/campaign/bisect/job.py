"""The work of ``reprise bisect``, which finds the commit that introduced a failure: find the git
repository of the program that a stored run tested, clone it, and bisect the clone. The guilty hunks
are noted with the run, so that ``replay --debug`` can stop there.
"""

from __future__ import annotations

import os
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.masking.written import keys_among, passwords_written_in, with_stand_ins
from reprise.cluster.python_path import ROOT
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.bisect.bisection import bisect, cure_of
from reprise.commands.campaign.bisect.clone import Clone, cloned, has_changes, top_of, tracked_files
from reprise.commands.campaign.bisect.cluster_runs import ClusterRequest, run_cluster_commit
from reprise.commands.campaign.bisect.commit_runs import SystemCommitRequest, run_commit
from reprise.commands.campaign.bisect.commit_tester import CommitTester, SystemTester
from reprise.commands.campaign.bisect.history import History, commit_range
from reprise.commands.campaign.bisect.known_cures import (
    GuiltyChange,
    TriedCures,
    taken_from,
    try_cures,
    without,
)
from reprise.commands.campaign.bisect.old_builds import note_old_build, outdate_old_builds
from reprise.commands.campaign.bisect.overlay import Overlay, overlay_obstacle
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.bisect.rules import clean_runs_for_a_step
from reprise.commands.campaign.bisect.todays_files import TodaysFiles, todays_files
from reprise.commands.campaign.extras import require_encryption
from reprise.commands.campaign.project.commits import commit_of_checkout, distrust_of
from reprise.commands.campaign.project.copies import ProgramCopy, listed
from reprise.commands.campaign.project.masked_copies import is_closed
from reprise.commands.campaign.project.private_files import has_private_name
from reprise.commands.campaign.project.references import script_of
from reprise.commands.campaign.run.real_worlds import Say, ignore
from reprise.commands.campaign.subjects.catalogue import subject_of_run
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.commands.campaign.systems.repeats import folder_for_repeats
from reprise.harness.errors import UserMistake
from reprise.harness.git import git_text
from reprise.harness.records.bisection import Bisection, Runs, TestedCommit
from reprise.harness.records.changes import Hunk
from reprise.harness.records.explanation import add_to_explanation, read_explanation
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.night_blame import Blame
from reprise.harness.records.project import Project, read_project
from reprise.harness.records.shrunk import FailureRate, smallest_run
from reprise.harness.scenario import load_scenario
from reprise.harness.store import RunFolder

_LINE_MAX: Final = 200


class BisectionOrder(msgspec.Struct, frozen=True, kw_only=True):
    """What to bisect. It looks for the commit with `cause` between the two `revisions`."""

    run: RunFolder
    cause: Cause
    revisions: tuple[str, str]
    """The good one and the bad one."""
    here: Path
    """The folder in which the user would type `build`."""
    build: str
    with_overlay: bool
    """See `why_no_overlay`."""
    with_hunks: bool
    end_s: float
    """By the monotonic clock."""
    jobs: int
    reach: SshAccess
    say: Say
    likely: Sequence[Bisection] = ()
    """Those of other causes, which may have the same guilty change."""
    older: Sequence[str] | None = None
    """Commits that may be good if the given one is not, the newest first; see `Narrowing`."""
    without: Sequence[Blame] = ()
    """Other bugs that would hide this one. Their hunks are reverted wherever a commit has them."""
    known_rate: FailureRate | None = None
    """An earlier measurement for the same run. Then one failure of the bad commit is enough."""
    made: dict[str, Runs] = {}
    """See `CommitTester.made`. It gets the new runs, and `keep` is called after each commit."""
    keep: Callable[[], None] = ignore
    on_exposure: Callable[[], None] = ignore
    """Tells the caller that it must run `build` afterwards: an old one had no overlay, or has
    reached a server.
    """


def why_no_overlay(run: RunFolder) -> str:
    """Return why the commits of the system of `run` cannot be tested in an overlay, if so."""
    project = read_project(run.path)
    if run.read_results().world in ("docker", "ssh") or (project and project.deployment):
        return "an overlay does not reach into Docker or other hosts"
    return overlay_obstacle()


@contextmanager
def testing_commits(order: BisectionOrder) -> Iterator[CommitTester]:
    """Yield what builds any commit and repeats the run of `order` on it. Raises UserMistake."""
    if subject_of_run(order.run).own_code:
        _check_cluster_run(order.run, order.cause, order.build)
    project, repository, subfolder = find_program(order.run, order.here)
    logs = folder_for_repeats(order.run, ProgramCopy()) / "bisect"
    logs.mkdir(exist_ok=True)
    around = Path(os.path.commonpath([repository, (repository / subfolder).resolve()]))
    try:
        with cloned(repository, around) as clone:
            yield _tester(order, clone, subfolder, project, logs)
    finally:
        if order.build:
            outdate_old_builds(repository)


def bisect_run(order: BisectionOrder) -> tuple[Bisection, Path]:
    """Return the result, and the folder with the logs of the commits. Raises UserMistake."""
    run, code = order.run, subject_of_run(order.run).own_code
    project, repository, subfolder = find_program(run, order.here)
    ends = commit_range(repository, *order.revisions)
    if code and has_changes(repository / subfolder / code):
        order.say(f"the uncommitted changes in {code} are not tested")
    with testing_commits(order) as tester:
        logs, folder = tester.logs, str(subfolder / code) if code else "."
        result = _find_change(order, tester, ends, folder)
        if result.end == "already there":
            result.obstacle = code_of_today(order)
            result.end = "skipped" if result.obstacle else result.end
        while later := _find_return(order, tester, result, ends[1], folder):
            result = later
    keeps_program = tomllib.loads(run.read_scenario()).get("keep_program", True)
    private = {*_paths_from(repository, subfolder, project.private).values()} if project else set()

    def is_public(file: str) -> bool:
        if file in private or is_closed(repository / file, repository, run.scenario):
            return False
        return keeps_program and not has_private_name(Path(file))

    _mask(result, tester.masked, is_public)
    if logs.parent == run.path:
        note_guilty_hunks(run, order.cause, result)
    return result, logs


def try_known_cures(order: BisectionOrder, commit: str, bugs: Sequence[Blame]) -> TriedCures:
    """See `try_cures`. Raises OutOfTime and UserMistake."""
    with testing_commits(order) as tester:
        changes = [GuiltyChange(tester.clone.folder, blame) for blame in bugs]
        return try_cures(commit, changes, partial(_test, order, tester))


def try_commit(order: BisectionOrder, commit: str, clean_needed: int) -> TestedCommit:
    """Test one `commit`, without the hunks that `order` names. Raises OutOfTime and UserMistake."""
    with testing_commits(order) as tester:
        other_bugs = [GuiltyChange(tester.clone.folder, blame) for blame in order.without]
        return without(other_bugs, partial(_test, order, tester))(commit, clean_needed)


def look_at_commit(order: BisectionOrder, commit: str, count: int) -> Runs:
    """Make up to `count` runs of `commit`, without the hunks that `order` names, whatever they
    prove. Raises OutOfTime and UserMistake.
    """
    with testing_commits(order) as tester:
        other_bugs = [GuiltyChange(tester.clone.folder, blame) for blame in order.without]
        tester.request = replace(tester.request, runs_max=count)
        return tester.test(taken_from(commit, other_bugs), count).runs


def find_program(run: RunFolder, here: Path) -> tuple[Project | None, Path, Path]:
    """Return the project of `run`, the top of its repository, and the path between the two.

    The reference cluster has no project. Raises UserMistake.
    """
    if code := subject_of_run(run).own_code:
        return None, *_find_checkout(code)
    return _find_project(run, here)


def note_guilty_hunks(run: RunFolder, cause: Cause, result: Bisection) -> None:
    """Tell a run and its shrunk form where ``replay --debug`` should stop."""
    for run_path in {run.path, smallest_run(run, cause).path} if result.guilty_hunks else ():
        known = read_explanation(run_path).guilty_hunks
        add_to_explanation(
            run_path, guilty_hunks=known | {cause.signature.words: result.guilty_hunks}
        )


def _find_change(
    order: BisectionOrder, tester: CommitTester, ends: tuple[str, str], folder: str
) -> Bisection:
    """Bisect between the `ends`, and then the hunks below `folder` if `order` asks for them."""
    clone, test = tester.clone.folder, partial(_test, order, tester)
    history = History(clone)
    other_bugs = [GuiltyChange(clone, blame) for blame in order.without]
    likely = [*dict.fromkeys(earlier.commit for earlier in order.likely if earlier.commit)]
    test_commit = without(other_bugs, test)
    # The hunks need the rate in the guilty commit anyway.
    result = bisect(history, ends, test_commit, likely, order.older, checks_rate=order.with_hunks)
    if not (order.with_hunks and result.commit):
        return result
    reverts = Reverts(clone, result.commit, folder)
    alike = (earlier.guilty_hunks for earlier in order.likely if earlier.commit == result.commit)
    # A simulation would only repeat the parent's runs. Who knows the rate is in a hurry.
    if order.known_rate or order.run.read_results().world == "sim":
        parent = taken_from(history.parents(result.commit)[0], other_bugs)
        test = partial(_test_like, order, tester, parent)
    test_hunks = without(_still_in(result.commit, other_bugs), test)
    result.cure = cure_of(result.commit, reverts, test_hunks, next(filter(None, alike), ()))
    return result


def _find_return(
    order: BisectionOrder, tester: CommitTester, found: Bisection, bad: str, folder: str
) -> Bisection | None:
    """If the bug that was `found` has been fixed before `bad`, bisect what has brought it back."""
    if not (found.commit and found.guilty_hunks):
        return None
    blame = Blame(commit=found.commit, hunks=tuple(hunk.place for hunk in found.guilty_hunks))
    files = {hunk.file for hunk in found.guilty_hunks}
    edits = History(tester.clone.folder).edits_of(files, found.commit, bad)
    for removal in GuiltyChange(tester.clone.folder, blame).removals_among(edits):
        if removal == bad:
            continue
        later = _find_change(replace(order, older=None), tester, (removal, bad), folder)
        # After a mere rewrite the bug is still there. A commit that cannot run tells nothing.
        if later.end != "already there" and not (
            later.end == "skipped" and removal in later.candidates
        ):
            return later
    return None


def _test(
    order: BisectionOrder, tester: CommitTester, commit: str, clean_needed: int | None
) -> TestedCommit:
    order.say(f"testing {commit[:12]} {History(tester.clone.folder).subject(commit)}")
    try:
        if clean_needed is not None or (rate := order.known_rate) is None:
            return tester.test(commit, clean_needed)
        tested = tester.test(commit, clean_runs_for_a_step(rate, 1))
        as_before = Runs(hits=rate.failed, clean=rate.runs - rate.failed)
        return replace(tested, runs=as_before) if tested.mark == "bad" else tested
    finally:
        order.keep()


def _test_like(
    order: BisectionOrder, tester: CommitTester, tested: str, commit: str, clean_needed: int | None
) -> TestedCommit:
    """Test `commit`, with the runs of the `tested` one if it has the same files.

    Not so after a failed build. If no build works for the moment, the revert of all hunks would be
    the only cure, and would blame harmless ones for good.
    """
    may_share = tested in tester.made and not any(runs.error for runs in tester.made.values())
    if may_share and not git_text(tester.clone.folder, "diff-tree", tested, commit):
        tester.made.setdefault(commit, tester.made[tested])
    return _test(order, tester, commit, clean_needed)


def _still_in(commit: str, changes: Sequence[GuiltyChange]) -> list[GuiltyChange]:
    """A revert of `commit` may bring the others back. It is then no cure, and must not look so."""
    return [change for change in changes if not change.is_gone_from(commit)]


def _tester(
    order: BisectionOrder,
    clone: Clone,
    subfolder: Path,
    project: Project | None,
    logs: Path,
) -> CommitTester:
    """`subfolder` is the path from the top of the repository to the program."""
    repository = clone.original
    original, root = (Path(os.path.normpath(top / subfolder)) for top in (repository, clone.folder))
    here = order.here if order.here.is_relative_to(repository) else repository
    question: dict[str, Any] = {
        "run": str(order.run.path.resolve()),
        "cause": order.cause,
        "root": str(original if project and order.with_overlay else root),
        "reach": order.reach,
        "jobs": order.jobs,
    }
    setting: dict[str, Any] = {
        "clone": clone,
        "original": original,
        "build_folder": clone.folder / here.relative_to(repository),
        "logs": logs,
        "end_s": order.end_s,
        "made": order.made,
    }
    if project is None:
        asked = ClusterRequest(**question, code=subject_of_run(order.run).own_code)
        return CommitTester(work=run_cluster_commit, request=asked, **setting)
    paths = _paths_from(repository, subfolder, project.files)
    beside = {name for name, path in paths.items() if path.startswith("../")}
    today = _todays_files(project, order.run, original, _tracked(repository, paths))
    own = {
        name: file if file in beside else today.rules[file]
        for name, file in project.extensions.items()
    }
    outside = [*(str(original / name) for name in beside - {*project.written}), *project.installed]
    named = [order.build, *outside]
    return SystemTester(
        work=run_commit,
        request=SystemCommitRequest(
            **question, project=project, extensions=own, outside=outside if order.build else ()
        ),
        today=today,
        build=order.build,
        root=root,
        beside=beside,
        overlay=Overlay(clone, order.run.path, named) if order.with_overlay else None,
        on_exposure=partial(_note_exposure, order, repository),
        **setting,
    )


def _note_exposure(order: BisectionOrder, repository: Path) -> None:
    order.on_exposure()
    note_old_build(repository)


def code_of_today(order: BisectionOrder) -> str:
    """Return why all commits may have run the same code; ``""`` if nothing points to that."""
    project, repository, subfolder = find_program(order.run, order.here)
    if project is None:
        return ""
    shown = "every commit that could be tested shows it, but"
    if not order.with_overlay:
        return (
            f"{shown} they ran without an overlay, so an installed program or an absolute path "
            "may have given them today's code"
        )
    paths = _paths_from(repository, subfolder, project.files)
    others = paths.keys() - _tracked(repository, paths) - {*project.extensions.values()}
    if order.build:  # then the clean checkout has made its own
        others = {name for name in others if paths[name].startswith("../")}
        copies = []
    else:
        ours = {part for name in tracked_files(repository) for part in Path(name).parts}
        copies = [path for path in project.installed if Path(path).name in ours]
    if suspects := [*sorted(paths[name] for name in others - {project.main}), *copies]:
        return (
            f"{shown} git does not track {listed(suspects)}, which they have used; "
            "commit that, or let the build make it"
        )
    return ""


def _paths_from(repository: Path, subfolder: Path, names: Iterable[str]) -> dict[str, str]:
    """Return the paths of these files of a project, from the top of its repository."""
    return {name: os.path.relpath(repository / subfolder / name, repository) for name in names}


def _tracked(repository: Path, paths: Mapping[str, str]) -> set[str]:
    tracked = tracked_files(repository)
    return {name for name, path in paths.items() if path in tracked}


def _mask(
    result: Bisection, masked: Callable[[str], str], is_public: Callable[[str], bool]
) -> None:
    """Results are published, so only guilty hunks of files that a run may copy keep their lines."""

    def published(hunk: Hunk) -> Hunk:
        if not (result.guilty_hunks and is_public(hunk.file)):
            return replace(hunk, lines=(), more_lines=0)
        # A commit may have removed a secret that nothing names, and that no mask knows any more.
        removed = [key for line in hunk.lines if line.sign == "-" for key in keys_among(line.text)]
        written = [
            word for line in hunk.lines for word in passwords_written_in({hunk.file: line.text})
        ]
        texts = [with_stand_ins(line.text, hunk.file, [*removed, *written]) for line in hunk.lines]
        lines = (
            replace(line, text=masked(text)[:_LINE_MAX])
            for line, text in zip(hunk.lines, texts, strict=True)
        )
        return replace(hunk, lines=tuple(lines))

    result.candidates = {commit: masked(subject) for commit, subject in result.candidates.items()}
    result.tested = [replace(tested, subject=masked(tested.subject)) for tested in result.tested]
    if result.cure:
        result.cure.hunks = [*map(published, result.cure.hunks)]


def _todays_files(
    project: Project, run: RunFolder, original: Path, tracked: set[str]
) -> TodaysFiles:
    texts = {
        name: script_of(original / name).decode("utf-8-sig", "replace") for name in project.files
    }
    return todays_files(project, texts, run.read_scenario(), tracked)


def _check_cluster_run(run: RunFolder, cause: Cause, build: str) -> None:
    if build:
        raise UserMistake("--build: the reference cluster has nothing to build; leave it out")
    reproducer = smallest_run(run, cause)
    require_encryption(load_scenario(reproducer.read_scenario(), known_in(reproducer)))


def _find_checkout(code: str) -> tuple[Path, Path]:
    """Return the top of the repository that has Reprise itself, and the path between the two."""
    if not commit_of_checkout().id or not (top := top_of(ROOT)):
        raise UserMistake(
            f"bisect tests the commits of {code}, but this Reprise is no git checkout; "
            "clone its repository, and run ./reprise bisect there"
        )
    return top, ROOT.resolve().relative_to(top)


def _find_project(run: RunFolder, here: Path) -> tuple[Project, Path, Path]:
    """The repository around `here` comes first, because the run may be from another machine."""
    project = read_project(run.path)
    if project is None:
        raise UserMistake(
            f"{run.path}: the run has recorded no program of yours; bisect needs a run of a system "
            "whose file or program is in your repository"
        )
    current = top_of(here)
    roots = [current / project.place] if current else []
    for root in [*roots, Path(project.root), here]:
        if not (root / project.main).exists():
            continue
        # With a file beside the checkout, the root of the project lies above the repository.
        below = current if current and root.resolve() in current.parents else None
        if top := below or top_of(root) or top_of((root / project.main).parent):
            return project, top, Path(os.path.relpath(root.resolve(), top))
    raise UserMistake(
        distrust_of([here, Path(project.root)])
        or f"found no git repository with {project.main}; run bisect in your checkout"
    )
