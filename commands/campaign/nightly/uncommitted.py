"""Tell the reproducers of a night which edits their source had beyond its commit, so that
``replay NAME --debug`` can show the source that ran.

The edits stay in the user's repository, as a commit without a branch: they may have secrets.
"""

from __future__ import annotations

from contextlib import suppress

from reprise.harness.records.explanation import add_to_explanation, read_explanation
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import read_memory
from reprise.harness.records.night_plan import NightPlan


def note_uncommitted(plan: NightPlan, night: NightFolder) -> None:
    """Do that for the reproducers that `night` has made so far."""
    edited = {step.name: step.edited_commit for step in plan.steps if step.edited_commit}
    for cause in read_memory(night.store, plan.name).causes if edited else ():
        is_new = cause.example.can_run and cause.example_night == night.path.name
        run = night.store / cause.example.run
        # An interrupted night may go on after further edits.
        if is_new and cause.entry in edited and not read_explanation(run).edited_commit:
            with suppress(FileNotFoundError):  # the user has removed the run
                add_to_explanation(run, edited_commit=edited[cause.entry])
