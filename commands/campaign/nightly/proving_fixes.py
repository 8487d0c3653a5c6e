"""After the entries of its plan, a nightly run repeats the reproducers of bugs that may have been
fixed. A rare bug needs many passing runs before it counts as fixed, more than its entry has time
for.
"""

from __future__ import annotations

import time

from reprise.commands.campaign.nightly.bisection_start import budget_s
from reprise.commands.campaign.nightly.reproducer_process import run_reproducers
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import FIXES, causes_of_step
from reprise.harness.records.night_plan import NightPlan


def prove_fixes(plan: NightPlan, night: NightFolder, bar: ProgressReporter, began_s: float) -> None:
    """Give more runs to the bugs whose guilty commit is known, and that may have been fixed.

    The share of its entry is too short for a rare one. Half of the time is left for bisecting.
    """
    for number, step in enumerate(plan.steps):
        causes = [
            cause
            for cause in causes_of_step(step.name, night.step(number))
            if cause.state == "open" and cause.has_changed and not cause.problem
            if cause.is_lead and cause.origin.blame
        ]
        end_s = began_s + max((budget_s(plan, cause, step) for cause in causes), default=0) / 2
        if step.scenarios and (left_s := end_s - time.monotonic()) > 0:
            bar.say(f"{step.name}: trying whether its bugs are fixed ({len(causes)})")
            run_reproducers(plan, number, night, causes, FIXES, notice=bar.say, time_s=left_s)
