"""Say how the code that repeats a stored run differs from the code that has made it: by another
commit of what is tested, or by an upgrade of Reprise.
"""

from __future__ import annotations

import re

from reprise.cluster.python_path import IN_CHECKOUT, ROOT
from reprise.commands.campaign.project.commits import commit_in, own_commit
from reprise.commands.campaign.project.copies import ProgramCopy
from reprise.harness.code_version import PACKAGES, REFERENCE_CLUSTER, environment
from reprise.harness.git import GitFailed, git_text
from reprise.harness.history.shown import printable
from reprise.harness.records.night_evidence import Commit
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder
from reprise.harness.version import VERSION


def results_with_commits(run: RunFolder) -> RunResult:
    """Return the results of `run`. A shrunk run has the commits of the run around it."""
    results, whole = run.read_results(), RunFolder(run.path.resolve().parent)
    if results.release or not (whole.scenario.exists() and whole.results.exists()):
        return results
    around = whole.read_results()
    return results.replace(release=around.release, commit=around.commit)


def other_commit(run: RunFolder, copy: ProgramCopy) -> str:
    """Return a sentence with the commit of `run`, if it is repeated at another one."""
    if not run.results.exists():  # it has not ended, but its scenario can be run
        return ""
    results = results_with_commits(run)
    then = Commit.of(results.commit)
    if not then.id or copy.source == "kept":
        return ""
    if not results.system:
        now = own_commit()
    elif copy.root and copy.project:
        now = commit_in((copy.root / copy.project.main).parent)
    else:
        return ""
    if now.id == then.id:
        return ""
    here = f"; this is {now.words}" if now.id else ""
    return printable(f"the run had commit {then.words}, “{then.subject}”{here}")


def other_release(run: RunFolder) -> str:
    """Return the version of Reprise that has made `run`; ``""`` unless that is another release."""
    results = results_with_commits(run)
    if results.code_version == environment()["code"] or edited_since(results):
        return ""
    return f"{results.code_version} {results.release.partition(' ')[2]}".strip()


def edited_since(results: RunResult) -> str:
    """Return the commit of this checkout that has made the run, if work here explains why the code
    differs. For the run of a system that must be work on the reference cluster alone.
    """
    made_by = re.fullmatch(rf"{re.escape(VERSION)} \(commit (\w+)\)", results.release)
    if not (made_by and IN_CHECKOUT):
        return ""
    sources = [f"{package}/*.py" for package in PACKAGES]
    try:
        changed = git_text(ROOT, "diff", "--name-only", "--relative", made_by[1], "--", *sources)
    except GitFailed:  # this repository lacks the commit
        return ""
    if not results.system:
        commit = Commit.of(results.commit)
        return commit.words if changed or commit.is_dirty else ""
    is_cluster = [file.startswith(f"{REFERENCE_CLUSTER}/") for file in changed.splitlines()]
    return made_by[1] if is_cluster and all(is_cluster) else ""
