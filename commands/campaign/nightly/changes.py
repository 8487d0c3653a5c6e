"""When a nightly run finds a new cause of failure, note with its stored run what has changed since
the last night that did not show it, such as the commits in between. The reports of the night show
that.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

from msgspec.structs import replace

from reprise.cluster.python_path import ROOT
from reprise.cluster.systems.secrets_around import secrets_around
from reprise.commands.campaign.project.commits import commits_between, commits_of_lines, text_at
from reprise.commands.campaign.subjects.catalogue import subject_of_run
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.harness.errors import HarnessError
from reprise.harness.records.changes import ChangedFiles, CodeChanges, Hunk, hunks_of
from reprise.harness.records.explanation import add_to_explanation
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_evidence import Commit
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.shrunk import shrunk_for
from reprise.harness.scenario import load_scenario
from reprise.harness.store import RunFolder
from reprise.reports.wording import counted

_COMMITS_MAX, _HUNKS_MAX, _DROPPED_MAX = 50, 60, 5


def note_changes(plan: NightPlan, step: PlanEntry, cause: KnownCause, store: Path) -> None:
    """Add the changes to the reproducer of `cause`, if an earlier night has tested a commit."""
    run, good = RunFolder(store / cause.example.run), cause.good_commit
    if not (good and step.commit.id and cause.example.run and run.path.is_dir()):
        return
    systems = [
        Path(scenario.system).parent
        for scenario in step.scenarios
        if Path(scenario.system).is_absolute()
    ]
    for folder in (*systems, Path(step.folder), ROOT):
        if (commits := commits_between(folder, good, step.commit)) is not None:
            break
    else:
        remark = "The repository lacks that commit. In a shallow clone, fetch more of the history."
        add_to_explanation(run.path, changes=CodeChanges(since=good, remark=remark))
        return
    mask = secrets_around(Path(step.folder), kept=plan.keep_variables).mask()
    hunks: list[Hunk] = []
    with suppress(HarnessError):  # an old run may not load, and an exploration has no scenario
        hunks = _hunks(cause, run, commits) if step.scenarios else []
    more = {"commits": len(commits[_COMMITS_MAX:]), "changes": len(hunks[_HUNKS_MAX:])}
    remarks = [f"Further {what}: {count:,}." for what, count in more.items() if count]
    if dropped := commits_between(folder, step.commit.id, Commit(good)):
        names = "; ".join(
            f"{commit.id[:7]} {mask.text(commit.subject)}" for commit in dropped[:_DROPPED_MAX]
        )
        remarks.append(
            "Tonight's commit is not based on that one. The branch has lost or rewritten "
            f"{counted(len(dropped), 'commit')}, the newest first: {names}"
        )
    changes = CodeChanges(
        since=good,
        commits=tuple(
            replace(commit, subject=mask.text(commit.subject)) for commit in commits[:_COMMITS_MAX]
        ),
        hunks=tuple(hunks[:_HUNKS_MAX]),
        remark=" ".join(remarks),
    )
    add_to_explanation(run.path, changes=changes)


def _hunks(cause: KnownCause, run: RunFolder, commits: Sequence[ChangedFiles]) -> list[Hunk]:
    """Return the changes of the reference cluster, the executed ones first."""
    subject = subject_of_run(run)
    changed = {file for commit in commits for file in commit.files if (ROOT / file).is_file()}
    files = sorted(file for file in changed if fnmatchcase(file, f"{subject.own_code}/*.py"))
    if not files:
        return []
    run = shrunk_for(run, cause.example.cause) or run  # it executes less that is harmless
    executed = subject.executed_lines(load_scenario(run.read_scenario(), known_in(run)), run, files)
    hunks: list[Hunk] = []
    for file, lines in (executed or {}).items():
        old, blamed = text_at(ROOT, file, cause.good_commit), commits_of_lines(ROOT, file)
        hunks += hunks_of(file, old, (ROOT / file).read_text(encoding="utf-8"), lines, blamed)
    return sorted(hunks, key=lambda hunk: (not hunk.is_executed, bool(hunk.function)))
