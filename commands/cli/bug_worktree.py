"""``reprise replay NAME --debug``: repeat the run of a bug with the code that it had."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NoReturn

from reprise.cluster.python_path import hidden_python_path
from reprise.commands.campaign.named_bugs.worktree import NoWorktree, Worktree, worktree_of
from reprise.commands.campaign.project.copies import copy_in
from reprise.commands.cli.output import print_notice
from reprise.harness.history.shown import printable
from reprise.harness.records.explanation import read_explanation
from reprise.harness.store import RunFolder
from reprise.reports.bisection_text import hunk_phrase


def options_for_worktree(run: RunFolder, name: str, values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options that replay `run` in the worktree of the bug `name`.

    For the reference cluster it does not return: the Reprise of that worktree takes over.
    """
    is_simulated = run.read_results().world == "sim"
    options: dict[str, Any] = {} if is_simulated else {"debugged": None, "no_pdb": False}
    if not is_simulated:
        print_notice("only a simulated run can stop in a debugger, so this one is just repeated")
    try:
        worktree = worktree_of(run, name, Path.cwd())
    except NoWorktree as reason:
        print_notice(f"{name} gets no worktree, because {reason}")
        return options
    commit, verb = worktree.commit, "is now" if worktree.is_new else "is still"
    edits = ", with the uncommitted edits that ran," if commit.is_dirty else ""
    source = f"{commit.id[:7]} {commit.subject}{'' if worktree.lacks_edits else edits}"
    print_notice(printable(f"{source} {verb} in the worktree {worktree.top}"))
    if worktree.lacks_edits:
        print_notice(
            "the run also had changes that were not committed, and these are missing: "
            "the debugger may show other lines than those that ran"
        )
    if worktree.project is None:
        _replay_with_its_reprise(worktree, run, {**values, **options})
    for hunk in read_explanation(run.path).guilty_hunks.get(values["cause"] or "", ()):
        print_notice(printable(f"guilty hunk, as of {hunk.commit[:7]}: {hunk_phrase(hunk)}"))
    return options | {"copy": copy_in(worktree.root, run, worktree.project)}


def _replay_with_its_reprise(
    worktree: Worktree, run: RunFolder, values: Mapping[str, Any]
) -> NoReturn:
    """Its script would build an environment, so this Python starts its command line."""
    until = None if values["until_s"] is None else f"{values['until_s']:.9f}s"
    options = {"cause": values["cause"], "until": until, "calls": values["calls_of"]}
    words = [f"--{option}={value}" for option, value in options.items() if value]
    words += [f"--{flag}" for flag in ("json", "quiet") if values[flag]]
    words += [] if values["debugged"] is None else ["--debug", *filter(None, [values["debugged"]])]
    command = [sys.executable, "-P", f"{worktree.root}/commands/cli/__main__.py"]
    with hidden_python_path():
        os.execv(sys.executable, [*command, "replay", str(run.path), *words])  # noqa: S606 - it is our own Python
