"""After the entries of its plan, a nightly run repeats the reproducers of bugs that may have been
fixed. A rare bug needs many passing runs before it counts as fixed, more than its entry has time
for. And a frequent bug may end each run of another one's reproducer, which then proves nothing.
"""

from __future__ import annotations

import time
from pathlib import Path

import msgspec
from msgspec.structs import replace

from reprise.cluster.atomic_files import write_atomically
from reprise.commands.campaign.nightly.bisecting import Bisections
from reprise.commands.campaign.nightly.bisection_start import budget_s
from reprise.commands.campaign.nightly.reproducer_process import run_reproducers
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.harness.records.night_causes import KnownCause, needed_of_reproducer
from reprise.harness.records.night_evidence import Sample
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import (
    FIXES,
    RECHECK,
    causes_of_step,
    observation_file,
    read_memory,
    read_observation,
)
from reprise.harness.records.night_plan import NightPlan


def prove_fixes(plan: NightPlan, night: NightFolder, bar: ProgressReporter, began_s: float) -> None:
    """Give more runs to the bugs that may have been fixed, if a commit has brought them.

    The share of its entry is too short for a rare one. Half of the time is left for bisecting.
    """
    for number, step in enumerate(plan.steps):
        causes = [
            cause
            for cause in causes_of_step(step.name, night.step(number))
            if cause.state == "open" and cause.has_changed and not cause.problem
            if cause.is_lead and (cause.origin.blame or cause.good_commit)
        ]
        left_s = began_s + budget_s(plan) / 2 - time.monotonic()
        if causes and step.scenarios and left_s > 0:
            bar.say(f"{step.name}: trying whether its bugs are fixed ({len(causes)})")
            run_reproducers(plan, number, night, causes, FIXES, notice=bar.say, time_s=left_s)


def prove_hidden_fixes(
    plan: NightPlan, night: NightFolder, bar: ProgressReporter, bisections: Bisections
) -> None:
    """Repeat each reproducer that has proved nothing, without the hunks of the other open bugs."""
    memory = read_memory(night.store, plan.name)
    blames = {bug.name: bug.blame for bug in memory.bugs if bug.state != "fixed" and bug.blame}
    for number, step in enumerate(plan.steps):
        for cause in memory.of_entry(step.name):
            others = [blame for name, blame in blames.items() if name != cause.bug and blame.hunks]
            proves_nothing = cause.problem or not cause.reproducer.clean
            is_hidden = cause.state == "open" and cause.has_changed and proves_nothing
            has_begun = observation_file(night.step(number), RECHECK).exists()
            # Edits that are not committed may be what has changed the program.
            if not (others and is_hidden and has_begun and cause.is_lead) or step.commit.is_dirty:
                continue
            bar.say(f"{step.name}: trying whether {cause.bug} is fixed, without the other bugs")
            needed = needed_of_reproducer(cause)
            if bisections.passes_without(cause, others, needed):
                _note_clean_runs(night.step(number), cause, needed)


def _note_clean_runs(step: Path, cause: KnownCause, count: int) -> None:
    """Store them as runs of the program that the entry has tested tonight."""
    tonight = read_observation(observation_file(step, RECHECK))
    first_seed = cause.reproducer.last_seed + 1
    runs = Sample(
        source=cause.example.run,
        runs=count,
        clean=count,
        first_seed=first_seed,
        last_seed=first_seed + count - 1,
    )
    observation = replace(tonight, seen=(), problems={}, reproduced={cause.signature: runs})
    file = observation_file(step, f"{FIXES}_{cause.bug}")
    write_atomically(file, msgspec.json.encode(observation))
