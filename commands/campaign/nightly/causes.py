"""What an *entry* of a nightly plan (one search or run) does about its *causes* of failure. A
*reproducer* is the stored run that shows a cause.

The entry first tries the reproducers of its known causes. At the end of the night, it measures the
rate of each new bug: by the next night the program may have been fixed.
"""

from __future__ import annotations

import time
from pathlib import Path

from reprise.commands.campaign.nightly.entry import LOG_FILE
from reprise.commands.campaign.nightly.passwords import supply_passwords
from reprise.commands.campaign.nightly.reproducer_process import REPRODUCERS_SHARE, run_reproducers
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.history.shown import printable
from reprise.harness.records.accept_file import add_accepted
from reprise.harness.records.night_causes import STATES
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import RATES, RECHECK, causes_of_step, observation_file
from reprise.harness.records.night_plan import NightPlan


def try_known_causes(
    plan: NightPlan, number: int, night: NightFolder, bar: ProgressReporter, notice: Say
) -> float:
    """Try the reproducers of an entry whose own runs have not begun; return the budget used."""
    step, folder, began_s = plan.steps[number], night.step(number), time.monotonic()
    causes = [cause for cause in causes_of_step(step.name, folder) if cause.example.can_run]
    if not causes or not step.scenarios or (folder / LOG_FILE).exists():
        return 0.0
    # If the time is too short for all, those come first that have waited longest.
    causes.sort(
        key=lambda cause: (STATES.index(cause.state), not cause.is_lead, cause.last_seen.night)
    )
    bar.say(f"{step.name}: trying the reproducers of its known causes ({len(causes)})")
    run_reproducers(plan, number, night, causes, RECHECK, notice=notice)
    return min(time.monotonic() - began_s, REPRODUCERS_SHARE * step.budget_s)


def measure_rates(
    plan: NightPlan, number: int, night: NightFolder, bar: ProgressReporter, notice: Say
) -> None:
    """Measure the rates of the reproducers that lead a bug since tonight, unless that is done."""
    step, folder = plan.steps[number], night.step(number)
    causes = [
        cause
        for cause in causes_of_step(step.name, folder)
        if cause.is_lead and cause.example.can_run and cause.last_seen.night == night.path.name
        if not cause.reproducer.runs
    ]
    if step.scenarios and causes and not observation_file(folder, RATES).exists():
        supply_passwords(step)
        bar.say(f"{step.name}: measuring how often its new reproducers fail ({len(causes)})")
        run_reproducers(plan, number, night, causes, RATES, notice=notice)


def accept_causes(plan: NightPlan, number: int, night: NightFolder, bar: ProgressReporter) -> None:
    """With ``--accept-all``, write all causes of the entry to its file."""
    step, folder = plan.steps[number], night.step(number)
    if step.scenarios and step.accepts_all:
        accepted = [
            cause for cause in causes_of_step(step.name, folder) if cause.state == "accepted"
        ]
        lines = [line for cause in accepted for line in cause.example.accept_lines]
        for line in add_accepted(Path(step.accept), lines):
            bar.say(f"added to {step.accept}: {printable(line)}")
